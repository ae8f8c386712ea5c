/**
 * The only way to stdout and stderr. Text from an API or a file can contain characters that a terminal executes, or that start a
 * forged line. Every function here passes its text through `visible`, so a command cannot forget that. Only data that goes to a
 * pipe or a file is written unchanged.
 */
import { once } from 'node:events';
import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { Presets, SingleBar } from 'cli-progress';

export type Output = 'stdout' | 'stderr';

/** C0, DEL, C1, the line and paragraph separators, and the characters that reorder text. */
const controls = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
/** Moves to the start of the line and clears it. */
const clearLine = '\r\u001b[K';

/** Writes control characters as JSON does, for example `\u001b`. Compact JSON therefore keeps its meaning. */
export function visible(text: string): string {
  return text.replace(controls, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Prints text for people. Each string is one line, whatever it contains. */
export function print(lines: string | readonly string[], to: Output = 'stdout'): void {
  process[to].write(
    [lines]
      .flat()
      .map((line) => `${visible(line)}\n`)
      .join(''),
  );
}

/** Prints whole lines of data, such as JSON, to stdout. */
export function printData(text: string): void {
  process.stdout.write(dataFor(process.stdout.isTTY, `${text}\n`));
}

/** Lines of data as they are written: exact, except on a terminal. */
export function dataFor(isTerminal: boolean, text: string): string {
  return isTerminal ? text.split('\n').map(visible).join('\n') : text;
}

/** Prints data to stdout as fast as its reader takes it. In `csv`, a line break between quotes belongs to the cell. */
export async function printStream(
  pieces: AsyncIterable<string | Uint8Array>,
  form: 'lines' | 'csv',
  signal: AbortSignal,
): Promise<void> {
  for await (const piece of process.stdout.isTTY ? visiblePieces(pieces, form) : pieces) {
    if (!process.stdout.write(piece)) await once(process.stdout, 'drain', { signal });
  }
}

async function* visiblePieces(pieces: AsyncIterable<string | Uint8Array>, form: 'lines' | 'csv') {
  const decoder = new TextDecoder();
  let isQuoted = false;
  for await (const piece of pieces) {
    const text = typeof piece === 'string' ? piece : decoder.decode(piece, { stream: true });
    yield text.replace(/["\r\n]|[^"\r\n]+/g, (part) => {
      if (form === 'csv' && part === '"') isQuoted = !isQuoted;
      if (isQuoted || !'\r\n'.includes(part)) return visible(part);
      return part === '\n' ? part : '';
    });
  }
}

export function isTerminal(output: Output | number): boolean {
  return typeof output === 'number' ? isatty(output) : process[output].isTTY === true;
}

export function onWriteError(to: Output, listener: (error: NodeJS.ErrnoException) => void): void {
  process[to].on('error', listener);
}

/** Without this, Node ends the process when a write fails, for example on a closed terminal or a full disk. */
export function dropFailedWrites(to: Output): void {
  onWriteError(to, () => {});
}

/**
 * At its exit, Node restores the settings of its terminal. If that terminal has closed, Node 20 aborts, which loses the exit code and
 * may write secrets into a core dump. It skips a closed descriptor. Call this at the start, while the terminal is open.
 */
export function releaseClosedTerminalAtExit(): void {
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  process.once('exit', () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd);
  });
}

/** Waits until the system has taken everything that was printed. Resolves with the error that prevents this, if any. */
export async function written(to: Output): Promise<Error | undefined> {
  dropFailedWrites(to);
  const stream = process[to];
  const failed: NodeJS.ErrnoException | null = stream.errored;
  // A reader that leaves just before the last lines, as in `sluice --help | head -1`, does not change the exit code.
  if (failed) return failed.code === 'EPIPE' ? undefined : failed;
  if (stream.writableLength === 0) return undefined;
  return new Promise((resolve) => stream.write('', (error) => resolve(error ?? undefined)));
}

/** Replaces the last, unfinished line of a terminal. */
export function redrawLine(text: string, to: Output): void {
  process[to].write(`${clearLine}${visible(text)}`);
}

export interface Bar {
  show(done: number, total: number, rest: string): void;
  end(): void;
}

/** Draws a progress bar on a terminal. */
export function openBar(total: number, to: Output): Bar {
  const format = '  {bar} {value}/{total}  {rest}';
  const bar = new SingleBar(
    { format, barsize: 30, hideCursor: true, stream: process[to], gracefulExit: false },
    Presets.shades_classic,
  );
  bar.start(total, 0, { rest: '' });
  return {
    show(done, newTotal, rest) {
      bar.setTotal(newTotal);
      bar.update(done, { rest: visible(rest) });
    },
    end: () => bar.stop(),
  };
}

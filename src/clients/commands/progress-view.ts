/**
 * Shows progress on stderr: a live bar on a terminal, or plain lines at intervals. Other lines may come in between. stdout is
 * reserved for the result.
 */

import { type Clock, systemClock } from '../../system/clock.ts';
import { type Bar, isTerminal, openBar, printProgress, redrawLine } from '../../system/terminal.ts';

export interface ProgressView {
  /** `total` is null if it is unknown. */
  show(done: number, total: number | null, rest: string): void;
  /** Prints a line that the next progress does not replace. */
  say(text: string): void;
  end(): void;
}

const plainEveryMs = 2_000;
/** A wait can last a day, and its log may become a mail. */
const unchangedEveryMs = 60_000;
const liveEveryMs = 100;

export function openProgressView(): ProgressView {
  return isTerminal('stderr') ? liveView() : plainView();
}

function liveView(): ProgressView {
  let bar: Bar | undefined;
  let nextMs = 0;
  return {
    show(done, total, rest) {
      if (total !== null) {
        bar ??= openBar(total, 'stderr');
        bar.show(done, total, rest);
        return;
      }
      const nowMs = systemClock.monotonicMs();
      if (nowMs < nextMs) return;
      nextMs = nowMs + liveEveryMs;
      redrawLine(`  ${done}  ${rest}`, 'stderr');
    },
    say: printProgress,
    end() {
      if (bar === undefined) redrawLine('', 'stderr');
      bar?.end();
      bar = undefined;
    },
  };
}

export function plainView(clock: Clock = systemClock, print: (line: string) => void = printProgress): ProgressView {
  let last = { line: '', atMs: clock.monotonicMs() };
  return {
    show(done, total, rest) {
      const nowMs = clock.monotonicMs();
      if (nowMs < last.atMs + plainEveryMs) return;
      const line = `  ${done}${total === null ? '' : `/${total}`}  ${rest}`.trimEnd();
      if (line === last.line && nowMs < last.atMs + unchangedEveryMs) return;
      last = { line, atMs: nowMs };
      print(line);
    },
    say: print,
    end: () => undefined,
  };
}

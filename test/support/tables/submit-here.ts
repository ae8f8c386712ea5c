/** Runs `sluice submit` in this process, because starting a program takes longer than the command's work. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { EventEmitter } from 'node:events';
import { submitCommand } from '../../../src/clients/spreadsheet/commands/submit.ts';
import { queueOf } from '../../../src/system/standard-streams.ts';

const printed = new AsyncLocalStorage<string[]>();

for (const queue of new Set([queueOf('stdout'), queueOf('stderr')])) {
  const add = queue.add.bind(queue);
  queue.add = (piece) => {
    const pieces = printed.getStore();
    if (pieces === undefined) return add(piece);
    pieces.push(String(piece.data));
    piece.done?.();
  };
}

/** `said` has both stdout and stderr. */
export async function submitHere(args: readonly string[]): Promise<{ code: number; said: string }> {
  const pieces: string[] = [];
  const [{ exitCode }, { defaultMaxListeners }] = [process, EventEmitter];
  // Each command leaves a listener for errors of stdout, since it expects the process to end.
  EventEmitter.defaultMaxListeners = 0;
  const ended = printed.run(pieces, () => submitCommand().exitOverride().parseAsync(args, { from: 'user' }));
  EventEmitter.defaultMaxListeners = defaultMaxListeners;
  await ended;
  const code = Number(process.exitCode);
  process.exitCode = exitCode;
  return { code, said: pieces.join('') };
}

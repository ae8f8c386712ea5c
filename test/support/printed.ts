import type { Test } from 'tap';
import type { Piece } from '../../src/system/output-queue.ts';
import { queueOf } from '../../src/system/standard-streams.ts';

/** Runs a command in this process, and returns what it has printed to stdout and stderr. */
export async function printedBy(t: Test, command: () => Promise<unknown>): Promise<string> {
  let printed = '';
  const add = ({ data, done }: Piece) => {
    printed += data;
    done?.();
  };
  const captures = [...new Set([queueOf('stdout'), queueOf('stderr')])].map((queue) => t.capture(queue, 'add', add));
  await command().finally(() => captures.map(({ restore }) => restore()));
  return printed;
}

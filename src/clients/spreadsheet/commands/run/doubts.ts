/** Shows doubts before anything is sent. Without `--strict`, a doubt never blocks a script or changes its exit code. */

import { type Clock, systemClock } from '../../../../system/clock.ts';
import { isTerminal } from '../../../../system/terminal.ts';
import { UsageError } from '../../../commands/run-client-command.ts';
import { type Doubt, doubtLine } from '../../doubts/doubt.ts';

export interface DoubtOptions {
  readonly strict?: boolean | undefined;
  readonly yes?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

/** Long enough to read a few lines. */
const waitSeconds = 10;

/** Throws a UsageError with `--strict`, and the reason of the signal after Ctrl-C. */
export async function confirmDoubts(
  doubts: readonly Doubt[],
  { strict, yes, dryRun }: DoubtOptions,
  say: (line: string) => void,
  signal: AbortSignal,
  { isWatched, clock }: { readonly isWatched: boolean; readonly clock: Pick<Clock, 'sleep'> } = {
    isWatched: isTerminal('stderr'),
    clock: systemClock,
  },
): Promise<void> {
  if (doubts.length === 0) return;
  if (strict) throw new UsageError([...doubts.map(doubtLine), 'Nothing was sent, because of --strict']);
  for (const doubt of doubts) say(`Warning: ${doubtLine(doubt)}`);
  if (yes || dryRun || !isWatched) return;
  say(`Sending starts in ${waitSeconds} seconds. Ctrl-C stops it, and --yes skips this wait.`);
  await clock.sleep(waitSeconds * 1_000, signal);
  signal.throwIfAborted();
}

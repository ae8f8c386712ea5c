/**
 * Shows objections, such as to hidden rows in a workbook, before anything is sent. The command goes on only if the user
 * confirms at the terminal, or has given `--yes`.
 */

import { ask, isTerminal } from '../../../../system/terminal.ts';
import { UsageError } from '../../../commands/run-client-command.ts';
import { type Objection, objectionLine } from '../../objections/objection.ts';
import type { RunOptions } from './options.ts';

/** Throws a UsageError if an objection stops the command, and the reason of the signal after Ctrl-C. */
export async function confirmObjections(
  objections: readonly Objection[],
  { strict, yes, dryRun }: Pick<RunOptions, 'strict' | 'yes' | 'dryRun'>,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const lines = objections.map(objectionLine);
  if (strict && lines.length > 0) throw new UsageError([...lines, 'Nothing was sent, because of --strict']);
  // The rows of a withheld objection are not sent in any case, so the other rows need no confirmation.
  const stops = !yes && !dryRun && objections.some((objection) => !objection.isWithheld);
  // If the input file came from stdin, stdin has ended, and cannot deliver a reply.
  const canAsk = stops && isTerminal(0) && isTerminal('stderr') && process.stdin.readable;
  if (stops && !canAsk) throw new UsageError([...lines, 'Nothing was sent. To go on all the same, add --yes']);
  for (const line of lines) say(`Warning: ${line}`);
  if (stops && !/^y(es)?$/i.test(await ask('Go on all the same? [y/N]', signal)))
    throw new UsageError('Nothing was sent');
}

/**
 * Names the rows whose successful response looks like an error, such as a 200 with `{"status": "OVER_QUERY_LIMIT"}`.
 * The service groups these suspect successes by cause, but names only one job of each group. So this reads the answers
 * of the batch, and finds the group of each, for a line such as "In rows 3, 4, 9".
 */
import { findSuspectGroup } from '../../../in-process/suspect-group.ts';
import type { SuspectGroup } from '../../../library/index.ts';
import type { Run } from './send-calls.ts';

/** The number of rows to name in one list. */
export const maxRows = 20;

/** For each group: `In rows 3, 4, 9`. */
export async function suspectRows(
  { client, calls, signal }: Run,
  batchId: string,
  groups: readonly SuspectGroup[],
): Promise<string[]> {
  const numbers = groups.map((): number[] => []);
  for await (const answer of client.answers(batchId, { state: 'succeeded', signal })) {
    const list = numbers[findSuspectGroup(answer, groups)];
    if (list !== undefined && list.length <= maxRows) list.push(calls.numberOf(answer.index));
    if (numbers.every(({ length }) => length > maxRows)) break;
  }
  return numbers.map((list) => (list.length === 0 ? '' : `In ${rowList(calls.unit, list)}`));
}

/** `rows 3, 4, 9`. @param numbers one more than `maxRows` shows that the list is incomplete */
export function rowList(unit: string, numbers: readonly number[]): string {
  const more = numbers.length > maxRows ? ' and more; the output has all of them' : '';
  return `${unit}${numbers.length === 1 ? '' : 's'} ${numbers.slice(0, maxRows).join(', ')}${more}`;
}

/**
 * Checks that the ids of a list are the ones that `--record-path` takes. An issue can have both an `id` and a `number`, and with the
 * wrong one, an update overwrites another record. The two may be equal for the first records or for the last, so both ends are read.
 */
import { quoted } from '../../system/errors.ts';
import type { Parts } from '../rounds.ts';
import { failedRead, ListError } from './list-error.ts';
import type { ListedRecord } from './match-keys.ts';

/** Throws a ListError. */
export async function checkIds(listed: Iterable<ListedRecord>, { requests, reads }: Parts): Promise<void> {
  const records = [...listed].flatMap(({ key, id }) => (key === undefined || id === undefined ? [] : { key, id }));
  // Numbers of equal length sort like texts.
  records.sort((a, b) => a.id.length - b.id.length || (a.id < b.id ? -1 : 1));
  const ends = [...new Set([records[0], records.at(-1)])].flatMap((record) => {
    const path = record && requests.readPathOf(record.key, record.id);
    return path === undefined ? [] : { ...record!, path };
  });
  const answers = await reads.get(ends.map(({ path }) => path));
  for (const [at, { key, id, path }] of ends.entries()) {
    const read = answers[at]!;
    if (read.is === 'blocked' || read.is === 'late') throw failedRead(path, read);
    const otherId = read.is === 'found' ? requests.otherIdIn(read.line, key, id) : undefined;
    if (otherId !== undefined) throw wrongId(`GET ${path} gives the record with the id ${quoted(otherId)}`);
    if (read.is === 'missing' && answers.some(({ is }) => is === 'found'))
      throw wrongId(
        `GET ${path} gets a ${read.status}, although the list has the id ${quoted(id)}. If that record was just deleted, run again`,
      );
  }
}

function wrongId(cause: string): ListError {
  return new ListError('options', `${cause}. Let --id name the member that --record-path takes, such as --id /number.`);
}

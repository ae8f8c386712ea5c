/**
 * `sluice sync --list` fetches all records of the API, which may not fit into memory. So each record is reduced at once
 * to its key, its id, and how it differs from the file's row with that key. For `{"id":17,"sku":"mug","price":8}` and a
 * row with the price 9, that leaves the key `mug`, the id 17, and one difference at `/price`.
 */
import { quoted } from '../../../system/errors.ts';
import { valueAt } from '../../../system/json/json-pointer.ts';
import { pointerTo } from '../members.ts';
import type { SyncOptions } from '../options.ts';
import type { Parts } from '../parts.ts';
import { compareValues, type Difference, type Exclusions, unwrap } from './equal-values.ts';
import { type Json, type JsonObject, parseExactly, textOf } from './exact-json.ts';
import { ListError } from './list-error.ts';
import { fillsOf } from './listed-members.ts';
import { type ListedRecord, rowKeyFor } from './match-keys.ts';
import { idIn, keyPointerIn } from './page.ts';
import { isRedacted } from './redacted-keys.ts';

interface RecordReader extends Pick<Parts, 'source' | 'ledger' | 'requests'> {
  readonly options: SyncOptions;
}

const none: readonly Difference[] = [];
const sampleBodies = new WeakMap<Parts['source'], Json>();

/** The JSON pointer of the key, as the options give it. A record may have that member in another letter case. */
export function keyPlaceOf({ listKey, keyColumn }: SyncOptions): string {
  return listKey ?? pointerTo('', keyColumn);
}

/** Throws a ListError. */
export function toListed(record: JsonObject, { source, ledger, requests, options }: RecordReader): ListedRecord {
  const keyPointer = options.listKey ?? keyPointerIn(record, options.keyColumn);
  const key = textOf(valueAt(record, keyPointer))?.trim();
  const id = requests.needsIds ? idIn(record, requests.idPlaces) : undefined;
  // The listed key is unreliable if `--unchecked` names it, or if Sluice has hidden a secret in it with stars. The
  // state's key for this id is then used instead.
  const isMatchedById =
    options.unchecked?.some((place) => place === keyPointer || place === keyPlaceOf(options)) ||
    (key !== undefined && isRedacted(key) && !source.rows.has(key));
  const knownKey = (isMatchedById && id !== undefined ? ledger.ownerOf(id)?.key : undefined) ?? key;
  const rowKey = knownKey === undefined ? undefined : rowKeyFor(knownKey, source);
  const unchecked = options.unchecked ?? [];
  // No row has this key. Any row's body shows whether updates wrap the record, as in `{"issue":{…}}`.
  if (rowKey === undefined) {
    const { wrapper } = unwrap(sampleBodyOf(source, requests), record);
    const contradictions =
      key === undefined ? none : contradictionsOf(record, id, { key, keyPointer, unchecked }, requests);
    return {
      key,
      id,
      isMatchedById,
      comparison: undefined,
      contradictions,
      fills: fillsOf(record, wrapper, source.members),
    };
  }
  if (id !== undefined && !requests.isId(id, rowKey))
    throw new ListError('options', `the id ${quoted(id)} of ${quoted(rowKey)} does not fit into a call. Check --id.`);
  const body = parseExactly(requests.updateBodyOf(source.rows.get(rowKey)!.request!, id));
  const assumed: string[] = [];
  const comparison = compareValues(body, record, { key: rowKey, keyPointer, unchecked }, assumed);
  return { key, id, isMatchedById, comparison, fills: fillsOf(record, comparison.wrapper, source.members, assumed) };
}

/** The update body of the first row. It is cached, because the file does not change during a run. */
function sampleBodyOf(source: Parts['source'], requests: Parts['requests']): Json {
  const [anyRow] = source.rows.values();
  return sampleBodies.getOrInsertComputed(source, () => parseExactly(requests.updateBodyOf(anyRow!.request!)));
}

/** The members in which the record differs from `--delete-body`, such as `{"archived":true}`: it is not archived. */
function contradictionsOf(
  record: JsonObject,
  id: string | undefined,
  exclusions: Exclusions,
  requests: Parts['requests'],
): readonly Difference[] {
  const { key } = exclusions;
  if (requests.templates.deleteBody === undefined || requests.problemOf('delete', key, id) !== undefined) return none;
  const { differences } = compareValues(parseExactly(requests.deleteBodyOf(key, id)!), record, exclusions);
  return differences.filter(({ isMissing }) => !isMissing);
}

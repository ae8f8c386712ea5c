/** What a list shows of each key in the file or in the state. */
import t from 'tap';
import { matchKeys } from '../../../../../src/clients/sync/list/match-keys.ts';
import { indexWithoutCase } from '../../../../../src/clients/sync/source.ts';

/** A record is written as `key:id`, and has no key in `:id`. */
function match(file: string, state: string, list: string, unfinished = '') {
  const split = (text: string) => (text.match(/\S+/g) ?? []).map((each) => each.split(':'));
  const rows = new Map(split(file).map(([key]) => [key, {} as never]));
  const { byKey, strangers } = matchKeys(
    split(list).map(([key, id]) => ({ key: key || undefined, id, comparison: undefined })),
    { rows, keysLike: indexWithoutCase(() => rows.keys()) },
    new Map(split(state).map(([key, id]) => [key, { is: 'confirmed', id, hash: '' }])),
    (key) => key === unfinished,
  );
  return [
    ...[...byKey].map(([key, found]) => `${key} ${found.is}${'record' in found ? ` ${found.record.id}` : ''}`),
    ...strangers.map(({ key }) => `${key} stranger`),
  ].join(', ');
}

for (const [title, file, state, list, expected] of [
  ['a key that the state lacks is new', 'mug pot', '', 'mug:1', 'mug new 1'],
  ['a known key with its id is known', 'mug', 'mug:1', 'mug:1', 'mug known 1'],
  ['a known key with another id is new', 'mug', 'mug:1', 'mug:2', 'mug new 2'],
  ['a key of the file can be listed twice', 'mug', '', 'mug:1 mug:2', 'mug twice'],
  ['a known key can be listed twice', 'mug', 'mug:1', 'mug:1 mug:2', 'mug twice'],
  ['a known id can have another key', 'mug', 'mug:1', 'jug:1', 'mug other_key, jug stranger'],
  ['a known record can be missing', 'mug', 'mug:1 pot:2', '', 'mug unlisted, pot unlisted'],
  ['a key that only the state has is no stranger', '', 'mug:1', 'mug:1 jug:2', 'mug known 1, jug stranger'],
  ["a record without a key is no one's", 'mug', '', ':1', ''],
  ['letter case is ignored if each side has one such key', 'Mug', '', 'mUG:1', 'Mug new 1'],
  ['an exact key wins', 'mug', '', 'MUG:1 mug:2', 'mug new 2, MUG stranger'],
  ['letter case counts if the file has two such keys', 'mug Mug', '', 'MUG:1', 'MUG stranger'],
  ['a listed key matches only its exact row', 'mug Mug', '', 'Mug:1', 'Mug new 1'],
  ['letter case counts if the list has two such keys', 'mug', '', 'MUG:1 Mug:2', 'MUG stranger, Mug stranger'],
  ["another key's id is not free", 'mug jug', 'mug:1', 'jug:1', 'mug other_key, jug id_taken'],
  ['an id is free once its key has a new one', 'mug jug', 'mug:1', 'jug:1 mug:2', 'mug new 2, jug new 1'],
  ['two keys can swap their ids', 'mug jug', 'mug:1 jug:2', 'jug:1 mug:2', 'mug new 2, jug new 1'],
]) {
  t.test(title, async (t) => t.equal(match(file, state, list), expected));
}

t.test('a reading says nothing about a record whose call was unfinished', async (t) => {
  t.equal(match('mug pot', 'mug:1 pot:2', '', 'mug'), 'pot unlisted');
  t.equal(match('mug pot', '', 'mug:1 pot:2', 'mug'), 'pot new 2');
});

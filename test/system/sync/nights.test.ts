/**
 * A seed draws many nights of `sluice sync` at the real service, and the API's records judge. `SEEDS=7,12` plays only these seeds.
 * The seeds above 1,000 have `--list`, and those above 2,000 begin with wrong options or rewritten keys.
 * Those above 3,000 have no totals, and may have escaped keys, creates without an id in their answer, or trouble at the first create.
 * The calls race, so a seed repeats its draw, but not always its story.
 */
import t from 'tap';
import type { Database } from '../../../src/db/database.ts';
import { useComposedService } from '../../support/composed-service.ts';
import { retain } from '../../support/old-rows.ts';
import { bySize, seedsUpTo } from '../../support/size.ts';
import { lastSeedWithoutList, lastSeedWithoutPitfalls, lastSeedWithPlainTrial } from './nights/draw.ts';
import { Play } from './nights/play.ts';
import { events, listEvents, pitfallEvents, sharedEvents, trialEvents } from './nights/story.ts';

const chosenSeeds = process.env.SEEDS?.split(',').map(Number);
/** The small seeds have an API that deletes, one that upserts and one that archives, and each kind of event between them. */
const plainSeeds = bySize({ small: [2, 7, 16], full: seedsUpTo(48) });
const listSeeds = bySize({ small: [1, 2, 6], full: seedsUpTo(36) }).map((seed) => lastSeedWithoutList + seed);
/** The small seeds have several pitfalls each, and few nights. */
const pitfallSeeds = bySize({ small: [91, 148], full: seedsUpTo(24) }).map((seed) => lastSeedWithoutPitfalls + seed);
const trialSeeds = bySize({ small: [7, 19, 23, 47], full: seedsUpTo(48) }).map((seed) => lastSeedWithPlainTrial + seed);
const seeds = chosenSeeds ?? [...plainSeeds, ...listSeeds, ...pitfallSeeds, ...trialSeeds];
const seedsAtOnce = 12;
/** What expires after each night. Retention acts on the whole database, so all seeds share this calendar. */
const calendar = [null, 'keys', null, null, 'older batches', 'keys', 'all batches', null] as const;

async function expire(database: Database, plays: readonly Play[], what: string, nightMs: number): Promise<void> {
  const retentionDays = { keys: 30, 'older batches': nightMs / 86_400_000, 'all batches': 0 }[what]!;
  const { keys, batches } = await retain(database, { retentionDays, keyRetentionDays: 0 });
  for (const play of plays) {
    if (keys > 0) play.site.story.tell('keys expire');
    if (batches > 0) play.site.story.tell('batches expire', what);
    if (batches > 0) play.passRetention();
  }
}

t.test('many nights double no record, touch no other record, and end with the records of the file', async (t) => {
  const { url, client, database } = await useComposedService(t);
  const { key: syncKey } = await client.admin.apiKeys.create({ name: 'sync', scopes: ['submit', 'read'] });
  const service = { url, client, syncKey, folder: t.testdir() };
  const [seen, seenWithList] = [new Set<string>(), new Set<string>()];
  for (let from = 0; from < seeds.length; from += seedsAtOnce) {
    const plays = seeds.slice(from, from + seedsAtOnce).map((seed) => new Play(service, seed));
    const all = (part: (play: Play) => Promise<void>) =>
      Promise.all(plays.map((play) => play.unlessFailed(() => part(play))));
    await all((play) => play.begin(t));
    for (const [nth, expiring] of calendar.entries()) {
      const duskMs = performance.now();
      await all((play) => play.night(nth + 1));
      if (expiring !== null) await expire(database, plays, expiring, performance.now() - duskMs);
    }
    await all((play) => play.recover());
    for (const { site, complaint } of plays) {
      if (complaint !== undefined) t.comment(complaint);
      t.equal(complaint?.split('\n')[0], undefined, `seed ${site.setting.seed}`);
      for (const event of site.story.events) (site.setting.list ? seenWithList : seen).add(event);
    }
  }
  if (chosenSeeds !== undefined) return;
  const unseen = events.filter((event) => !seen.has(event));
  t.strictSame(unseen, [], 'each kind of event has occurred');
  const unseenWithList = [...listEvents, ...pitfallEvents, ...trialEvents, ...sharedEvents].filter(
    (event) => !seenWithList.has(event),
  );
  t.strictSame(unseenWithList, [], 'and each kind with a list');
});

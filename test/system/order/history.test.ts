/**
 * Two replicas send the changes of records to an API that fails in many ways, and a person repairs the failures.
 * The API's log must show each record's values in order, and its newest value last. FUZZ_SEED draws other histories.
 */
import t from 'tap';
import { systemClock } from '../../../src/system/clock.ts';
import { eventually } from '../../support/eventually.ts';
import { seed } from '../../support/seed.ts';
import { Dice } from '../simulation/dice.ts';
import { Application } from './application.ts';
import { findFaults, newerThanApplied } from './judge.ts';
import type { Change } from './record-api.ts';
import { drawBacklog, killReplicas, outage, shuffle, tellStories } from './stories.ts';

interface Counts {
  readonly retried: number;
  readonly skipped: number;
  readonly by_state: object;
}

type Retry = (app: Application, batchId: string, dryRun: boolean) => Promise<Counts>;

const retryBatch: Retry = (app, batchId, dryRun) => app.stage.ask((client) => client.retryBatch(batchId, { dryRun }));
const redriveBatch: Retry = (app, batchId, dryRun) => redrive(app, { filter: { batch_id: batchId }, dry_run: dryRun });

async function redrive(app: Application, request: object): Promise<Counts> {
  const { redriven, skipped, by_state } = await app.stage.ask((client) => client.admin.redriveDeadLetters(request));
  return { retried: redriven, skipped, by_state };
}

const kindsOfEvents = [
  ...['applied', 'replayed', 'refused', 'error in a 200', 'unavailable', 'outage', 'response lost'],
  ...['timed out', 'in progress', 'ended late', 'caller died', 'receipt during a call'],
];

t.test(`through failures and repairs, each record gets its values in order (seed ${seed})`, async (t) => {
  const dice = new Dice(seed);
  const newDice = () => new Dice(dice.int(0, 2 ** 30));
  const app = await Application.start(t);
  const { api } = app;

  const stories = Array.from({ length: 16 }, (_, nth) => tellStories(app, `story${nth}`, newDice()));
  const [[calm, busy]] = await Promise.all([disturb(app, newDice()), ...stories]);
  await app.untilAllEnded();

  await app.define({ rules: [{ status: 200, body: { '/ok': false }, then: 'fail' }] });
  let judged = 0;
  for (const batchId of shuffle(app.suspectBatches, dice)) {
    judged += (await app.stage.ask((client) => client.judgeBatch(batchId))).failed;
  }
  api.isRepaired = true;

  const [calmRetry, busyRetry] = seed % 2 === 1 ? [retryBatch, redriveBatch] : [redriveBatch, retryBatch];
  const owedCalm = newerThanApplied(api.log, calm.changes);
  const planned = await calmRetry(app, calm.batchId, true);
  const calmCounts = await calmRetry(app, calm.batchId, false);
  t.strictSame(calmCounts, planned, 'while only workers run, a retry does what its dry run said');
  t.equal(calmCounts.retried, owedCalm.length, 'it takes the values that are newer than what the API has');
  await app.untilAllEnded();

  const { counts: busyCounts, owed: owedBusy } = await retryWhileItemsArrive(app, busyRetry, busy, dice);
  await app.untilAllEnded();

  const plannedRest = await redrive(app, { all: true, dry_run: true });
  t.strictSame(await redrive(app, { all: true }), plannedRest, 'the last redrive does what its dry run said');
  await app.untilAllEnded();

  t.strictSame(findFaults(api.log, app.changes, new Set([...owedCalm, ...owedBusy])), {}, "the API's log is sound");

  const seen = new Set(api.log.map(({ what }) => what));
  const scheduled = [...app.changes.values()].flat().filter(({ runAtMs }) => runAtMs !== undefined);
  const cancelled = await app.stage.ask((client) =>
    client.call<{ items: { reason: string }[] }>('GET', '/v1/jobs', { query: { state: 'cancelled' } }),
  );
  const happened = {
    ...Object.fromEntries(kindsOfEvents.map((kind) => [kind, seen.has(kind)])),
    superseded: cancelled.items.some(({ reason }) => reason === 'superseded'),
    'a scheduled value was applied': scheduled.some((change) => api.has(change, 'applied')),
    'a new judgement': judged > 0,
    'two retries of more than 1,000 jobs': Math.min(calmCounts.retried, busyCounts.retried) > 1_000,
    'a redrive skipped jobs': plannedRest.skipped > 0,
  };
  t.strictSame(
    Object.entries(happened).filter(([, hasHappened]) => !hasHappened),
    [],
    'the history has each kind of event',
  );
});

/** Runs beside the stories. The backlogs come after the kills, because a call in doubt may rightly overtake older failures. */
async function disturb(app: Application, dice: Dice) {
  const redriveAll = () => redrive(app, { all: true });
  const steps = [() => outage(app, dice), redriveAll, redriveAll, redriveAll];
  const run = async (step: () => Promise<unknown>) => {
    await systemClock.sleep(dice.int(0, 300));
    await step();
  };
  for (const step of shuffle<() => Promise<unknown>>([...steps, () => killReplicas(app, dice)], dice)) await run(step);
  return [await app.submit(drawBacklog('calm', dice)), await app.submit(drawBacklog('busy', dice))] as const;
}

/**
 * A few records get a new value as the retry begins. That value may come first, and overtake their failures.
 * The others get one after the API has seen a call of the retry, so they must lose nothing.
 */
async function retryWhileItemsArrive(
  app: Application,
  retry: Retry,
  backlog: { batchId: string; changes: readonly Change[] },
  dice: Dice,
): Promise<{ counts: Counts; owed: Change[] }> {
  const { log } = app.api;
  const records = shuffle([...new Set(backlog.changes.map(({ record }) => record))], dice);
  const racing = records.splice(0, 4);
  const owed = newerThanApplied(log, backlog.changes).filter(({ record }) => records.includes(record));
  const known = log.length;
  const submitLater = async () => {
    const hasBegun = () => log.slice(known).some(({ record }) => records.includes(record));
    await eventually('the retry sends a call', hasBegun);
    for (let from = 0; from < records.length; from += 8) {
      await app.submit(records.slice(from, from + 8).map((record) => ({ record, supersede: dice.next() < 0.5 })));
    }
  };
  const [counts] = await Promise.all([
    retry(app, backlog.batchId, false),
    app.submit(racing.map((record) => ({ record }))),
    submitLater(),
  ]);
  return { counts, owed };
}

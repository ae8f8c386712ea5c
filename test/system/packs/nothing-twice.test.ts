/**
 * Two replicas send packs to four APIs, with and without idempotency keys. The APIs lose responses, throttle and fail, the
 * replicas are killed, and a person cancels and retries jobs. The APIs' logs must show that only a retry of a held job has
 * applied a record twice. FUZZ_SEED draws other histories.
 */
import { randomBytes } from 'node:crypto';
import t from 'tap';
import { SluiceClient, SluiceError } from '../../../src/clients/library/index.ts';
import { systemClock } from '../../../src/system/clock.ts';
import { addBulkApi, itemOf } from '../../support/bulk-api.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { seed } from '../../support/seed.ts';
import { shortLease } from '../../support/service.ts';
import { Stage } from '../../support/stage.ts';
import { Dice } from '../simulation/dice.ts';
import { findFaults, idsIn } from './judge.ts';

const rounds = 18;
const tenants = ['north', 'south'];
const accountsOf = (tenant) => [`${tenant}-1`, `${tenant}-2`];
const faults = {
  throttled: 0.02,
  retryAfterSeconds: 1,
  failed: 0.08,
  failedLate: 0.1,
  cut: 0.1,
  slow: 0.1,
  slowMs: [50, 300],
};
const kinds = [true, false].flatMap((hasKeys) =>
  [true, false].map((refusesWhole) => ({
    name: `${hasKeys ? 'keys' : 'plain'}-${refusesWhole ? 'whole' : 'partial'}`,
    hasKeys,
    refusesWhole,
  })),
);

async function setup(t) {
  const env = { ...shortLease, SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') };
  const stage = await new Stage(t, await createTestDatabase(t), env).scaleTo(2);
  const { client } = stage;
  const definition = {
    retry: { max_attempts: 12, base_ms: 100, cap_ms: 400 },
    outage: null,
    tenants,
    accounts: 'required',
  };
  const apis = [];
  for (const [nth, kind] of kinds.entries()) {
    const options = { ...kind, maxItems: 8, seed: seed * 10 + nth, faults, omitted: 0.1, locked: 0.03, definition };
    apis.push({ ...kind, server: await addBulkApi(t, client, options), jobs: new Map() });
    await client.putRateLimit(kind.name, { limit: 30, per: 1, by_partition: true, upstreams: [kind.name] });
    for (const tenant of tenants) {
      for (const account of accountsOf(tenant)) {
        const credentials = { type: 'header', name: 'x-token', value: `token-of-${account}` };
        await client.admin.accounts.put(kind.name, account, { tenant, credentials });
      }
    }
  }
  const dice = new Dice(seed);
  const clientOf = (tenant) => new SluiceClient({ baseUrl: dice.pick(stage.replicas).url, tenant, attempts: 1 });
  return { dice, stage, apis, clientOf, batches: [], happened: new Set() };
}

async function submit({ dice, clientOf, batches }, api) {
  const tenant = dice.pick(tenants);
  const account = dice.pick(accountsOf(tenant));
  const items = dice.several(8, 24, () => {
    const id = `${api.name}-${api.jobs.size}`;
    const value = dice.next() < 0.04 ? undefined : dice.int(1, 1_000_000);
    const orderingKey = dice.next() < 0.3 ? `${api.name}-${account}-${dice.int(1, 12)}` : undefined;
    const isRepeatable = orderingKey !== undefined && dice.next() < 0.3;
    api.jobs.set(id, { id, value, token: `token-of-${account}`, orderingKey, isRepeatable, heldRetries: [] });
    return {
      ...itemOf({ id, value }),
      idempotency_key: id,
      ordering_key: orderingKey,
      supersede: isRepeatable,
      ...dice.maybe(0.05, { max_attempts: 2 }),
    };
  });
  const defaults = { upstream: api.name, method: 'POST', partition_key: account };
  const batch = await clientOf(tenant).submitBatch({ defaults, items });
  if (batch.counts.accepted !== items.length) throw new Error(`not all were accepted: ${JSON.stringify(batch.items)}`);
  batches.push({ tenant, id: batch.batch_id });
}

async function jobsIn(client, state) {
  const jobs = [];
  for await (const job of client.listJobs({ state })) jobs.push(job);
  return jobs;
}

/** The job may have moved on since the person saw it. */
function unlessTooLate(error) {
  if (!(error instanceof SluiceError && error.status === 409)) throw error;
}

function noteHeldRetry({ apis }, { upstream, idempotency_key }) {
  const api = apis.find(({ name }) => name === upstream);
  api.jobs.get(idempotency_key).heldRetries.push(api.server.log.requests.length);
}

async function retryAllHeld(world, client) {
  const held = await jobsIn(client, 'held');
  for (const job of held) noteHeldRetry(world, job);
  if (held.length > 0) await client.admin.redriveDeadLetters({ job_ids: held.map(({ job_id }) => job_id) });
}

/** Only this person takes a job out of the states `held`, `failed` and `cancelled`, so a retry finds the state that was listed. */
async function actAsPerson(world, tenant) {
  const { dice, clientOf, batches, happened } = world;
  const client = clientOf(tenant);
  const someIn = async (state) => {
    const jobs = await jobsIn(client, state);
    return [...new Set(jobs.length === 0 ? [] : dice.several(1, 3, () => dice.pick(jobs)))];
  };
  for (const { job_id } of await someIn(dice.pick(['scheduled', 'scheduled', 'ready', 'held']))) {
    await client.cancelJob(job_id).then(() => happened.add('cancel'), unlessTooLate);
  }
  const state = dice.pick(['held', 'failed', 'cancelled']);
  for (const job of await someIn(state)) {
    if (state === 'held') noteHeldRetry(world, job);
    await client.retryJob(job.job_id).then(() => happened.add('retry'), unlessTooLate);
  }
  const own = batches.filter((batch) => batch.tenant === tenant).slice(-6);
  const chance = dice.next();
  if (chance < 0.25) await retryAllHeld(world, client);
  else if (chance < 0.5 && own.length > 0) {
    const filter = { state: dice.pick(['failed', 'cancelled']) };
    await client.retryBatch(dice.pick(own).id, { filter }).catch(unlessTooLate);
  }
}

/** Kills replicas while the APIs apply packs and keep back their responses. */
async function kill(world, count) {
  const { apis, stage, dice } = world;
  const gate = `kill of ${count}`;
  const known = apis.map(({ server }) => server.log.requests.length);
  for (const { server } of apis) server.script({ answer: { gate } });
  for (const api of apis) await submit(world, api);
  const hasPack = ({ server }, nth) => server.log.requests.slice(known[nth]).some(({ applied }) => applied?.length > 1);
  await eventually('a pack waits for its response', () => apis.some(hasPack));
  const first = dice.int(0, 2 - count);
  await Promise.all(stage.replicas.slice(first, first + count).map((replica) => stage.kill(replica)));
  for (const { server } of apis) {
    server.unscript();
    server.release(gate);
  }
  await stage.scaleTo(2);
}

/** A held job blocks its ordering key, so the person dismisses it. A retry could get the same stored response for ever. */
async function finish(world) {
  for (const { server } of world.apis) server.setFaults({});
  for (const tenant of tenants) await retryAllHeld(world, world.clientOf(tenant));
  const isOver = async (tenant) => {
    const client = world.clientOf(tenant);
    for (const job of await jobsIn(client, 'held')) if (job.ordering_key !== null) await client.dismissJob(job.job_id);
    await systemClock.sleep(200);
    // One read of a batch sees each of its jobs in one state.
    for (const batch of world.batches.filter((each) => each.tenant === tenant && !each.isOver)) {
      const { jobs } = await client.getBatch(batch.id);
      batch.isOver = jobs.scheduled + jobs.ready + jobs.running === 0;
      if (!batch.isOver) return false;
    }
    return true;
  };
  await Promise.all(tenants.map((tenant) => eventually(`the jobs of ${tenant} end`, () => isOver(tenant))));
}

/** The calls and the attempts of the job that a fault names first. */
async function historyOf({ clientOf }, api, answers, fault) {
  const [id] = fault.split(' ');
  if (!answers.has(id)) return fault;
  const job = api.jobs.get(id);
  const { attempts } = await clientOf(tenants.find((tenant) => job.token.includes(tenant))).getJob(
    answers.get(id).job_id,
  );
  const calls = api.server.log.requests.filter((call) => idsIn(call).includes(id));
  return JSON.stringify({
    fault,
    job,
    calls: calls.map((call) => [call.number, call.key, idsIn(call).length, call.outcome, call.status].join(' ')),
    attempts: attempts.map(({ outcome, status, error }) => [outcome, status, error].join(' ')),
  });
}

t.test(`only a retry of a held job applies a record twice (seed ${seed})`, async (t) => {
  const world = await setup(t);
  const { apis, dice, batches, clientOf, happened } = world;
  const killsAt = [dice.int(2, 5), dice.int(7, 10)];
  for (let round = 0; round < rounds; round++) {
    if (killsAt.includes(round)) await kill(world, killsAt.indexOf(round) + 1);
    await Promise.all(apis.map((api) => submit(world, api)));
    await systemClock.sleep(dice.int(0, 200));
    await Promise.all(tenants.map((tenant) => actAsPerson(world, tenant)));
  }
  await finish(world);

  const answers = new Map();
  for (const { tenant, id } of batches) {
    for await (const answer of clientOf(tenant).answers(id)) answers.set(answer.idempotency_key, answer);
  }
  for (const api of apis) {
    const { name, jobs, server } = api;
    const calls = server.log.requests;
    const found = findFaults(calls, jobs, answers).slice(0, 3);
    const histories = await Promise.all(found.map((fault) => historyOf(world, api, answers, fault)));
    t.strictSame(histories, [], `${name}: the log of ${calls.length} calls for ${jobs.size} jobs is sound`);
    const succeeded = [...jobs.keys()].filter((id) => answers.get(id)?.state === 'succeeded');
    t.ok(succeeded.length > jobs.size / 2, `${name}: ${succeeded.length} jobs have succeeded`);
    for (const call of calls.filter((each) => idsIn(each).length > 1)) happened.add(`${call.outcome} ${call.status}`);
  }
  const expected = ['cancel', 'retry', 'replayed 200', 'effect 500', 'effect null', 'refused 500', 'refused 400'];
  t.strictSame(
    expected.filter((event) => !happened.has(event)),
    [],
    'the history has each kind of event',
  );

  const { server, jobs } = apis.find(({ hasKeys }) => !hasKeys);
  const unasked = new Map([...jobs].map(([id, job]) => [id, { ...job, heldRetries: [] }]));
  t.not(findFaults(server.log.requests, unasked, answers).length, 0, 'the judge sees the doubles of the retries');
});

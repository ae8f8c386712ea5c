/** The phase of a target is the same in SQL and in TypeScript, and the words of an operator do not change it. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import {
  hasUnendedOutage,
  needsProbe,
  phaseOf,
  phases,
  wasClosedByOutage,
} from '../../../../../src/engine/decisions/targets/phase.ts';
import { parseState } from '../../../../../src/engine/decisions/targets/stored-state.ts';
import { createTestApp } from '../../../../support/app.ts';
import { useApiClaims, useClaims } from '../../../../support/claims.ts';

t.test('both languages derive the same phase from each row', async (t) => {
  const { database } = await useClaims(t);
  const nowMs = 1_000_000;
  const now = `to_timestamp(${nowMs / 1000})`;
  await database.query(
    `insert into sluice.targets (name, kind, reason, ramp, until, outage_since)
     select row_number() over (), kind, reason, ramp, ${now} + ahead * interval '1 microsecond', since
       from unnest('{upstream,host,limit}'::text[]) kind, unnest('{null,1,2,128}'::int[]) ramp,
            unnest('{"",outage,throttled,quota_used,failover}'::text[]) reason,
            generate_series(-1, 1) ahead, unnest(array[null, ${now}]) since`,
  );
  const derive = `
    select json_build_object('targets', array[target])::text as state, ${fn}.phase_of(target, ${now})::text as phase,
           array[${fn}.was_closed_by_outage(target), ${fn}.has_unended_outage(target),
                 ${fn}.needs_probe(target)] as facts
      from sluice.targets target`;
  const inSql = await database.query<{ state: string; phase: string; facts: boolean[] }>(derive);
  const inTypeScript = inSql.map(({ state }) => {
    const target = parseState(state).targets[0]!;
    const facts = [wasClosedByOutage, hasUnendedOutage, needsProbe].map((fact) => fact(target));
    return { state, phase: phaseOf(target, nowMs), facts };
  });
  t.strictSame(inTypeScript, inSql);
  t.same(new Set(inSql.map(({ phase }) => phase)), new Set(phases), 'the rows reach every phase');
  t.same(await database.query(`select enum_range(null::${fn}.phase)::text[] as phases`), [{ phases }]);
  const plan = JSON.stringify(await database.query(`explain (verbose) ${derive}`));
  t.notMatch(plan, new RegExp(`${fn}\\.\\w+\\(`), 'PostgreSQL inlines all these functions');
});

/** A limit that an operator has closed for ten minutes, and two jobs that wait for it. */
async function useClosedLimit(t: Test, reason: string) {
  const store = await useApiClaims(t);
  await store.putLimit('hourly', { limit: 10, per: 3600, upstreams: ['api'] });
  await store.addJobs({ count: 2, upstream: 'api' });
  const { app } = await createTestApp(t, store.database);
  const url = '/admin/rate-windows/hourly';
  const closed = await app.inject({ method: 'POST', url: `${url}/cooldown`, payload: { seconds: 600, reason } });
  t.equal(closed.statusCode, 200);
  return { store, app, reset: () => app.inject({ method: 'POST', url: `${url}/reset` }) };
}

for (const reason of ['maintenance', 'outage', 'failover']) {
  t.test(`an operator's cooldown with the reason "${reason}" is a plain cooldown`, async (t) => {
    const { store, app, reset } = await useClosedLimit(t, reason);
    t.same(await store.claimAll(2), []);
    const [job] = await store.database.query<{ id: string; batch_id: string }>('select id, batch_id from sluice.jobs');
    const batch = (await app.inject(`/v1/batches/${job!.batch_id}`)).json();
    t.equal(batch.condition.state, 'cooling');
    t.ok(Date.parse(batch.eta?.at) >= Date.parse(batch.condition.until), 'it has an end, and the batch has an ETA');
    const explained = await app.inject(`/v1/jobs/${job!.id}/explain`);
    t.match(explained.body, new RegExp(reason));
    t.notMatch(explained.body, /is down|forgotten calls/);
    await reset();
    t.same(await store.claimAll(2), [], 'a reset of the count does not end it');
  });
}

t.test("a reset ends a failover's wait that has replaced an operator's", async (t) => {
  const { store, reset } = await useClosedLimit(t, 'failover');
  await store.database.query(`select ${fn}.close_all_limits(${fn}.clock_us())`);
  await reset();
  t.equal((await store.claimAll(2)).length, 2);
});

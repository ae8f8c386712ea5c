/** The upgrade fills in the columns that 1.0.0 and 1.2.0 have left empty or stale. */
import { randomUUID } from 'node:crypto';
import type pg from 'pg';
import t from 'tap';
import { insertRow as insert, storedBy1x, upgradedFrom1x } from '../../support/releases/database-of-1x.ts';

const at = (minute: number) => new Date(Date.UTC(2026, 0, 1, 0, minute));

let seq = 0;
async function addJob(client: pg.Client, key: string, fields: object = {}): Promise<string> {
  const id = randomUUID();
  const place = { tenant: 'default', batch_id: id, lane_id: 1, rank: 0, seq: ++seq, queue: 'default' };
  const call = { upstream: 'keyless', idempotency_key: key, key_source: 'given', method: 'POST', path: '/' };
  await insert(client, 'jobs', { id, ...place, ...call, ...fields });
  return id;
}

/** Call n ends in minute n. */
function addCall(client: pg.Client, job_id: string, number: number, fields: object): Promise<void> {
  const times = { started_at: at(number), ended_at: at(number), slot_wait_ms: 0 };
  const call = { job_id, number, epoch: number, worker_id: job_id, outcome: 'error', charged: 'attempt' };
  return insert(client, 'attempts', { ...call, ...times, ...fields });
}

function replace(client: pg.Client, job_id: string, replaced_by: string, fields: object = {}): Promise<void> {
  const end = { state: 'failed', reason: 'exhausted', ended_at: at(30) };
  return insert(client, 'done_jobs', { job_id, replaced_by, ...end, ...fields });
}

t.test('the try of a stopped lane gets its code', async (t) => {
  const database = await upgradedFrom1x(t, async (client) => {
    const id = await addJob(client, 'a');
    await addCall(client, id, 1, { error: 'the lane is still stopped (stop_probe)' });
    await addCall(client, id, 2, { error: 'other words' });
    await addCall(client, id, 3, { error: 'it quotes (stop_probe)', code: 'replayed' });
  });
  const calls = await database.query<{ code: string }>('select code from sluice.attempts order by number');
  t.strictSame(
    calls.map(({ code }) => code),
    ['stop_probe', null, 'replayed'],
  );
});

t.test('only a last lookup from before a retry ends', async (t) => {
  const database = await upgradedFrom1x(t, async (client) => {
    await addJob(client, 'before', { last_lookup_since: at(1), retried_at: at(2) });
    await addJob(client, 'after', { last_lookup_since: at(3), retried_at: at(2) });
    await addJob(client, 'never retried', { last_lookup_since: at(1) });
  });
  t.strictSame(
    await database.query('select idempotency_key from sluice.jobs where last_lookup_since is not null order by seq'),
    [{ idempotency_key: 'after' }, { idempotency_key: 'never retried' }],
  );
});

interface Replaced {
  readonly calls: readonly object[];
  readonly job?: object;
  readonly end?: object;
  readonly isAbsent?: boolean;
}

const timeout = { outcome: 'unknown' };
const refusal = { outcome: 'rejected', status: 422 };
const ruled = { status: 500, rule: 0 };
/** A replaced job, and the minute of the doubt that it passes on. */
const cases: Record<string, [Replaced, number | null]> = {
  'a timeout': [{ calls: [timeout] }, 1],
  'a timeout, then a throttle': [{ calls: [timeout, { outcome: 'throttled', status: 429 }] }, 1],
  'a 500, then a refusal': [{ calls: [{ status: 500 }, refusal] }, 2],
  'a refusal': [{ calls: [refusal] }, null],
  'a plain 503': [{ calls: [{ status: 503 }] }, null],
  'a timeout that a lookup has decided': [{ calls: [timeout], isAbsent: true }, null],
  'a noted doubt without a call': [{ calls: [], end: { outcome_unknown: true } }, 30],
  'a superseded job': [{ calls: [timeout], end: { state: 'cancelled', reason: 'superseded' } }, null],
  'a doubt that it has inherited': [{ calls: [timeout], job: { inherited_doubt_at: at(5) } }, 5],
  "a rule's 500 without keys": [{ calls: [ruled] }, null],
  "a rule's 500 with keys": [{ calls: [ruled], job: { upstream: 'keyed' } }, 1],
  "a rule's 500 before the keys were removed": [{ calls: [ruled], job: { upstream: 'changed' } }, 1],
  "a rule's 500 before a move": [{ calls: [ruled], job: { upstream: 'moved' } }, null],
};

t.test('a replacement and its own replacement inherit the doubt about the replaced job', async (t) => {
  const database = await upgradedFrom1x(t, async (client) => {
    const definition = storedBy1x();
    await insert(client, 'upstreams', { name: 'keyless', definition });
    await insert(client, 'upstreams', { name: 'keyed', definition: storedBy1x({ idempotency_header: 'Key' }) });
    for (const name of ['changed', 'moved']) {
      const former_addresses = [{ since: null, until: at(20), is_current: name === 'changed' }];
      await insert(client, 'upstreams', { name, definition, target_changed_at: at(20), former_addresses });
    }
    for (const [name, [{ calls, job, end, isAbsent }]] of Object.entries(cases)) {
      const job_id = await addJob(client, 'replaced', job);
      for (const [index, call] of calls.entries()) await addCall(client, job_id, index + 1, call);
      const lookup = { job_id, epoch: 9, started_at: at(9), at: at(9), verdict: 'absent' };
      if (isAbsent) await insert(client, 'reconciliations', lookup);
      const second = await addJob(client, name);
      await replace(client, job_id, second, end);
      await replace(client, second, await addJob(client, name));
    }
  });
  for (const [name, [, minute]] of Object.entries(cases)) {
    const inherited = { minute };
    const rows = await database.query(
      `select extract(minute from inherited_doubt_at at time zone 'UTC')::int as minute
         from sluice.jobs where idempotency_key = $1`,
      [name],
    );
    t.strictSame(rows, [inherited, inherited], name);
  }
});

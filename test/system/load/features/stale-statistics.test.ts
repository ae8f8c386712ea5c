/**
 * What a request to the API costs does not grow with the store, even if its plan was made while the store was new. A session keeps
 * the plan of a prepared statement until the next statistics arrive. Judged by the rows that are read of each table.
 */

import { deflateRawSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { createTestApp } from '../../../support/app.ts';
import { heldUnknown, useClaims } from '../../../support/claims.ts';
import type { BatchAnswer } from '../../../support/client.ts';
import { defaults } from '../../../support/intake.ts';
import { forgetDeadRows, readsOver } from '../../../support/rows-read.ts';
import { sample } from '../../../support/size.ts';

/** Items of the batch that is read. */
const some = 20;
/** Items of each other batch. */
const others = 1_000;
/** Of any table. A wrong plan reads at least half of `others`. */
const most = 400;

const failed = {
  next: { kind: 'done', state: 'failed', reason: 'rejected', evidence: 'response' },
  status: 400,
} as const;

/** A path to get, or a path, a body to post and its Idempotency-Key. */
type Request = string | readonly [path: string, body: object | string, key?: string];

function requestsAbout({ batch_id, items }: BatchAnswer): Record<string, Request> {
  const [batch, job] = [`/v1/batches/${batch_id}`, `/v1/jobs/${items[0]!.job_id}`];
  const keys = items.map(({ idempotency_key }) => idempotency_key);
  const job_ids = items.map(({ job_id }) => job_id);
  const again = { defaults, items: keys.map((idempotency_key) => ({ idempotency_key })) };
  const exact = JSON.stringify({ ...again, defaults: { ...defaults, body: 0 } }).replace(
    '"body":0',
    '"body":0.12345678901234567890123',
  );
  return {
    'known keys': ['/v1/batches', again],
    'a dry run of known keys': ['/v1/batches?dry_run=true', again],
    'known keys with a long number': ['/v1/batches', exact],
    'the replay of a request': ['/v1/batches', exact, `request-${batch_id}`],
    'a look-up of receipts': ['/v1/receipts/lookup', { keys }],
    'one receipt': `/v1/receipts/${keys[0]}`,
    'the batch': batch,
    'its items': `${batch}/items`,
    'its items in one state': `${batch}/items?state=succeeded`,
    'its answers': `${batch}/answers`,
    'its failures': `${batch}/failures`,
    'its jobs': `/v1/jobs?batch_id=${batch_id}`,
    'all jobs': `/v1/jobs?limit=${some}`,
    'failed jobs': `/v1/jobs?state=failed&limit=${some}`,
    'held jobs': `/v1/jobs?state=held&limit=${some}`,
    'the job of a key': `/v1/jobs?idempotency_key=${keys[0]}`,
    'one job': job,
    'the answer of a job': `${job}/answer`,
    'the explanation of a job': `/v1/jobs/${job_ids.at(-1)}/explain`,
    'dead letters': `/admin/dead-letter?limit=${some}`,
    'to count failures': ['/admin/dead-letter/dismiss', { job_ids, dry_run: true }],
    'to retry failures': ['/admin/dead-letter/redrive', { job_ids: job_ids.slice(some / 2, some / 2 + 2) }],
    'to dismiss failures': ['/admin/dead-letter/dismiss', { job_ids }],
  };
}

async function newStore(t: Test) {
  const store = await useClaims(t, { fresh: true, max: 1, breaks: 'all' });
  const { app } = await createTestApp(t, store.database);
  await store.putUpstream('api');
  const tables = await store.database.query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'sluice'`,
  );
  for (const { name } of tables)
    await store.database.query(`alter table sluice.${name} set (autovacuum_enabled = false)`);
  let keys = 0;
  return {
    ...store,
    /** Half of the jobs succeed with a long answer, and the others fail or are held. */
    async runBatch(size: number): Promise<BatchAnswer> {
      const items = Array.from({ length: size }, () => ({ idempotency_key: `key-${keys++}` }));
      const answer = await app.inject({ method: 'POST', url: '/v1/batches', payload: { defaults, items } });
      t.equal(answer.statusCode, 202);
      const jobs = await store.claimAll(500);
      await store.settle(jobs.slice(0, size / 2));
      await store.settle(jobs.slice(size / 2, (size * 3) / 4), failed);
      await store.settle(jobs.slice((size * 3) / 4), heldUnknown);
      await store.database.query(`insert into sluice.answers (job_id, number, body) select unnest($1::uuid[]), 1, $2`, [
        jobs.slice(0, size / 2).map(({ jobId }) => jobId),
        deflateRawSync('{}'),
      ]);
      return answer.json();
    },
    async send(request: Request): Promise<void> {
      const [url, payload, key] = typeof request === 'string' ? [request] : request;
      const headers = { 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) };
      const { statusCode, body } = await app.inject(payload ? { method: 'POST', url, payload, headers } : url);
      if (statusCode >= 300) throw new Error(`${request}: ${body}`);
    },
  };
}

for (const statistics of sample(2, ['of empty tables', 'of a few rows', 'none'])) {
  t.test(`reads that were planned in a new store read few rows of a full one; statistics: ${statistics}`, async (t) => {
    const store = await newStore(t);
    if (statistics === 'of empty tables') await store.database.query('analyze');
    const first = await store.runBatch(some);
    if (statistics === 'of a few rows') await store.database.query('analyze');
    // A plan is kept from the sixth call on.
    for (let i = 0; i < 6; i += 1) for (const request of Object.values(requestsAbout(first))) await store.send(request);
    for (let i = 0; i < 2; i += 1) await store.runBatch(others);
    const asked = await store.runBatch(some);
    await forgetDeadRows(store, 'ready_jobs', 'lane_id');
    await store.addJobs({ count: others });
    for (const [name, request] of Object.entries(requestsAbout(asked))) {
      t.same(await readsOver(store, most, () => store.send(request)), {}, name);
    }
  });
}

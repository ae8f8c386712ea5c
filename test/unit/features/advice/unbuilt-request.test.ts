/** A request that Sluice cannot build says nothing about the address of the API. */
import { randomBytes } from 'node:crypto';
import t from 'tap';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import { causeOf } from '../../../../src/engine/decisions/reports/cause.ts';
import type { Obstacle } from '../../../../src/engine/decisions/reports/obstacle.ts';
import { buildOutboundRequest } from '../../../../src/engine/decisions/requests/build-request.ts';
import { openLookup } from '../../../../src/engine/io/attempt/steps/lookup.ts';
import { openPack } from '../../../../src/engine/io/attempt/steps/pack.ts';
import { adviceOnUnsent } from '../../../../src/engine/model/jobs/connection-failure.ts';
import type { ClaimedJob, JobAt } from '../../../../src/engine/model/jobs/job.ts';
import { adviseOnFailing, type FailingFacts } from '../../../../src/features/advice/failing.ts';
import { claimedJob, upstream } from '../../../support/claimed-job.ts';
import { rawUpstream } from '../../../support/raw-upstream.ts';
import { setupSender } from '../../../support/setup-sender.ts';

const vault = new Vault([randomBytes(32)]);
const sources = { readSecret: () => undefined, vault, clock: { wallMs: () => 0 } };
const s3 = { type: 'aws_sigv4', access_key_id: 'any', secret_access_key: 'any', region: 'us-east-1', service: 's3' };

function errorOf(job: Partial<ClaimedJob>, headers: Record<string, string> = {}): string {
  const sealed = vault.seal(JSON.stringify(s3), { upstream: claimedJob().upstream, partitionKey: '' });
  const holder = { partitionKey: '', tenant: 'default', credentials: sealed.toString('base64') };
  const built = buildOutboundRequest(claimedJob({ ...job, holder }), upstream({ headers }), sources, '');
  if (!('kind' in built)) throw new Error('the request was built');
  return built.error;
}

function causeAndAdvice(message: string): string[] {
  const now = new Date(0);
  const about = { kind: 'upstream', name: 'api', partitions: 0, partition_keys: [], since: now.toISOString() };
  const obstacle = { ...about, until: null, is: 'failing', jobs: 1, status: null, message, is_unreached: true };
  const facts = { upstream: 'api', message, was_sent: false, repeated_status: null } as FailingFacts;
  return [causeOf(obstacle as unknown as Obstacle, now), adviseOnFailing(facts, undefined).text];
}

t.test('only a request that was built gets the hint about base_url', async (t) => {
  const errors = [
    errorOf({ body: '[1]' }, { 'content-type': 'application/x-www-form-urlencoded' }),
    errorOf({ path: '/a%2F..%2Fb' }),
    errorOf({}, { 'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER' }),
  ];
  for (const text of errors.flatMap(causeAndAdvice)) t.notMatch(text, /base_url/);
  for (const text of causeAndAdvice('connect ECONNREFUSED')) t.match(text, /base_url/);
});

t.test('the errors of lookups, packs and header names begin as the stored format says', async (t) => {
  const job = claimedJob({ method: 'POST', path: '/a', body: '{"id":"order-17"}' });
  const withLookup = upstream({ lookups: [{ method: 'POST', path: '/a', key: '/id', get: '/a/../{key}' }] });
  const leader = { ...job, pack: { entry: { items: '/items' }, otherJobs: [] } } as unknown as JobAt<'pack'>;
  const { send } = setupSender(t);
  const url = new URL(`http://127.0.0.1:${(await rawUpstream(t)).port}/`);
  const results = [
    openLookup(job as JobAt<'lookup'>, withLookup).build(withLookup, sources, ''),
    openPack(leader, upstream()).build(upstream(), sources, ''),
    await send({ url, headers: { connection: 'close' } }),
    await send({ url, headers: { 'no name': '1' } }),
  ];
  for (const result of results) {
    const error = 'error' in result ? result.error : 'no error';
    t.match(adviceOnUnsent(error), /cannot build the request/, error);
  }
});

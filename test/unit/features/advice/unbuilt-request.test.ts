/** A request that Sluice cannot build says nothing about the address of the API. */
import { randomBytes } from 'node:crypto';
import t from 'tap';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import { causeOf } from '../../../../src/engine/decisions/reports/cause.ts';
import type { Obstacle } from '../../../../src/engine/decisions/reports/obstacle.ts';
import { buildOutboundRequest } from '../../../../src/engine/decisions/requests/build-request.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { adviseOnFailing, type FailingFacts } from '../../../../src/features/advice/failing.ts';
import { claimedJob, upstream } from '../../../support/claimed-job.ts';

const vault = new Vault([randomBytes(32)]);
const s3 = { type: 'aws_sigv4', access_key_id: 'any', secret_access_key: 'any', region: 'us-east-1', service: 's3' };

function errorOf(job: Partial<ClaimedJob>, headers: Record<string, string> = {}): string {
  const sealed = vault.seal(JSON.stringify(s3), { upstream: claimedJob().upstream, partitionKey: '' });
  const holder = { partitionKey: '', tenant: 'default', credentials: sealed.toString('base64') };
  const sources = { readSecret: () => undefined, vault, clock: { wallMs: () => 0 } };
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

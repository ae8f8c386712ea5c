/**
 * Repairs the address at which a job polls for its result, after an operator has corrected the upstream's `follow`
 * rule.
 *
 * Suppose that a POST got a 202 with `{"taskUid": 7}`, so the API works on an operation. The rule's `get` had a typo,
 * `/task/{/taskUid}`, and the job polls `/task/7` in vain. The operator corrects it to `/tasks/{/taskUid}`. This file
 * reads the stored 202 again and derives `/tasks/7`, so the POST need not be repeated. If that response lacks the
 * value, the last address stays.
 */
import type { Queryable } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import { blot } from '../../decisions/credentials/redact-secrets.ts';
import { upstreamOfAccount } from '../../decisions/credentials/upstream-of-account.ts';
import { newOperation } from '../../decisions/operations/accept.ts';
import { type Caller, findAddress } from '../../decisions/operations/address.ts';
import { followOf } from '../../decisions/operations/poll.ts';
import { findFollowRule, forMethod } from '../../decisions/outcome/rules.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type JobAt, jobsOfCall, type NewOperation } from '../../model/jobs/job.ts';
import { readDefinitions } from '../definitions/stored-definitions.ts';
import { decompressBody } from './compressed-body.ts';

/** The call that the API has accepted, with its stored response (`fn.acceptance`). */
interface Acceptance extends Caller {
  readonly jobId: string;
  readonly upstream: string;
  readonly method: string;
  readonly pack: string | null;
  /** The index that the `follow` rule had then. */
  readonly rule: number | null;
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly excerpt: string | null;
  /** The compressed body; null: `excerpt` has the body. */
  readonly packed: Buffer | null;
}

/**
 * Runs before a worker polls. If the rule's `get` has changed, it derives the address again, and sets it in `job`. It
 * also stores the address for all jobs that share this poll, as the jobs of one bulk call do.
 */
export async function renewAddress(database: Queryable, job: JobAt<'poll'>, upstream: Upstream): Promise<void> {
  const { operation } = job;
  const get = followOf(operation, forMethod(upstream, job.method))?.get;
  if (get === undefined || get === operation.get || operation.hasMoved) return;
  const acceptance = await readAcceptance(database, job.jobId);
  const path = acceptance && pathOf(get, await answerOf(acceptance), acceptance, upstream);
  const renewed = { get, path: path ?? operation.path };
  const jobs = jobsOfCall(job);
  await database.query(`select ${fn}.renew_addresses($1::uuid[], $2::int[], $3::jsonb)`, [
    jobs.map(({ jobId }) => jobId),
    jobs.map(({ epoch }) => epoch),
    JSON.stringify(renewed),
  ]);
  Object.assign(job, { operation: { ...operation, ...renewed } });
}

/**
 * Some jobs never got an address to poll, because no rule gave an allowed one for their response. This applies the
 * current rules to those stored responses, and returns the operations that they find, by job.
 */
export async function findLostOperations(
  database: Queryable,
  jobIds: readonly string[],
): Promise<Map<string, NewOperation>> {
  const ids = await selectValue<string[]>(database, `${fn}.without_address($1::uuid[])`, [jobIds]);
  const found = new Map<string, NewOperation>();
  const upstreams = new Map<string, Upstream | undefined>();
  // One at a time, because each body can have megabytes.
  for (const jobId of ids) {
    const acceptance = await readAcceptance(database, jobId);
    if (acceptance === undefined) continue;
    const { upstream: name, pack } = acceptance;
    if (!upstreams.has(name)) upstreams.set(name, (await readDefinitions(database, 'upstreams', [name])).get(name));
    const upstream = upstreams.get(name);
    if (upstream === undefined) continue;
    const answer = await answerOf(acceptance);
    const { rules } = forMethod(upstream, acceptance.method);
    // If no rule matches, the rule that matched at first applies. Its conditions may name a header that was not stored.
    const rule = rules[findFollowRule(rules, answer, answer.status) ?? acceptance.rule ?? -1];
    const path = rule?.follow && pathOf(rule.follow.get, answer, acceptance, upstream);
    if (path) found.set(jobId, newOperation(path, rule, acceptance, upstream, pack));
  }
  return found;
}

/** Whether this job never got an address to poll, but its retry would find one under the current rules. */
export async function hasLostOperation(
  database: Queryable,
  jobId: string,
  { reason }: { readonly reason: string | null },
): Promise<boolean> {
  const mayLackAddress = reason === 'operation_unknown' || reason === 'cancelled';
  return mayLackAddress && (await findLostOperations(database, [jobId])).size > 0;
}

async function readAcceptance(database: Queryable, jobId: string): Promise<Acceptance | undefined> {
  const [row] = await database.query<Acceptance>(`select * from ${fn}.acceptance($1::uuid)`, [jobId]);
  return row && { ...row, account: row.account ?? undefined };
}

type StoredAnswer = Pick<Acceptance, 'status' | 'headers'> & { readonly body: Buffer };

async function answerOf({ status, headers, excerpt, packed }: Acceptance): Promise<StoredAnswer> {
  return { status, headers, body: packed === null ? Buffer.from(excerpt ?? '') : await decompressBody(packed) };
}

/** undefined: the response gives no allowed address, or a secret was redacted from it. */
function pathOf(get: string, answer: StoredAnswer, caller: Caller, upstream: Upstream): string | undefined {
  const address = findAddress(get, answer, caller, upstreamOfAccount(upstream, caller.account));
  return 'problem' in address || address.path.includes(blot) ? undefined : address.path;
}

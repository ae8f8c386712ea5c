/** Judges a history of packs by the API's own log. Pure. */
import type { Answer } from '../../../src/clients/library/index.ts';
import type { ArrivedRequest } from '../../support/upstream.ts';

export interface Sent {
  /** The id of the record, and the idempotency key of the job. */
  readonly id: string;
  /** undefined: the record is invalid. */
  readonly value: number | undefined;
  /** The token of its account. */
  readonly token: string;
  readonly orderingKey: string | undefined;
  readonly isRepeatable: boolean;
  /** For each time that a person retried the job while it was held: the number of calls that the API had got until then. */
  readonly heldRetries: number[];
}

export function idsIn({ body }: ArrivedRequest): string[] {
  return body === '' ? [] : JSON.parse(body).records.map(({ id }: Sent) => id);
}

export function findFaults(
  calls: readonly ArrivedRequest[],
  jobs: ReadonlyMap<string, Sent>,
  answers: ReadonlyMap<string, Answer>,
): string[] {
  const faults: string[] = [];
  const bodies = new Map<string, string>();
  const appliedBy = new Map<string, number[]>();
  // A kill can cut off a call before its body.
  for (const call of calls.filter(({ body }) => body !== '')) {
    const { number, key, body, headers, applied = [] } = call;
    if (key !== null && (bodies.get(key) ?? body) !== body) faults.push(`the key ${key} has two bodies`);
    if (key !== null) bodies.set(key, body);
    const members = idsIn(call).map((id) => jobs.get(id)!);
    if (members.some(({ token }) => token !== headers['x-token'])) faults.push(`call ${number} mixes accounts`);
    const ordered = members.flatMap(({ orderingKey }) => orderingKey ?? []);
    if (new Set(ordered).size < ordered.length) faults.push(`call ${number} has an ordering key twice`);
    for (const { id } of applied) appliedBy.set(id, [...(appliedBy.get(id) ?? []), number]);
  }
  for (const job of jobs.values()) {
    const fault = faultOfJob(job, appliedBy.get(job.id) ?? [], answers.get(job.id));
    if (fault !== null) faults.push(`${job.id} ${fault}`);
  }
  return faults;
}

/** @param calls the numbers of the calls that applied it */
function faultOfJob(job: Sent, calls: readonly number[], answer: Answer | undefined): string | null {
  const wasAskedFor = (call: number, at: number) =>
    at === 0 || job.heldRetries.some((after) => calls[at - 1]! <= after && after < call);
  if (!job.isRepeatable && !calls.every(wasAskedFor)) return `was applied by the calls ${calls}`;
  if (answer === undefined) return 'has no answer';
  const { state, reason, body } = answer;
  if (state === 'succeeded') {
    const isOwn = body?.id === job.id && body.value === job.value && calls.includes(body.call);
    return isOwn ? null : `was applied by the calls [${calls}], and has the answer ${JSON.stringify(body)}`;
  }
  if (state === 'failed' && body?.code === 'invalid' && body.id !== job.id) return `has the error of ${body.id}`;
  return ['held', 'cancelled', 'failed'].includes(state) ? null : `is ${state} (${reason})`;
}

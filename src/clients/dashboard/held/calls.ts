/** What the page knows about a held call: the values that can name its record, and its kind. Pure. */
import { percentDecoded } from '../../../system/request/percent-decoded.ts';
import type { JobSummary } from '../../library/generated/api-types.ts';
import { type HeldJob, listKeyCells, losesDigits } from './table-row.ts';

/** By the name of the field. The ordering key is none of them, because earlier calls have it too. */
export function listReferences(job: HeldJob): Map<string, string> {
  const { label, idempotency_key, last_call, metadata } = job;
  const fields = Object.entries<unknown>({ label, idempotency_key, request_id: last_call?.request_id });
  for (const [name, value] of Object.entries(metadata ?? {})) {
    if (!losesDigits(value)) fields.push([`metadata.${name}`, value]);
  }
  fields.push(...listKeyCells(job));
  return new Map(fields.map(([name, value]) => [name, toText(value)]));
}

/** All that a person can match by: the references, and each cell that a row has sent. */
export function listValues(job: HeldJob): Map<string, string> {
  return new Map([...(job.cells ?? []), ...listReferences(job)]);
}

function toText(value: unknown): string {
  if (value == null) return '';
  return typeof value === 'string' ? value.trim() : JSON.stringify(value);
}

/** No record of the call is older. */
export function firstCallAt(job: JobSummary): string {
  return job.first_sent_at ?? job.created_at;
}

/**
 * Such as `POST /orders at shop`, with `*` for each id in the path. An export has the records of one kind.
 * null: the call may change a record, which exists whether or not the call has arrived.
 */
export function kindOfCreate(job: JobSummary): string | null {
  if (job.method !== 'POST' || job.supersede) return null;
  const isId = (part: string) =>
    [job.ordering_key, job.partition_key].includes(part) || (/[\d@]/.test(part) && !/^v\d+$/.test(part));
  const parts = splitPath(job).map((part) => (isId(part) ? '*' : part));
  // A query can name the operation, as in `?operation=update`.
  const query = (/\?.*/.exec(job.path)?.[0] ?? '').replace(/(?<==)[^&]+/g, (part) =>
    isId(percentDecoded(part)) ? '*' : part,
  );
  return parts.at(-1) === '*' ? null : `POST /${parts.join('/')}${query} at ${job.upstream}`;
}

/** The jobs with the latest call of each kind, the latest first. A job without a call has the time of the job that it replaces. */
export function latestOfEachKind(jobs: readonly JobSummary[]): JobSummary[] {
  const endOf = (job: JobSummary) => job.last_call?.ended_at ?? job.created_at;
  const latest = new Map<string, JobSummary>();
  for (const job of [...jobs].sort((a, b) => Date.parse(endOf(b)) - Date.parse(endOf(a)))) {
    const kind = job.last_call ? (kindOfCreate(job) ?? `${job.method} at ${job.upstream}`) : job.job_id;
    if (!latest.has(kind)) latest.set(kind, job);
  }
  return [...latest.values()];
}

/** The decoded segments, without the query and without `.json`. */
export function splitPath({ path }: JobSummary): string[] {
  const parts = path.replace(/(\.json)?(\?.*)?$/, '').split('/');
  return parts.filter((part) => part !== '').map(percentDecoded);
}

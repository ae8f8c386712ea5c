/** Reads and shows the cells that the rows of a table have sent. A list of jobs has no bodies. */
import { useEffect, useState } from 'preact/hooks';
import type { Job, JobSummary, ListedCall } from '../../library/generated/api-types.ts';
import { call } from '../api.ts';
import { readAll } from '../read-page.ts';
import { type HeldJob, isRow, listCells, shortName } from './table-row.ts';

export function SentCells({ job }: { readonly job: JobSummary }) {
  const [text, setText] = useState('');
  useEffect(() => {
    call<Job>('GET', `/v1/jobs/${job.job_id}`).then(
      ({ body }) => setText([...listCells(body)].map(([name, cell]) => `${shortName(name)}: ${cell}`).join(', ')),
      () => setText('The cells of this row could not be read. The page of its job has them.'),
    );
  }, [job.job_id]);
  return (
    <span class="under clipped" title={text}>
      {text}
    </span>
  );
}

/** Adds the cells to these jobs, and reads the other jobs of their batches, whose values an export can have too. */
export async function readCells(jobs: readonly JobSummary[]): Promise<{ held: HeldJob[]; others: HeldJob[] }> {
  const byId = new Map<string, HeldJob>();
  for (const [batch_id, its] of Map.groupBy(jobs, (job) => job.batch_id)) {
    const rows = its.filter(isRow);
    const [list, filter] = rows.length > 0 ? [`/v1/batches/${batch_id}/items`, {}] : ['/v1/jobs', { batch_id }];
    const listed = (await Array.fromAsync(readAll<HeldJob>(list, filter))).filter(({ job_id }) => job_id !== null);
    for (const job of listed) byId.set(job.job_id, { ...job, batch_id, ...byId.get(job.job_id) });
    // A duplicate has the job of an earlier batch. An id begins with its time, and no key begins with `~`.
    const [oldest] = listed.map(({ job_id }) => job_id.replace('-', '').slice(0, 12)).sort();
    const since = { key_prefix: '~', others_since: new Date(Number(`0x${oldest}`)).toISOString() };
    for (const { upstream, partition_key } of new Map(rows.map((row) => [row.partition_key, row])).values()) {
      const query = { ...since, upstream, partition_key: partition_key ?? undefined };
      const paths = new Set<string | null>(rows.map(({ path }) => path));
      for await (const { body_json, ...call } of readAll<ListedCall & HeldJob>('/v1/calls', query)) {
        // A later table can repeat a held row as a duplicate, so its calls to the same path count too.
        const isRival = paths.has(call.path) && call.state === 'succeeded';
        const job = byId.get(call.job_id) ?? (isRival && { ...call, batch_id });
        const cells = job && listCells(JSON.parse(body_json ?? '{}'), call.path);
        if (cells) byId.set(job.job_id, { ...job, partition_key, cells });
      }
    }
  }
  return { held: jobs.map((job) => ({ ...byId.get(job.job_id), ...job })), others: [...byId.values()] };
}

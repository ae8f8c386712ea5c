/**
 * SQL that walks the jobs of a batch in the order of acceptance. The index `jobs_batch` orders jobs of a stream by id, and jobs
 * of a JSON batch by the index of their item. The ids ascend with that index (take-keys.ts).
 */

export interface BatchJobsWalk {
  /** A condition on `j.id`, after an `and`; may be empty. */
  readonly and: string;
  readonly order: 'asc' | 'desc';
  /** An SQL expression, like the batch. */
  readonly limit: string;
}

/** A query of ids. */
export function jobsOfBatch(batchId: string, { and, order, limit }: BatchJobsWalk): string {
  // Order by `item_index`. With the equivalent order by id, the planner may scan the jobs of all batches.
  const part = (items: string, by: string) => `
    (select j.id from sluice.jobs j where j.batch_id = ${batchId} and j.item_index ${items} ${and}
      order by ${by} ${order} limit ${limit})`;
  return `select x.id from (${part('= -1', 'j.id')} union all ${part('>= 0', 'j.item_index')}) x
    order by x.id ${order} limit ${limit}`;
}

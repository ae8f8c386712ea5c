/** Jobs that a test puts straight into the tables, in any state, without a batch and a key. */
import { v7 as newId } from 'uuid';
import type { Database } from '../../src/db/database.ts';
import { inTransaction } from '../../src/db/transaction.ts';
import { ensureLaneGroups } from '../../src/engine/io/definitions/lane-groups.ts';
import type { Invariant } from './invariants.ts';

/** What such rows lack. */
export const jobRowsAlone: readonly Invariant[] = ['one_state', 'job_of_a_key', 'batch_of_a_job', 'leased', 'due'];

export interface TestLane {
  readonly id: number;
  readonly groupId: number;
}

/** A lane of the tenant `default` in the group of these two; both must be defined. */
export async function createLane(
  database: Database,
  queue: string,
  upstream: string,
  partitionKey = '',
): Promise<TestLane> {
  const [groupId] = await inTransaction(database, (client) => ensureLaneGroups(client, [{ queue, upstream }]));
  if (groupId == null) throw new Error(`${queue} or ${upstream} is not defined`);
  const [row] = await database.query<{ id: number }>(
    `insert into sluice.lanes (group_id, tenant, partition_key) values ($1, 'default', $2) returning id`,
    [groupId, partitionKey],
  );
  return { id: row!.id, groupId };
}

export type LiveState = 'ready' | 'running' | 'scheduled' | 'held';

/** One job in the lane; `sent`: it has a first_sent_at. Gives its id. */
export async function createJob(
  database: Database,
  lane: TestLane,
  state: LiveState,
  { sent = false, seq = 1 }: { sent?: boolean; seq?: number } = {},
): Promise<string> {
  const id = newId();
  await database.query(
    `insert into sluice.jobs (id, tenant, batch_id, lane_id, rank, seq, queue, upstream, idempotency_key, key_source, method, path)
     select $1::uuid, 'default', $1::uuid, $2, 0, $3, g.queue, g.upstream, $1::uuid::text, 'given', 'POST', '/x'
       from sluice.lane_groups g where g.id = $4`,
    [id, lane.id, seq, lane.groupId],
  );
  const common = [id, lane.id, seq, sent ? new Date() : null];
  if (state === 'ready') {
    await database.query(
      `insert into sluice.ready_jobs (job_id, lane_id, rank, seq, cost, eligible_at, calls, attempts_used, first_sent_at)
       values ($1, $2, 0, $3, 1, clock_timestamp(), 3, 2, $4)`,
      common,
    );
  } else if (state === 'running') {
    await database.query(
      `insert into sluice.running_jobs (job_id, lane_id, rank, seq, first_sent_at, group_id, cost, eligible_at, worker_id, admitted_at, step)
       values ($1, $2, 0, $3, $4, $5, 1, clock_timestamp(), $1, clock_timestamp(), 'call')`,
      [...common, lane.groupId],
    );
  } else {
    await database.query(
      `insert into sluice.parked_jobs (job_id, lane_id, rank, seq, first_sent_at, state, reason, due_at, cost, calls)
       values ($1, $2, 0, $3, $4, $5, $6, $7, 1, 3)`,
      [
        ...common,
        state,
        state === 'held' ? 'outcome_unknown' : null,
        state === 'held' ? null : new Date(Date.now() + 3_600_000),
      ],
    );
  }
  return id;
}

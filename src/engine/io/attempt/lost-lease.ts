/**
 * Builds the outcome to store for a job whose worker has died. `worker/maintenance.ts` calls it after the lease
 * expires.
 *
 * If the lease has a note of its success, the job ends with that answer.
 * If the job was still marked as not called, it returns to its queue and spends no attempt. Otherwise, its request may
 * have left, and no response is known. The usual decisions then apply: for example, a GET is sent again, and a POST
 * without an idempotency key is held for a person. The job's `step` says which kind of request the worker had to send.
 */
import { decidePoll } from '../../decisions/operations/poll.ts';
import { decideLookup } from '../../decisions/outcome/lookups/decide-lookup.ts';
import { decideSettlement } from '../../decisions/outcome/settle.ts';
import { noResponse, returnUnstarted, type SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { SettleContext, Settlement } from '../../decisions/outcome/settlement.ts';
import { decidePack } from '../../decisions/packs/decide-pack.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { OrphanedJob } from '../claim/leases.ts';
import { notedRow } from '../settle/noted-outcomes.ts';

const lost = { kind: 'lease_expired' } as const;

/** @param jobs one job, or all jobs of one pack */
export function lostLeaseRow(jobs: readonly OrphanedJob[], upstream: Upstream, context: SettleContext): SettleRow {
  const job = jobs[0]!;
  if (job.note) return notedRow(job, job.note);
  const unstarted = { ...returnUnstarted(job), jobRows: jobs.map((each) => returnUnstarted(each)) };
  // In a pack, only the first job is marked as not called.
  if (jobs.some(({ neverCalled }) => neverCalled)) return unstarted;
  switch (job.step) {
    case 'call':
    case 'live':
      return rowOf(job, decideSettlement(job, upstream, lost, context));
    case 'pack': {
      const decided = decidePack({ ...job.inPack!, jobs }, upstream, lost, context);
      return { ...rowOf(job, decided.call), jobRows: jobs.map((each, at) => rowOf(each, decided.jobs[at]!)) };
    }
    case 'lookup':
      // A lookup searches the API for the effect of an earlier call. A poll asks whether accepted work is done.
      return questionRow(job, decideLookup(job, upstream, lost, context));
    case 'poll': {
      const jobRows = jobs.map((each) => questionRow(each, decidePoll(each, upstream, lost, context)));
      return { ...jobRows[0]!, jobRows };
    }
    case 'probe':
      return unstarted;
  }
}

function rowOf({ step, jobId, epoch, upstream }: OrphanedJob, settlement: Settlement): SettleRow {
  return { ...noResponse, ...settlement, step, jobId, epoch, upstream };
}

/**
 * For a lookup or a poll. Unlike a call, it has no outcome to say that it may have left. `sentAfterMs` says so instead.
 */
function questionRow(job: OrphanedJob, settlement: Settlement): SettleRow {
  return { ...rowOf(job, settlement), sentAfterMs: 0 };
}

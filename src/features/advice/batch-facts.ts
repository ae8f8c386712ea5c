/** All that the problems of a batch may know. batches/read-advice.ts reads it. */
import type { Condition } from '../../engine/decisions/reports/condition.ts';
import type { Obstacles } from '../../engine/io/reports/read-obstacles.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import type { FailingFacts, FailingJob } from './failing.ts';
import type { Problem } from './problem.ts';
import type { Findings } from './problem-list.ts';
import type { Words } from './say.ts';

/** A lookup or poll that the API refuses, and for which a job of the batch waits. */
export interface BatchRefusal {
  readonly jobId: string;
  readonly status: number;
  readonly error: string | null;
  /** Each unfinished job waits for such a question, behind one, or for a person. */
  readonly keepsAll: boolean;
}

/** What `fn.poll_warnings` has found. */
export interface Warnings {
  readonly refusal: BatchRefusal | null;
  /** Only failing jobs are left, of which this is one (sql/reports/only-failing.sql). */
  readonly onlyFailing: FailingJob | null;
  readonly failingJob: FailingJob | null;
  readonly riskyJob: string | null;
  readonly failedLookup: (RefusedPoll & { readonly error: string | null }) | null;
}

export interface RefusedPoll {
  readonly jobId: string;
  readonly status: number;
}

export interface AdviceFacts {
  readonly refusal?: BatchRefusal | null;
  readonly onlyFailing?: Warnings['onlyFailing'];
  /** A job that has failed five calls outside an outage. */
  readonly failingJob?: Warnings['failingJob'];
  /** The last poll of a job that waits for an operation, if the API has refused it. */
  readonly refusedPoll?: RefusedPoll | null;
  /** The same for the last lookup of a job in doubt, also if Sluice cannot read its 2xx. */
  readonly failedLookup?: Warnings['failedLookup'];
  /** For a job whose repeats may each store another record. */
  readonly doubles?: { readonly jobId: string; readonly warning: Words } | null;
  /** A job that gets only 429s while other calls succeed. */
  readonly throttledAlone?: string | null;
  /** A job that keeps failing while Sluice has no other job to test the API with. */
  readonly possiblyBadJob?: string | null;
  /** The next step for its held and unsuccessful jobs. */
  readonly jobAdvice?: Findings | null;
  readonly suspectAdvice?: Findings | null;
  readonly refusedItems: readonly Problem[];
  /** The jobs that the warnings name, by id, each with its last failed call. */
  readonly examples: ReadonlyMap<string, Example>;
  /** Of a cancelled batch: the batch in which the jobs of its duplicates go on. */
  readonly sendingBatch?: string | null;
  /** Of a cancelled batch: the unfinished jobs of its duplicates wait for a person. */
  readonly areDuplicatesStuck?: boolean;
  /** If it waits for a person: the batch of an earlier job that is in its way. */
  readonly blockingBatch?: string | null;
}

export type Example = Pick<FailingFacts, 'key' | 'upstream' | 'message'> & {
  readonly id: string;
  readonly status: number | null;
  /** Opaque, and the same for all calls that have failed alike. */
  readonly cause: string;
  /** The jobs of the batch with this cause that keep failing, or have failed as often as this one. */
  readonly jobs: number;
  /** Those among them whose repeats may each store another record. */
  readonly risky: number;
  readonly hasMore: boolean;
};

/** What the poll has read so far. */
export interface PolledBatch extends Obstacles {
  readonly batchId: string;
  readonly status: 'incomplete' | 'processing' | 'completed' | 'cancelled';
  readonly stream: 'writing' | 'resumable' | 'broken' | 'abandoned' | null;
  readonly upstreams: readonly string[];
  readonly counts: { readonly total: number };
  readonly jobs: Readonly<Record<JobState, number>>;
  readonly elsewhere: number;
  readonly condition: Condition;
  readonly waitsForPerson: boolean;
}

/** The jobs and calls of one run, and how they are related. Times are milliseconds from the start of the run. */
import { covers, type Limit } from '../scenario.ts';
import type { Answer } from './api.ts';
import type { Jobs, Place, TargetScenario } from './scenario.ts';

export interface Job extends Place {
  readonly id: string;
  readonly batchId: string;
  readonly name: string;
  readonly lane: string;
  readonly of: Jobs;
  end?: { readonly state: string; readonly atMs: number };
}

export interface Call {
  readonly job: Job;
  readonly admittedMs: number;
}

/** Its outcome is written. */
export interface EndedCall extends Call, Answer {
  readonly endedMs: number;
  readonly writtenMs: number;
}

export class History {
  readonly scenario: TargetScenario;
  /** In order of acceptance. */
  readonly jobs: Job[] = [];
  readonly running = new Set<Call>();
  readonly ended: EndedCall[] = [];
  /** The credentials for which a token request has failed. */
  readonly failedFetches = new Set<string>();

  constructor(scenario: TargetScenario) {
    this.scenario = scenario;
  }

  callsOf(job: Job): EndedCall[] {
    return this.ended.filter((call) => call.job === job);
  }

  /** The limits under which both jobs count in one window. */
  commonLimits({ of: one }: Job, { of: other }: Job): Limit[] {
    return Object.values(this.scenario.limits).filter(
      (limit) =>
        covers(limit, one) && covers(limit, other) && (!limit.by_partition || one.partitionKey === other.partitionKey),
    );
  }

  coolDownTogether(one: Job, other: Job): boolean {
    return one.target === other.target || this.commonLimits(one, other).some((limit) => limit.shares_cooldown);
  }

  isFifo({ of }: Job): boolean {
    return this.scenario.queues[of.queue]!.ordering === 'fifo';
  }
}

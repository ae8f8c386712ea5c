/**
 * A worker leases a job for one step. This file has the result that each step reports beside its `Settlement`. A step
 * whose request has not left has no verdict.
 *
 * - `call`, `pack` and `live` send the user's request: alone, in a bulk call, or for a caller that waits.
 * - `lookup` searches the API for the record of a call whose response was lost. Its verdict is `absent`, for example.
 * - `poll` asks whether work that the API has accepted is done.
 * - `probe` tests with a GET whether an API that was down is back.
 */
import type { Step } from '../../model/jobs/job.ts';
import type { OutcomeClass } from '../../model/jobs/outcome.ts';

export type StepResult = { [S in Step]: { readonly step: S } & ResultOf[S] }[Step];

/** The three kinds of call record an attempt, which their settlement describes. */
export interface ResultOf extends Record<'call' | 'pack' | 'live', unknown> {
  readonly lookup: LookupResult;
  readonly poll: PollResult;
  readonly probe: ProbeResult;
}

/** How the API took a question. `refused`: with a response such as a 429 or a 401. */
type Reception = 'answered' | 'refused' | 'failed';

export interface LookupResult {
  /** `applied`: the earlier call had its effect. `absent`: it had none. `failed`, `held` and `unfinished` describe its record. */
  readonly verdict?: 'applied' | 'absent' | 'failed' | 'held' | 'unfinished' | 'throttled' | 'unclear';
  readonly reception?: Reception;
  /**
   * A job is held for a person after too many lookups without a result. This lookup does not count towards that number.
   */
  readonly isUncounted?: boolean;
}

export interface PollResult {
  readonly verdict?: 'working' | 'ended' | 'throttled' | 'unclear';
  readonly reception?: Reception;
  /** Only if the work has ended: its outcome, which replaces the outcome of the call that the API accepted. */
  readonly concludes?: OutcomeClass;
}

export interface ProbeResult {
  readonly verdict?: 'failed' | 'passed' | 'throttled';
}

/** null: the step is no question about the job. */
export function questionOf(result: StepResult): LookupResult | PollResult | null {
  switch (result.step) {
    case 'lookup':
    case 'poll':
      return result;
    case 'call':
    case 'pack':
    case 'live':
    case 'probe':
      return null;
  }
}

/**
 * Whether the rules for outages and pauses treat this step as a question. They trust its response less than that of a
 * call, because an API can answer searches while its writes fail.
 */
export function countsAsQuestion(result: StepResult): boolean {
  return questionOf(result)?.reception !== undefined;
}

/** The new outcome of the accepted call, if this is the poll that has ended its operation. */
export function conclusionOf(result: StepResult): OutcomeClass | undefined {
  return result.step === 'poll' ? result.concludes : undefined;
}

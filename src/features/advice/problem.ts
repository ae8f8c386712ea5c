/** One thing that is wrong, as a value: its kind, its facts and its step. The catalogue says who must act on it. Pure. */
import { catalogue, type Kind, type KindWithStep } from './catalogue.ts';
import { type Part, say, showAdvice, type Words } from './say.ts';
import type { BatchProblem, OverviewProblem } from './schemas.ts';

/** `goes_on`: another poll will know more. `final`: the advice only reports, offers, or leads to a new batch. */
export type Outlook = 'open_step' | 'goes_on' | 'final';

type Shown = Pick<BatchProblem, 'verdict' | 'index' | 'is_sample' | 'waits_for'> &
  Pick<OverviewProblem, 'jobs' | 'job_id' | 'tenant' | 'upstream' | 'queue' | 'limit' | 'partition_key'> &
  Pick<OverviewProblem, 'since' | 'until' | 'fix'>;

export interface Facts extends Partial<Shown> {
  readonly title: string;
  /** Tells it from other problems of its kind at its upstream. It stays the same while the cause lasts. */
  readonly cause?: string | undefined;
  readonly status?: number | null;
  readonly message?: string | null;
  /** For a kind that the catalogue leaves to its step. */
  readonly needsStep?: boolean;
  /** Its step is part of the poll's own step. */
  readonly leads?: boolean;
  /** One retry of the whole batch suits it, and all other failures too. */
  readonly suitsRetryOfAll?: boolean;
  /** Its jobs that may have an ordering key or a FIFO queue. */
  readonly orderedIds?: readonly string[] | null | undefined;
  /** Ends its title, as in `40 jobs wait`. */
  readonly behind?: string;
  /** What a page offers. Default: the `fix`. */
  readonly cure?: (Omit<Cure, 'advice'> & Partial<Cure>) | null | undefined;
  readonly stepName?: OverviewProblem['step'];
}

export type Cure = NonNullable<OverviewProblem['cure']>;

export interface Problem extends Facts {
  readonly is: Kind;
  readonly id: string;
  readonly step: Words;
}

/** @param step empty: the step of the catalogue */
export function problem(is: KindWithStep, facts: Facts, ...step: readonly Part[]): Problem;
export function problem(is: Kind, facts: Facts, first: Part, ...step: readonly Part[]): Problem;
export function problem(is: Kind, facts: Facts, ...step: readonly Part[]): Problem {
  const id = [is, facts.upstream, facts.cause].filter((each) => each != null).join(':');
  return { ...facts, is, id, step: step.length > 0 ? say(...step) : say(catalogue[is].step) };
}

export function ownerMustAct({ is, needsStep = false }: Problem): boolean {
  const [, owner] = catalogue[is].poll!;
  return owner === 'by_step' ? needsStep : owner !== 'reads';
}

export function fullTitle({ title, behind }: Problem): string {
  return behind === undefined ? title : `${title}, so ${behind}`;
}

export function showToOwner(found: Problem): BatchProblem {
  const { is, id, jobs = null, job_id = null, upstream, status, message, verdict, index, is_sample, waits_for } = found;
  const known = Object.entries({ upstream, status, message, verdict, index, is_sample, waits_for });
  return {
    ...{ kind: catalogue[is].poll![0], id, needs_action: ownerMustAct(found), title: fullTitle(found), jobs, job_id },
    ...Object.fromEntries(known.filter(([, value]) => value != null)),
    ...showAdvice(found.step),
  };
}

export function operatorMustAct({ is }: Problem): boolean {
  return catalogue[is].overview![1] !== 'reads';
}

export function overviewKindOf({ is }: Problem): OverviewProblem['kind'] {
  return catalogue[is].overview![0];
}

export function showToOperator(found: Problem): OverviewProblem {
  const { title, step, stepName, since, until, fix = null, cure, jobs = null, job_id = null } = found;
  const { tenant = null, upstream = null, queue = null, limit = null, partition_key = null } = found;
  const offer = cure ?? (fix && { action: 'request' as const, label: fix.label });
  return {
    ...{ kind: overviewKindOf(found), needs_action: operatorMustAct(found), title, ...showAdvice(step) },
    ...(stepName && { step: stepName }),
    ...{ since: instant(since), until: instant(until), jobs, tenant, upstream, queue, limit, partition_key, job_id },
    fix,
    cure: offer && { advice: step.text, ...offer },
  };
}

/** As the API writes it. */
export function instant(text: string | null | undefined): string | null {
  return text == null ? null : new Date(text).toISOString();
}

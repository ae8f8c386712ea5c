/** The situations in which a change to the pace is judged. `pace-map.test.ts` compares each with its stored result. */
import { Dice } from '../dice.ts';
import {
  blocking,
  concurrencyLimit,
  fixedWindow,
  type Limiter,
  leakyBucket,
  slidingLog,
  weightedWindow,
} from '../limiters.ts';
import { runModel } from './pace-model.ts';

const limiters = ['no burst', 'bucket', 'fixed', 'sliding', 'weighted', 'blocking', 'concurrency', 'random'] as const;

export interface Situation {
  readonly limiter: (typeof limiters)[number];
  readonly periodS: 1 | 60;
  /** The stated quota, as a multiple of the real one. null: none is stated. */
  readonly stated: 1 | 1.25 | 2 | 3 | 5 | null;
  readonly status: 429 | 503;
  readonly pace: 'auto' | 'even';
  readonly takesS: 0.15 | 2;
  readonly trouble: 'none' | 'random refusals' | 'bad job';
  readonly jitterMs: 1 | 10;
}

/** Each group has its own dice, so that a further group leaves the stored situations as they are. */
export function listSituations(): Situation[] {
  return [...drawSituations([1, 1.25, 2, null], new Dice(1)), ...drawSituations([3, 5], new Dice(2))];
}

/** Each combination of the first four fields, with the other four drawn. */
function drawSituations(multiples: readonly Situation['stated'][], dice: Dice): Situation[] {
  const situations: Situation[] = [];
  for (const limiter of limiters)
    for (const periodS of [1, 60] as const)
      for (const stated of multiples)
        for (const status of [429, 503] as const) {
          const pace = stated === null ? 'auto' : dice.pick(['auto', 'even']);
          const takesS = dice.pick([0.15, 2]);
          const trouble = dice.pick(['none', 'random refusals', 'bad job']);
          situations.push({ limiter, periodS, stated, status, pace, takesS, trouble, jitterMs: dice.pick([1, 10]) });
        }
  return situations;
}

export function nameSituation({
  limiter,
  periodS,
  stated,
  status,
  pace,
  takesS,
  trouble,
  jitterMs,
}: Situation): string {
  const quota = stated === null ? 'not stated' : `stated x${stated}`;
  return `${limiter}, per ${periodS} s, ${quota}, ${status}, ${pace}, takes ${takesS} s, jitter ${jitterMs} ms, trouble: ${trouble}`;
}

/** Runs for the time of 1,200 calls. Returns the used share of the quota, and the refused share of the calls. */
export function runSituation(situation: Situation, seed: number): { used: number; refused: number; failed: number } {
  const dice = new Dice(1000 + seed);
  const quota = quotaOf(situation);
  const limit = situation.stated === null ? undefined : situation.stated * quota;
  // An API without a limiter takes all that the stated limit and the model's 32 slots allow.
  const usable = situation.limiter === 'random' ? Math.min(limit ?? Infinity, 32 / situation.takesS) : quota;
  const seconds = Math.max(20, 1200 / usable);
  const { span, failed } = runModel({
    limiter: buildApi(situation, dice),
    quota: () => quota,
    travelMs: () => dice.next() * situation.jitterMs,
    pace: situation.pace === 'even' ? 'even' : undefined,
    periodS: situation.periodS,
    limit,
    seconds,
    seed,
  });
  const { perSecond, refusedShare } = span(0, seconds);
  return { used: perSecond / usable, refused: refusedShare, failed };
}

/** Calls per second. The slots must not be what limits slow calls. */
function quotaOf({ limiter, periodS, takesS }: Situation): number {
  const perSecond = takesS === 2 ? 8 : 20;
  return periodS === 1 || limiter === 'concurrency' ? perSecond : 2;
}

function buildApi(situation: Situation, dice: Dice): Limiter {
  const { status, takesS, trouble } = situation;
  const limiter = buildLimiter(situation, dice);
  return (atS, quota, key) => {
    if (trouble === 'bad job' && key === 'k50') return { status };
    if (trouble === 'random refusals' && dice.next() < 0.02) return { status };
    const verdict = limiter(atS, quota);
    if (verdict.status === 200) return { status: 200, takesS };
    return { status, retryAfterS: status === 429 ? verdict.retryAfterS : undefined };
  };
}

function buildLimiter({ limiter, periodS, status, takesS }: Situation, dice: Dice): Limiter {
  switch (limiter) {
    case 'no burst':
      return leakyBucket(0, status);
    case 'bucket':
      return leakyBucket(10, status);
    case 'fixed':
      return fixedWindow(periodS);
    case 'sliding':
      return slidingLog(periodS);
    case 'weighted':
      return weightedWindow(periodS);
    case 'blocking':
      return blocking(fixedWindow(periodS), 5);
    case 'concurrency':
      return concurrencyLimit(takesS, status);
    case 'random':
      return () => ({ status: dice.next() < 0.12 ? status : 200 });
  }
}

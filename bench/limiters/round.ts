/**
 * Cases that run side by side in one fleet. Every server and script is ready before the first call, and no log is read before
 * the last one, so that the bench's own work delays no call.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { OwnScope } from '../../test/support/scope.ts';
import { inPercent } from '../figures.ts';
import type { Stage } from '../stage.ts';
import { prepareBottleneck } from './bottleneck.ts';
import { type Case, lengthOf, type Prepared, quotaAt, type Rival } from './cases.ts';
import { startBusyLoops, watchCores } from './cores.ts';
import type { Result } from './report.ts';
import { startFleet } from './sluice.ts';
import { firstSeconds } from './trace.ts';

export interface Round {
  readonly replicas: number;
  /** `baseline` names the run of Bottleneck with which a case is compared. */
  readonly cases: readonly (Case & { readonly baseline: string })[];
  readonly slots: number;
  readonly busy: boolean;
}

/** Keeps the first calls of the cases apart, and also their later periods. */
const staggerMs = 230;
/** For the staggered starts, and the calls that are under way at the end. */
const spareSeconds = 30;

export function secondsOf({ cases }: Round): number {
  return Math.max(...cases.map(lengthOf));
}

/** @param baselines Bottleneck's results. Those that are missing are measured beside Sluice, and added. */
export async function runRound(stage: Stage, round: Round, baselines: Map<string, Rival>): Promise<Result[]> {
  const { replicas, cases, slots } = round;
  const scope = new OwnScope();
  const close = () => scope.close((error) => console.error('while taking down:', error));
  const setups = cases.length + cases.filter(({ against }) => typeof against === 'object').length;
  const fleet = await startFleet(stage, scope, { replicas, setups, slots });
  stage.onClose(close);

  const missing = new Map(
    cases
      .filter(({ against, baseline }) => against === 'bottleneck' && !baselines.has(baseline))
      .map((each) => [each.baseline, each]),
  );
  const [own, others, scripts] = await Promise.all([
    Promise.all(cases.map((each) => fleet.prepare(each))),
    Promise.all(
      cases.map(({ against, ...setup }) =>
        typeof against === 'object' ? fleet.prepare({ ...setup, ...against.changes }) : undefined,
      ),
    ),
    Promise.all([...missing.values()].map(({ server, seconds }) => prepareBottleneck(scope, server, seconds))),
  ]);

  if (round.busy) startBusyLoops(scope, secondsOf(round) + spareSeconds);
  const busyPart = watchCores();
  await Promise.all([own, others, scripts].map(runStaggered));
  console.log(`the cores were ${inPercent(busyPart())} busy`);

  for (const [i, baseline] of [...missing.keys()].entries()) baselines.set(baseline, await scripts[i]!.collect());
  const results = cases.map(async (each, i): Promise<Result[]> => {
    const { server, name, unbounded, against } = each;
    const whole =
      typeof against === 'object'
        ? { name: against.name, trace: (await others[i]!.collect())[0]!.trace }
        : against && baselines.get(each.baseline);
    return (await own[i]!.collect()).map((ran, batch) => {
      const { accepted } = ran.trace;
      const rival = whole ? { ...whole, trace: firstSeconds(whole.trace, accepted.length) } : null;
      const quota = unbounded ? null : accepted.map((_, second) => quotaAt(each, second));
      const checks = each.judge(ran, rival?.trace);
      return { server: server.name, case: name, batch: batch + 1, replicas, ...ran, quota, rival, checks };
    });
  });
  return (await Promise.all(results).finally(close)).flat();
}

function runStaggered(sides: readonly (Prepared<unknown> | undefined)[]): Promise<unknown> {
  return Promise.all(sides.map((side, i) => clock.sleep(i * staggerMs).then(side?.run)));
}

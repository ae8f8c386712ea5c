/** What each kind of case must show, with either scheduler. */
import type { Test } from 'tap';
import type { SlowCase } from './cases.ts';
import { type Ended, figuresOf, type Scenario } from './run.ts';

const percent = (share: number) => `${(100 * share).toFixed(1)} %`;

export function judgeSlow(t: Test, slow: SlowCase, ended: readonly Ended[]): void {
  const { capacity, fromS = 0, seconds = 600 } = slow;
  const { succeeded, lostShare } = figuresOf(ended, fromS);
  const used = succeeded / (capacity * (seconds - fromS));
  t.ok(lostShare <= slow.maxLost, `${percent(lostShare)} of the calls are lost`);
  t.ok(used >= slow.leastUsed, `${percent(used)} of the capacity succeeds`);
}

/** The search begins with the first success after a timeout. */
export function judgeSearch(t: Test, slow: SlowCase, ended: readonly Ended[]): void {
  const timedOutS = ended.find(({ hasSucceeded }) => !hasSucceeded)!.atS;
  const fromS = ended.find(({ atS, tookS, hasSucceeded }) => hasSucceeded && atS - tookS > timedOutS)!.atS;
  judgeSlow(t, { ...slow, fromS }, ended);
  const longestS = Math.max(...ended.filter(({ atS, tookS }) => atS - tookS >= fromS).map(({ tookS }) => tookS));
  t.ok(longestS < 12, `from ${fromS.toFixed(1)} s on, the longest call takes ${longestS.toFixed(1)} s of 15`);
}

/** The API is slow from 120 s to 240 s. */
export function judgeRecovery(t: Test, ended: readonly Ended[], maxLost: number, fromS = 360, needsLimit = true): void {
  const { lostShare, wasLimited } = figuresOf(ended);
  const regained = figuresOf(ended, fromS, fromS + 80).succeeded / figuresOf(ended, 40, 120).succeeded;
  t.equal(wasLimited, needsLimit, `the API was ${needsLimit ? '' : 'not '}limited`);
  t.ok(lostShare <= maxLost, `${percent(lostShare)} of the calls are lost`);
  t.ok(regained >= 0.95, `${fromS - 240} s after its recovery, the API gets ${percent(regained)} of its earlier calls`);
}

export function judgeReturn(t: Test, ended: readonly Ended[], withoutRule: readonly Ended[]): void {
  const [calls, callsWithout] = [ended, withoutRule].map((each) => {
    const backS = each[each.findLastIndex(({ hasSucceeded }) => !hasSucceeded) + 1]!.atS;
    t.ok(each.at(-1)!.atS > backS + 12, 'the run is long enough');
    return figuresOf(each, backS, backS + 12).succeeded;
  });
  t.ok(calls! >= callsWithout! / 2, `the first 12 s have ${calls} calls, and ${callsWithout} without the rule`);
}

export function judgeSecondBatch(t: Test, { batches, hasKeys }: Scenario, ended: readonly Ended[]): void {
  const { atS, count } = batches![1]!;
  // Without keys, a timeout holds its job.
  const hung = ended.filter(({ isRetry, hasSucceeded }) => (hasKeys ? isRetry : !hasSucceeded));
  t.ok(hung.length >= 4, 'retries, or calls without keys, have timed out');
  t.notOk(figuresOf(ended).wasLimited, 'there was no limit');
  t.equal(figuresOf(ended, atS).succeeded, count, 'the second batch is done within one timeout');
}

export function judgeHealthy(t: Test, ended: readonly Ended[], withoutRule: readonly Ended[], fromS = 0): void {
  const kept = figuresOf(ended, fromS).succeeded / figuresOf(withoutRule, fromS).succeeded;
  t.ok(kept >= 0.9, `${percent(kept)} of the calls without the rule`);
}

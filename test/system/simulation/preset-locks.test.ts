/** A locked record delays only its own job, and fails none. The API refuses calls with responses from the presets' cases. */

import t from 'tap';
import { decideSettlement } from '../../../src/engine/decisions/outcome/settle.ts';
import { toRow } from '../../../src/engine/io/attempt/attempt-row.ts';
import type { JobAt } from '../../../src/engine/model/jobs/job.ts';
import { definitionsOf } from '../../support/api-presets.ts';
import { claimedJob } from '../../support/claimed-job.ts';
import { useClaims } from '../../support/claims.ts';
import { answerOf, type PresetCase, presetCases, upstreamOf } from '../../support/preset-cases.ts';

/** These responses mean only that another write is running. */
const shortLocks = [
  ['microsoft-graph', 'concurrent changes of a directory'],
  ['monday', 'a locked board'],
  ['monday', 'a locked board in a 200'],
  ['notion', 'two writes that collide'],
  ['salesforce', 'a locked record'],
  ['salesforce', 'a collection with only locked records'],
  ['salesforce', 'a composite call with only a locked record'],
  ['shopify', 'a locked product'],
  ['shopify', 'a locked product as an error of the request'],
] as const;

const otherConflicts = [
  ['anthropic', 'a lock timeout'],
  ['gemini', 'an interaction that a conflict has aborted'],
  ['github', 'a merge that raced with another'],
  ['meta', 'too many messages to one WhatsApp user'],
  ['microsoft-graph', 'a locked file'],
  ['microsoft-graph', 'concurrent changes of a message'],
  ['openai', 'a lock timeout'],
  ['shopify', 'another bulk operation'],
] as const;

const hourUs = 3_600_000_000;
const cases = presetCases();
const caseOf = (preset: string, when: string) => cases.find((each) => each.preset === preset && each.when === when)!;
const resultOf = (refusal: PresetCase) => ({ kind: 'answered', answer: answerOf(refusal), sentAfterMs: 0 }) as const;

t.test('if one record of twenty is locked, the others start at once, and its job follows', async (t) => {
  const store = await useClaims(t, { max: 1 });
  const finishDueJobs = async () => {
    const jobs = await store.claimAll(32);
    return jobs.length === 0 ? 0 : (await store.settle(jobs)).size;
  };
  for (const [at, [preset, when]] of [...shortLocks, ...otherConflicts].entries()) {
    const refusal = caseOf(preset, when);
    const [upstream, result] = [upstreamOf(refusal), resultOf(refusal)];
    const { headers: _, ...definition } = definitionsOf(preset).upstreams[refusal.upstream]!;
    await store.putUpstream(`api-${at}`, definition);
    await store.addJobs({ upstream: `api-${at}`, count: 20 });
    const nowUs = (await store.clockUs()) + hourUs;
    await store.setClock(nowUs);

    const job = (await store.claim(1)).jobs[0] as JobAt<'call'>;
    const settlement = decideSettlement(job, upstream, result, { random01: 0.5, nowWallMs: nowUs / 1000 });
    await store.settle([job], toRow(job, upstream, settlement, { result, response: null, endedAfterMs: 0 }));
    const atOnce = await finishDueJobs();
    await store.setClock(nowUs + hourUs);
    t.strictSame({ atOnce, later: await finishDueJobs() }, { atOnce: 19, later: 1 }, `${preset}: ${when}`);
  }
  await store.setClock(0);
});

t.test('sixty changes of one record arrive, although each locks it for two seconds', async (t) => {
  for (const [preset, when] of shortLocks)
    t.equal(countChanges(caseOf(preset, when), 60, 2_000), 60, `${preset}: ${when}`);
});

/** How many calls the API accepts if all jobs start together. Each job waits by itself, so this needs no database. */
function countChanges(refusal: PresetCase, count: number, lockMs: number): number {
  const [upstream, result] = [upstreamOf(refusal), resultOf(refusal)];
  const waiting = Array.from({ length: count }, () => ({ dueMs: 0, attemptsUsed: 0 }));
  let [changes, lockedUntilMs, random01] = [0, 0, 0];
  while (waiting.length > 0) {
    const { dueMs, attemptsUsed } = waiting.sort((a, b) => a.dueMs - b.dueMs).shift()!;
    if (dueMs >= lockedUntilMs) {
      [changes, lockedUntilMs] = [changes + 1, dueMs + lockMs];
      continue;
    }
    random01 = (random01 + 0.618) % 1;
    const { next } = decideSettlement(claimedJob({ attemptsUsed }), upstream, result, { random01, nowWallMs: dueMs });
    if (next.kind === 'scheduled') waiting.push({ dueMs: dueMs + next.delayMs, attemptsUsed: attemptsUsed + 1 });
  }
  return changes;
}

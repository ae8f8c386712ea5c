/**
 * Sixty jobs change one record, which the API locks while it handles a call. It refuses the other calls with a response from the
 * preset's cases. Claims, decisions and settles are real, and the test moves the clock of the database.
 */

import t, { type Test } from 'tap';
import { decideSettlement } from '../../../src/engine/decisions/outcome/settle.ts';
import { toRow } from '../../../src/engine/io/attempt/attempt-row.ts';
import { upstreamSchema } from '../../../src/engine/model/definitions/definitions.ts';
import type { ClaimedJob, JobAt } from '../../../src/engine/model/jobs/job.ts';
import { definitionsOf } from '../../support/api-presets.ts';
import { useClaims } from '../../support/claims.ts';
import { answerOf, type PresetCase, presetCases } from '../../support/preset-cases.ts';
import { sample } from '../../support/size.ts';

const count = 60;
const slots = 32;
const [lockMs, refusalMs] = [2_000, 100];
const longestMs = 1_200_000;

/** These responses mean only that another write is running. */
const shortLocks = [
  ['microsoft-graph', 'concurrent changes of a directory'],
  ['monday', 'a locked board'],
  ['notion', 'two writes that collide'],
  ['salesforce', 'a locked record'],
  ['salesforce', 'a collection with only locked records'],
  ['shopify', 'a locked product'],
  ['stripe', 'a lock timeout'],
  ['hubspot', 'a lock during a large sync'],
] as const;

/** These responses can also last, so they spend attempts and pause no other job. */
const otherConflicts = [
  ['anthropic', 'a lock timeout'],
  ['github', 'a merge that raced with another'],
  ['microsoft-graph', 'a locked file'],
  ['microsoft-graph', 'concurrent changes of a message'],
  ['openai', 'a lock timeout'],
  ['shopify', 'another bulk operation'],
] as const;

const cases = presetCases();
const caseOf = (preset: string, when: string) => cases.find((each) => each.preset === preset && each.when === when)!;

for (const [preset, when] of sample(2, shortLocks)) {
  t.test(`${preset}: after ${when}, every change arrives`, async (t) => {
    t.equal(await countChanges(t, caseOf(preset, when), { usesPreset: true }), count);
  });
}

for (const [preset, when] of sample(1, otherConflicts)) {
  t.test(`${preset}: after ${when}, no fewer changes arrive than without the preset`, async (t) => {
    const plain = await countChanges(t, caseOf(preset, when), { usesPreset: false });
    const changes = await countChanges(t, caseOf(preset, when), { usesPreset: true });
    t.ok(changes >= plain, `${changes} and ${plain}`);
  });
}

/** How many calls the API accepts. */
async function countChanges(t: Test, refusal: PresetCase, { usesPreset }: { usesPreset: boolean }): Promise<number> {
  const name = refusal.upstream;
  const { upstreams, rate_limits } = definitionsOf(refusal.preset);
  const { headers: _, ...ofPreset } = upstreams[name]!;
  const definition = usesPreset ? ofPreset : { base_url: ofPreset.base_url };
  const upstream = upstreamSchema.parse(definition);
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream(name, definition);
  for (const [limit, each] of Object.entries(usesPreset ? rate_limits : {})) {
    if (each.upstreams!.includes(name)) await store.putLimit(limit, { ...each, upstreams: [name] });
  }
  await store.addJobs({ upstream: name, count });

  const success = answerOf({ ...refusal, status: 200, headers: {}, body: {} });
  const startMs = Math.ceil((await store.clockUs()) / 1000);
  let calls: { job: ClaimedJob; claimedMs: number; sentMs: number; endMs: number; isAccepted: boolean }[] = [];
  let [changes, ended, lockedUntilMs, random01] = [0, 0, 0, 0];
  for (let nowMs = startMs; ended < count && nowMs < startMs + longestMs; ) {
    await store.setClock(nowMs * 1000);
    for (const { job, claimedMs, sentMs, isAccepted } of calls.filter(({ endMs }) => endMs <= nowMs)) {
      const answer = isAccepted ? success : answerOf(refusal);
      const result = { kind: 'answered', answer, sentAfterMs: sentMs - claimedMs } as const;
      random01 = (random01 + 0.618) % 1;
      const settlement = decideSettlement(job, upstream, result, { random01, nowWallMs: nowMs });
      const call = { result, response: null, endedAfterMs: nowMs - claimedMs };
      await store.settle([job], toRow(job as JobAt<'call'>, upstream, settlement, call));
      if (settlement.next.kind === 'done') ended += 1;
    }
    calls = calls.filter(({ endMs }) => endMs > nowMs);
    const claim = await store.claim(slots - calls.length);
    for (const job of claim.jobs) {
      const sentMs = Math.max(nowMs, Math.ceil(job.startsAtMs ?? 0));
      const isAccepted = sentMs >= lockedUntilMs;
      if (isAccepted) [changes, lockedUntilMs] = [changes + 1, sentMs + lockMs];
      calls.push({ job, claimedMs: nowMs, sentMs, endMs: sentMs + (isAccepted ? lockMs : refusalMs), isAccepted });
    }
    const waitMs = Math.max(1, Math.ceil(claim.nextInMs ?? 1_000));
    nowMs = Math.min(nowMs + waitMs, ...calls.map(({ endMs }) => endMs));
  }
  await store.setClock(0);
  return changes;
}

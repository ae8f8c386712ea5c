/** What happens to a record. The seed draws the stories and their details; the machine decides how they interleave. */
import { systemClock } from '../../../src/system/clock.ts';
import { longLease } from '../../support/stage.ts';
import type { Dice } from '../simulation/dice.ts';
import type { Application, Draft } from './application.ts';

type Story = (app: Application, record: string, dice: Dice) => Promise<void>;

const anHourMs = 3_600_000;
/** How long a successor has to leave too early. A shorter time would hide faults, but fail no sound run. */
const temptationMs = 250;

function drawEvent(record: string, dice: Dice): Draft {
  const fate = dice.pick(['sound', 'sound', 'refused', 'refused once', 'error in a 200', 'unavailable once', 'lost']);
  return { record, fate, supersede: dice.next() < 0.6 };
}

const burst: Story = async (app, record, dice) => {
  for (const drafts of dice.several(1, 3, () => dice.several(1, 3, () => drawEvent(record, dice)))) {
    await app.submit(drafts);
  }
};

const lateEffect =
  (fields: Partial<Draft>): Story =>
  async (app, record, dice) => {
    const slow = await app.submitOne({ record, supersede: dice.next() < 0.8, ...fields });
    await app.until(slow, dice.pick(['began', 'in progress']));
    await app.submit([{ record, supersede: true }, ...dice.several(0, 1, () => drawEvent(record, dice))]);
    app.api.finish(slow);
  };

const receiptDuringCall: Story = async (app, record, dice) => {
  const hanging = await app.submitOne({ record, fate: dice.pick(['hangs', 'lost, then hangs']), supersede: true });
  await app.until(hanging, 'a call hangs', () => app.api.isHanging(hanging));
  const steps = [() => app.putReceipt(hanging), () => app.submitOne(drawEvent(record, dice))];
  for (const step of shuffle<() => Promise<unknown>>(steps, dice)) await step();
  await systemClock.sleep(temptationMs);
  app.api.finish(hanging);
};

const receiptAfterLoss: Story = async (app, record, dice) => {
  await app.putReceipt(await app.submitOne({ record, fate: 'lost', supersede: dice.next() < 0.5 }));
};

/** The first time never comes, so the record gets further only if the reminder moves. */
const reminder: Story = async (app, record, dice) => {
  const delaysMs = [anHourMs, ...dice.several(0, 2, () => dice.pick([50, 200, anHourMs])), dice.int(0, 400)];
  for (const delayMs of delaysMs) {
    await app.submitOne({ ...drawEvent(record, dice), supersede: true, runAtMs: Date.now() + delayMs });
  }
};

/** Each record has each story, and ends with a burst, so its newest value may be a dead letter. */
export async function tellStories(app: Application, record: string, dice: Dice): Promise<void> {
  const timeout = lateEffect({ fate: 'slow', timeoutMs: 200 });
  const cut = lateEffect({ fate: 'slow and cut' });
  const stories = [burst, timeout, cut, receiptDuringCall, receiptAfterLoss, reminder];
  for (const story of [...shuffle(stories, dice), burst]) await story(app, record, dice);
}

/** Kills each replica once. Calls hang meanwhile, so one of the kills cuts them. */
export async function killReplicas(app: Application, dice: Dice): Promise<void> {
  const slow = await app.submitOne({ record: 'killed-slow', fate: 'slow', supersede: true });
  await app.until(slow, 'began');
  const hanging = await app.submitOne({ record: 'killed-receipt', fate: 'hangs' });
  // If the slow call is the probe of an outage, no other call leaves. So this cannot wait for the second call.
  await systemClock.sleep(temptationMs);
  if (app.api.isHanging(hanging)) await app.putReceipt(hanging);
  await app.submit([slow, hanging].map(({ record }) => ({ record, supersede: true })));
  for (const replica of shuffle(app.stage.replicas, dice)) {
    await app.stage.kill(replica);
    // With a long lease, a stall of the machine leaves none of the new replica's calls in doubt.
    await app.stage.add({ env: longLease });
  }
  for (const change of [slow, hanging]) app.api.finish(change);
}

/** Every call gets a 503 for a moment. */
export async function outage(app: Application, dice: Dice): Promise<void> {
  app.api.isDown = true;
  await app.until(await app.submitOne({ record: 'outage' }), 'outage');
  await systemClock.sleep(dice.int(50, 300));
  app.api.isDown = false;
}

/**
 * More than 1,000 failures, with the records taking turns. The name of a record says how it fails.
 * A few values of the mixed records succeed, so the failures before them must never be sent again.
 */
export function drawBacklog(name: string, dice: Dice): Draft[] {
  const fates = {
    refused: () => 'refused' as const,
    hidden: () => 'error in a 200' as const,
    mixed: () => (dice.next() < 0.05 ? 'sound' : dice.pick(['refused', 'error in a 200'])),
  };
  const kinds = [...Array(52).fill('refused'), ...Array(8).fill('hidden'), ...Array(8).fill('mixed')];
  const round = () =>
    kinds.map((kind: keyof typeof fates, nth) => ({ record: `${name}-${kind}${nth}`, fate: fates[kind]() }));
  return Array.from({ length: 18 }, () => shuffle(round(), dice)).flat();
}

export function shuffle<T>(list: readonly T[], dice: Dice): T[] {
  const drawn = list.map((member) => ({ member, rank: dice.next() }));
  return drawn.sort((a, b) => a.rank - b.rank).map(({ member }) => member);
}

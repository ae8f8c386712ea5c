/**
 * Random histories of ordering keys. The model is a list of jobs for each key, and knows nothing of heads, checks or locks.
 * The concurrent history is judged only by its calls. FUZZ_SEED draws other histories.
 */
import fc from 'fast-check';
import t from 'tap';
import { heldUnknown, neverLeft } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { findBroken } from '../../../support/invariants.ts';
import { backsOff, refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { seed } from '../../../support/seed.ts';

interface Job {
  readonly name: string;
  readonly supersede: boolean;
  state: string;
  hasActed?: boolean;
  isUnknown?: boolean;
  isDismissed?: boolean;
  isReplaced?: boolean;
}

/** Returns a function that picks a member of a list. */
function picker(): <T>(list: readonly T[]) => T {
  const draws = fc.sample(fc.noBias(fc.nat()), { seed, numRuns: 20_000 });
  let next = 0;
  return (list) => list[draws[next++ % draws.length]! % list.length]!;
}

const waiting = ['ready', 'held'];
const unsuccessful = ['failed', 'cancelled', 'expired', 'held'];
const blocks = (job: Job) => [...waiting, 'running'].includes(job.state) && !job.isDismissed;

t.test(`each claim and each decision agrees with the model (seed ${seed})`, async (t) => {
  const store = await useOrderedJobs(t, { fresh: true });
  const pick = picker();
  const keys: Record<string, Job[]> = { a: [], b: [] };
  const seen = new Set<string>();
  const claim = async () => {
    await store.endBackoffs();
    const due = Object.values(keys)
      .flatMap((jobs) => jobs.find(blocks) ?? [])
      .filter(({ state }) => state === 'ready');
    t.strictSame(
      await store.claim(),
      due.map(({ name }) => name),
    );
    for (const job of due) job.state = 'running';
  };

  for (let step = 0; step < 900 && t.passing(); step++) {
    const key = pick(Object.keys(keys));
    const jobs = keys[key]!;
    const name = `${key}${step}`;
    const isOvertaken = (job: Job) =>
      jobs.slice(jobs.indexOf(job) + 1).some((later) => later.hasActed || later.state === 'running');
    const withJob = (states: string[], act: (job: Job) => Promise<void>) => async () => {
      const job: Job | undefined = pick(
        jobs.filter((each) => states.includes(each.state) && !each.isReplaced).slice(-4),
      );
      if (job !== undefined) await act(job);
    };
    const submit = async () => {
      const supersede = pick([true, true, false]);
      await store.add(update(name, { supersede }));
      const last = jobs.findLast(({ state }) => state !== 'deleted');
      if (supersede && last?.supersede && waiting.includes(last.state)) {
        Object.assign(last, { state: 'cancelled', isReplaced: true });
        seen.add('superseded');
      }
      jobs.push({ name, supersede, state: 'ready' });
    };
    const settle = withJob(['running'], async (job) => {
      const [fields, change] = pick([
        [{}, { state: 'succeeded', hasActed: true, isUnknown: false }],
        [refused, { state: 'failed', isUnknown: false }],
        [backsOff, { state: 'ready', hasActed: true, isUnknown: false }],
        [heldUnknown, { state: 'held', hasActed: true, isUnknown: true }],
        [neverLeft, { state: 'ready' }],
      ] as const);
      await store.settle(job.name, fields);
      Object.assign(job, change);
    });
    const decisions = [
      withJob(waiting, async (job) => {
        t.equal(await store.act(job.name, 'cancel'), 'ok');
        job.state = 'cancelled';
      }),
      withJob(['held'], async (job) => {
        t.equal(await store.act(job.name, 'dismiss'), 'ok');
        job.isDismissed = true;
        seen.add('dismissed');
      }),
      withJob([...waiting, 'running'], async (job) => {
        await store.putReceipt(job.name);
        Object.assign(job, { state: 'succeeded', hasActed: true });
      }),
      withJob(unsuccessful, async (job) => {
        const expected = isOvertaken(job) ? 'overtaken' : 'ok';
        t.equal(await store.act(job.name, 'retry'), expected);
        if (expected === 'ok') Object.assign(job, { state: 'ready', isDismissed: false });
        seen.add(`retry ${expected}`);
      }),
      withJob(['ready', 'failed', 'cancelled', 'expired'], async (job) => {
        const expected = isOvertaken(job) ? 'rejected' : 'accepted';
        t.equal((await store.add(update(name, { replaces: job.name })))[0]!.verdict, expected);
        seen.add(`replacement ${expected}`);
        if (expected === 'rejected') return;
        jobs.splice(jobs.indexOf(job) + 1, 0, { name, supersede: false, state: job.isUnknown ? 'held' : 'ready' });
        Object.assign(job, { state: job.state === 'ready' ? 'cancelled' : job.state, isReplaced: true });
      }),
      withJob(['ready'], async (job) => {
        await store.expire(job.name);
        job.state = job.isUnknown ? 'held' : 'expired';
        await claim();
      }),
      withJob(['succeeded', 'failed'], async (job) => {
        await store.retain(job.name);
        job.state = 'deleted';
        seen.add('deleted');
      }),
    ];
    await pick([submit, submit, submit, claim, claim, settle, settle, settle, ...decisions])();
    if (step % 50 === 0) t.strictSame(await findBroken(store.database.pool, ['idle_in_transaction']), []);
  }
  await claim();
  for (const { name, state } of Object.values(keys).flat())
    t.equal((await store.job(name)).state ?? 'deleted', state, name);
  t.equal(seen.size, 7, `the history has each case: ${[...seen]}`);
});

t.test(`with concurrent senders, workers and decisions, no record goes back (seed ${seed})`, async (t) => {
  const store = await useOrderedJobs(t, { max: 8 });
  const pick = picker();
  const keys = [...'abcdef'];
  const inFlight = new Set<string>();
  const applied = new Map<string, number>();
  const faults: string[] = [];
  let isSending = true;
  const work = async () => {
    const names = await store.claim(3);
    for (const name of names) {
      if (inFlight.has(name[0]!)) faults.push(`${name} runs beside another job of its key`);
      inFlight.add(name[0]!);
    }
    for (const name of names) {
      const [source, value] = name.split('-') as [string, string];
      if (Number(value) < (applied.get(source) ?? 0)) faults.push(`${name} follows ${applied.get(source)}`);
      const failure = isSending ? pick([undefined, refused, neverLeft]) : undefined;
      if (failure === undefined) applied.set(source, Number(value));
      inFlight.delete(name[0]!);
      await store.settle(name, failure);
    }
    return names.length;
  };
  const decide = async () => {
    const name = pick([...store.ids.keys()].slice(-40));
    const code = await store.act(name, pick(['retry', 'cancel'] as const));
    if (!['ok', 'conflict', 'overtaken'].includes(code)) faults.push(`${name}: ${code}`);
  };
  const send = async (sender: number) => {
    for (let value = 1; value <= 25; value++) {
      const items = keys.map((key) =>
        update(`${key}${sender}-${value}`, { supersede: pick([true, true, true, false]) }),
      );
      await store.add(...(sender % 2 === 0 ? items : items.reverse()));
    }
  };
  await store.add(update('a0-0'));
  await Promise.all([
    Promise.all([0, 1, 2].map(send)).finally(() => {
      isSending = false;
    }),
    ...[work, work, decide].map(async (step) => {
      while (isSending) await step();
    }),
  ]);
  await store.add(...keys.map((key) => update(`${key}0-99`, { supersede: true })));
  await eventually('all jobs end', async () => {
    while ((await work()) > 0);
    return (await store.count('done_jobs')) === store.ids.size;
  });
  t.strictSame(faults, []);
  for (const key of keys) t.equal(applied.get(`${key}0`), 99);
});

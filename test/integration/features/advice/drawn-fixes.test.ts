/**
 * A seed draws updates of two records, some of which the API refuses until their causes are fixed. `finish.mjs` runs
 * before the fixes, between them and after them. The API's log judges.
 */
import t, { type Test } from 'tap';
import { loadFinish } from '../../../support/advice-program.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { lost, response, type SentCall } from '../../../support/packed-jobs.ts';
import { bySize, seedsUpTo } from '../../../support/size.ts';
import { Dice } from '../../../system/simulation/dice.ts';

const refusals = { postcode: 422, customer: 404, token: 401 };

for (const seed of seedsUpTo(bySize({ small: 12, full: 200 }))) {
  const [isFifo, hasKeys] = [seed % 2 === 0, seed % 4 < 2];
  const title = `seed ${seed}: ${isFifo ? 'a FIFO lane' : 'ordering keys'}, ${hasKeys ? 'with' : 'without'} idempotency keys`;
  t.test(title, (t) => play(t, new Dice(seed), isFifo, hasKeys));
}

async function play(t: Test, dice: Dice, isFifo: boolean, hasKeys: boolean) {
  const s = await useAdvisedJobs(t, { idempotency_header: hasKeys ? 'Idempotency-Key' : null, retry: {} });
  await s.putQueue('line', { ordering: 'fifo' });
  const items = dice.several(4, 7, (nth) => ({
    name: `k${nth}`,
    record: dice.pick(['x', 'x', 'y']),
    fault: dice.pick(['postcode', 'postcode', 'customer', 'lost', 'lost after its effect', 'none', 'none']),
  }));
  const unfixed = new Set(['postcode', 'customer']);
  let callsUntilExpiry = dice.pick([1, 2, 3, Infinity]);
  const [effects, called, agreed] = [[] as string[], new Set<string>(), new Set<string | undefined>()];
  function respond({ names }: SentCall) {
    const { fault } = items.find(({ name }) => name === names)!;
    if (callsUntilExpiry-- === 0) unfixed.add('token');
    const cause = ['token', fault].find((each) => unfixed.has(each));
    if (cause) return response(refusals[cause], { error: `Bad ${cause}` });
    const isFirst = !called.has(names);
    called.add(names);
    if (isFirst && fault === 'lost') return lost;
    if (!hasKeys || !effects.includes(names)) effects.push(names);
    return isFirst && fault === 'lost after its effect' ? lost : response(200);
  }
  const placeOf = (record: string) => (isFifo ? { queue: 'line' } : { ordering_key: record });
  await s.add(...items.map(({ name, record }) => ({ idempotency_key: name, path: `/${record}`, ...placeOf(record) })));
  const { batch_id } = await s.job('k0');
  let [pauses, nowMs] = [
    0,
    (await s.database.query<{ now: Date }>('select clock_timestamp() as now'))[0]!.now.getTime(),
  ];
  const finish = loadFinish({
    async fetch(url, { method, headers, body }) {
      const reply = await s.inject(method, url.replace(/^http:\/\/[^/]+/, ''), body, headers);
      return new Response(reply.body, { status: reply.statusCode });
    },
    async pause() {
      if (++pauses > 200) throw new Error('The program does not end');
      nowMs += 120_000;
      await passTime(s, 120_000);
      while ((await s.work(respond)).length > 0);
    },
    nowMs: () => nowMs,
  });
  const user = {
    tookEffect: (key: string) => effects.includes(key),
    replacedKey: () => undefined,
    isFixed(_key: unknown, titles: string) {
      if (titles === '') throw new Error('isFixed has got no title');
      return ![...unfixed].some((cause) => titles.includes(`Bad ${cause}`));
    },
    isWanted: (key: string | undefined) => Boolean(agreed.add(key)),
  };
  await finish(batch_id, user);
  for (const cause of dice.pick([
    ['postcode', 'token', 'customer'],
    ['token', 'customer', 'postcode'],
  ])) {
    unfixed.delete(cause);
    if (cause === 'token') callsUntilExpiry = Infinity;
    await finish(batch_id, user);
  }

  const story = { items, effects };
  t.equal(new Set(effects).size, effects.length, 'nothing is doubled', story);
  const isPassed = ({ name, record }: (typeof items)[number]) => {
    const before = effects.includes(name) ? effects.slice(0, effects.indexOf(name)) : effects;
    return items.some((other) => other.name > name && other.record === record && before.includes(other.name));
  };
  const reordered = items.filter((each) => effects.includes(each.name) && isPassed(each));
  t.strictSame(
    reordered.filter(({ name }) => !isFifo || !(agreed.has(name) || agreed.has(undefined))),
    [],
    'nothing is reordered unless the user still wants it',
    story,
  );
  // An ordering key refuses the retry of an update that a later one has overtaken by itself.
  const missing = items.filter(({ name }) => !effects.includes(name));
  for (const { name } of missing) t.ok(!isFifo && (await s.job(name)).overtaken, `${name} is overtaken`, story);
  t.equal((await finish(batch_id, user)).conclusion, missing.length === 0 ? 'success' : 'failure', 'the end', story);
}

import t from 'tap';
import { endOfTurn } from '../../../src/system/clock.ts';
import { codeOf } from '../../../src/system/error-code.ts';
import { maxWaiting } from '../../../src/system/names/lookup-queue.ts';
import { maxNames, Resolver } from '../../../src/system/names/resolver.ts';
import { stalledLookups } from '../../support/stalled-lookups.ts';
import { SteppedClock } from '../../support/stepped-clock.ts';

const [first, second] = ['192.0.2.1', '192.0.2.2'];
const dead = [1, 2, 3, 4, 5].map((n) => `dead${n}.test`);

/** api.test has been resolved once. */
async function setup(threads = 2) {
  const clock = new SteppedClock();
  const dns = stalledLookups({ 'api.test': first }, threads);
  const resolver = new Resolver(clock, dns.lookup);
  /** The addresses or the code of the error, after this time. */
  async function ask(name: string, afterMs = 0): Promise<string> {
    let result = 'waits';
    void resolver
      .resolve(name)
      .then(String, codeOf)
      .then((text) => (result = text));
    await endOfTurn();
    await clock.pass(afterMs);
    return result;
  }
  async function askAll(names: readonly string[]): Promise<void> {
    for (const name of names) await ask(name);
  }
  await ask('api.test');
  return { clock, dns, resolver, ask, askAll };
}

t.test('callers at the same time share a lookup, and a later caller gets a changed record at once', async (t) => {
  const { dns, resolver, ask } = await setup();
  await Promise.all([1, 2, 3].map(() => resolver.resolve('api.test')));
  t.equal(dns.asked.length, 1 + 1);
  dns.records['api.test'] = second;
  t.equal(await ask('api.test'), second);
});

t.test('behind five new names without an answer, a known name has its address and the next free thread', async (t) => {
  const { clock, dns, ask, askAll } = await setup();
  await askAll(dead);
  t.equal(await ask('api.test', 500), first);
  dns.records['api.test'] = second;
  t.equal(await ask('api.test'), first, 'only the first callers wait');
  await clock.pass(10_000);
  await dns.endRunning();
  t.equal(await ask('api.test', 500), second, 'although three names have waited longer');
});

t.test('names whose last lookup was slow leave a thread free, and take turns', async (t) => {
  const { clock, dns, ask, askAll } = await setup();
  await askAll(dead);
  while (dns.running().length > 0) await clock.pass(10_000).then(() => dns.endRunning());
  await askAll(dead);
  Object.assign(dns.records, { 'api.test': second, 'new.test': first });
  t.same([await ask('api.test'), await ask('new.test')], [second, first]);
  for (const name of dead) {
    t.same(dns.running(), [name]);
    await dns.endRunning();
  }
});

t.test('an earlier address serves for ten minutes from the first stall, however old it is', async (t) => {
  const { clock, dns, resolver, ask } = await setup();
  await clock.pass(86_400_000);
  delete dns.records['api.test'];
  for (let minute = 0; minute < 10; minute++) {
    t.equal(await ask('api.test', 500), first);
    t.notOk(resolver.isAwaited('api.test'));
    await dns.endRunning();
    await clock.pass(59_500);
  }
  t.equal(await ask('api.test', 5_000), 'waits');
  t.ok(resolver.isAwaited('api.test'));
  await dns.endRunning(second);
  t.equal(await ask('api.test', 500), second, 'an answer begins another ten minutes');
});

t.test('a lookup that never ends does not prolong the ten minutes', async (t) => {
  const { dns, ask } = await setup();
  delete dns.records['api.test'];
  t.equal(await ask('api.test', 500), first);
  await ask('api.test', 600_000);
  t.equal(await ask('api.test', 60_000), 'EAI_AGAIN');
});

t.test('no earlier address serves after "no such name", even if that answer came late', async (t) => {
  const { dns, resolver, ask } = await setup();
  delete dns.records['api.test'];
  t.equal(await ask('api.test', 500), first);
  await dns.endRunning('ENOTFOUND');
  t.equal(await ask('api.test', 5_000), 'waits');
  t.ok(resolver.isUnresolved('api.test'));
});

t.test('a resolver that fails at once is reported', async (t) => {
  const { dns, ask } = await setup();
  dns.records['api.test'] = 'EAI_AGAIN';
  t.equal(await ask('api.test'), 'EAI_AGAIN');
});

t.test('a larger thread pool runs more lookups', async (t) => {
  const { dns, resolver, askAll } = await setup(4);
  resolver.fitThreadPool(8);
  await askAll(dead);
  t.equal(dns.running().length, 4);
});

t.test('the oldest names are forgotten, apart from those that are kept', async (t) => {
  const { dns, resolver, ask, askAll } = await setup();
  dns.records['db.test'] = second;
  resolver.keep('db.test');
  await ask('db.test');
  for (let n = 0; n < maxNames; n++) {
    dns.records[`account${n}.test`] = first;
    await resolver.resolve(`account${n}.test`);
  }
  await askAll(dead);
  t.same([await ask('api.test', 500), await ask('db.test', 500)], ['waits', second]);
});

t.test('the line of new names has a limit, and a name leaves with its last caller', async (t) => {
  const { clock, dns, resolver, ask } = await setup();
  for (let n = 0; n < 2 + maxWaiting; n++) resolver.resolve(`dead${n}.test`).catch(() => undefined);
  t.same([await ask('one-more.test'), await ask('api.test', 500)], ['EAI_AGAIN', first]);
  await clock.pass(60_000);
  await dns.endRunning();
  t.same(dns.running(), []);
});

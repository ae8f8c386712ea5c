/** When the loop asks the database and starts duties, by a stepped clock and a database that gives a set agenda. */
import t, { type Test } from 'tap';
import { type Agenda, type Duty, DutyLoop } from '../../../../../src/engine/io/duties/duty-loop.ts';
import { expectError, testLogger } from '../../../../support/log.ts';
import { SteppedClock } from '../../../../support/stepped-clock.ts';

function setup(t: Test, ...duties: Array<Partial<Duty>>) {
  const clock = new SteppedClock();
  const world = { agenda: (): Agenda | Promise<Agenda> => ({ mark: 0 }) };
  const asked: Array<{ atMs: number; commits: unknown }> = [];
  const query = async (_text: string, values: readonly unknown[] = []) => {
    asked.push({ atMs: clock.monotonicMs(), commits: values[1] });
    return [{ value: await world.agenda() }] as never[];
  };
  const loop = new DutyLoop({ database: { query }, clock, logger: testLogger() });
  const runs = duties.map((): number[] => []);
  const noted = duties.map((duty, nth): Duty => {
    return { name: 'test', run: async () => void runs[nth]!.push(clock.monotonicMs()), ...duty };
  });
  const stopping = new AbortController();
  void loop.keep(noted, stopping.signal);
  t.teardown(() => stopping.abort());
  return { loop, world, asked, runs, pass: (seconds: number) => clock.pass(seconds * 1_000, 250) };
}

const gaps = (times: readonly number[]) => times.slice(1).map((atMs, nth) => atMs - times[nth]!);

t.test('at rest, it sends one statement that commits every 4 to 5 s, and starts nothing', async (t) => {
  const { asked, runs, pass } = setup(t, { when: 'ends' }, { repeats: { everyMs: 0, atRestMs: 0, onlyIf: 'watched' } });
  await pass(120);
  const pauses = gaps(asked.map(({ atMs }) => atMs));
  t.ok(pauses.length >= 23 && pauses.every((ms) => ms >= 4_000 && ms <= 5_000), pauses.join());
  t.ok(asked.every(({ commits }) => commits));
  t.strictSame(runs, [[], []]);
});

t.test('steady work costs one statement a second', async (t) => {
  const { loop, asked, pass } = setup(t, {});
  await pass(0.25);
  for (let step = 0; step < 40; step += 1) {
    loop.noteWork();
    await pass(0.25);
  }
  t.strictSame(new Set(gaps(asked.map(({ atMs }) => atMs))), new Set([1_000]));
});

t.test('a duty starts at the time that the database has named, also beside one that never ends', async (t) => {
  const never = { when: 'ends', run: () => new Promise<void>(() => undefined) } as const;
  const { world, asked, runs, pass } = setup(t, { when: 'leases' }, never);
  world.agenda = () => ({ mark: 0, ends: 0 });
  await pass(10);
  world.agenda = () => ({ mark: 0, leases: Math.max(0, 17_500 - asked.at(-1)!.atMs) });
  await pass(8);
  t.strictSame(runs[0], [17_500]);
});

t.test('the pause of a search doubles up to its limit, and the work of any process resets it', async (t) => {
  const { world, runs, pass } = setup(t, { repeats: { everyMs: 30_000, atRestMs: 240_000 } });
  await pass(20);
  world.agenda = () => ({ mark: 1 });
  await pass(1_200);
  const pauses = gaps(runs[0]!).map((ms) => ms / 1_000);
  t.ok(pauses[0]! <= 35 && pauses[1]! <= 35, pauses.join());
  t.ok(pauses.length <= 9 && pauses.at(-1)! >= 240 && pauses.at(-1)! <= 245, pauses.join());
});

t.test('a duty that has more to do goes on at rest, after its pause', async (t) => {
  let rounds = 0;
  const run = async () => ({ pauseMs: 5_000, hasMore: ++rounds < 3 });
  const { pass } = setup(t, { repeats: { everyMs: 60_000, atRestMs: 300_000 }, run });
  await pass(4);
  t.equal(rounds, 1);
  await pass(100);
  t.equal(rounds, 3);
});

t.test('while the statement fails, only claims go on', async (t) => {
  const { world, runs, pass } = setup(t, { when: 'claim' }, { when: 'ends' });
  expectError(t, /refused/);
  world.agenda = () => {
    throw new Error('refused');
  };
  await pass(10);
  t.ok(runs[0]!.length >= 5);
  t.strictSame(runs[1], []);
});

t.test('while the statement waits for a lock, claims go on', async (t) => {
  const { world, asked, runs, pass } = setup(t, { when: 'claim' });
  await pass(1);
  world.agenda = () => new Promise(() => undefined);
  await pass(10);
  t.equal(asked.length, 2);
  t.ok(runs[0]!.length >= 5);
});

t.test('a run that fails after the stop is no warning, because the stop closes the pool under it', async (t) => {
  const clock = new SteppedClock();
  const logger = testLogger();
  const warnings = t.capture(logger, 'warn');
  const query = async () => [{ value: { mark: 0, snapshot: 0 } }] as never[];
  const stopping = new AbortController();
  const run = async () => {
    stopping.abort();
    throw new Error('the pool has ended');
  };
  const loop = new DutyLoop({ database: { query }, clock, logger });
  await Promise.all([loop.keep([{ name: 'snapshot', when: 'snapshot', run }], stopping.signal), clock.pass(500, 250)]);
  t.strictSame(warnings(), []);
});

/** Writing outcomes while the store cannot be written to: kept, and let go of only when the process must end. */
import t from 'tap';
import { DatabaseUnavailableError } from '../../../../src/db/database.ts';
import { AnswerMemory } from '../../../../src/engine/worker/answer-memory.ts';
import { Settler } from '../../../../src/engine/worker/settler.ts';
import { endOfTurn, systemClock } from '../../../../src/system/clock.ts';
import type { FaultPoints } from '../../../../src/system/fault-points.ts';
import { MemoryBudget } from '../../../../src/system/memory-budget.ts';
import { type Claims, neverLeft, settleRow, useApiClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { expectError, testLogger } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { useSteppedClaims } from '../../../support/stepped-claims.ts';
import { Gate } from '../../../support/worker.ts';

const memory = new AnswerMemory(new MemoryBudget(1_048_576, systemClock));

/** A refused row is tried again only after the test has moved this time. */
const time = { ms: 0 };
const clock = { ...systemClock, monotonicMs: () => time.ms };

function settlerOf({ database, workerId }: Claims, more: Partial<ConstructorParameters<typeof Settler>[0]>): Settler {
  const ignore = () => {};
  const usual = { database, workerId, clock, memory, logger: testLogger(), onRefused: ignore, onSettled: ignore };
  return new Settler({ ...usual, ...more });
}

t.test('a drain that is out of time ends, also where a write is under way and fails afterwards', async (t) => {
  const gate = new Gate();
  const faultPoints: FaultPoints = {
    async pass(point) {
      if (point !== 'settle.before') return;
      await gate.pass();
      throw new DatabaseUnavailableError(new Error('silent until now'));
    },
  };
  const store = await useApiClaims(t, { faultPoints });
  await store.addJobs({ count: 2 });
  const { jobs } = await store.claim(2);
  const lines: { level: number; count: number; job_ids: string[] }[] = [];
  const settler = settlerOf(store, {
    clock: systemClock,
    logger: testLogger('warn', { write: (line) => void lines.push(JSON.parse(line)) }),
    onSettled: () => t.fail('nothing can be written'),
  });
  settler.start();
  settler.add(settleRow(jobs[0]!));
  await eventually('a write is under way', () => gate.waiting === 1);
  settler.add(settleRow(jobs[1]!));
  const late = new AbortController();
  const drained = settler.drain(late.signal);
  late.abort();
  gate.open();
  await drained;
  t.equal(gate.waiting, 1, 'it is not tried again');
  t.strictSame(
    lines.map(({ level, count, job_ids }) => [level, count, job_ids.sort()]),
    [[50, 2, jobs.map((job) => settleRow(job).jobId).sort()]],
    'one error names the dropped outcomes',
  );
  t.ok(settler.hasDropped);
});

t.test(
  'a row that the store refuses for good holds up no other, is told, and is written once it is taken',
  async (t) => {
    expectError(t, /the store refuses the outcome/);
    let writes = 0;
    const faultPoints: FaultPoints = {
      pass(point) {
        if (point === 'settle.before') writes += 1;
        return undefined;
      },
    };
    const store = await useApiClaims(t, { faultPoints });
    await store.addJobs({ count: 60 });
    const { jobs } = await store.claim(60);
    const poison = jobs[17]!;
    await store.database.query(`
    create function public.refuse() returns trigger language plpgsql as $$
    begin
      if new.job_id = '${poison.jobId}' then raise exception 'not this one' using errcode = '23514'; end if;
      return new;
    end $$;
    create trigger refuse before insert on sluice.done_jobs for each row execute function public.refuse()`);
    const lines: Array<Record<string, unknown>> = [];
    let written = 0;
    const settler = settlerOf(store, {
      logger: testLogger('info', { write: (line) => lines.push(JSON.parse(line)) }),
      onSettled: (rows) => {
        written += rows.length;
      },
    });
    // The settler may hear of a write later than another connection sees it.
    const done = async () => Math.min(written, (await store.database.query('select 1 from sluice.done_jobs')).length);
    settler.start();
    for (const job of jobs.slice(0, 40)) settler.add(settleRow(job));
    await eventually('the others of its group to be written', async () => (await done()) === 39);
    const found = writes;
    t.ok(found <= 20, `${found} writes find it among 40`);
    // One after the other: each would be a chance to fall back to a group with the poison in it.
    for (const [n, job] of jobs.slice(40).entries()) {
      settler.add(settleRow(job));
      await eventually('the next one to be written', async () => (await done()) === 40 + n);
    }
    t.equal(settler.unwritten, 1);
    t.same(
      settler.rows.map(({ jobId }) => jobId),
      [poison.jobId],
      'it is still known as held',
    );
    const told = lines.filter(
      ({ msg }) => msg === 'the store refuses the outcome of a job; it is kept and tried again',
    );
    t.match(
      told[0],
      strictly({
        level: 50,
        job_id: poison.jobId,
        outcome: 'success',
        times: 1,
        again_in_ms: 100,
        err: { code: '23514' },
      }),
    );
    t.ok(writes - found <= 20 + told.length, `${writes - found} writes for 20 rows and ${told.length} tries`);
    t.same(
      lines.filter(({ msg }) => msg !== told[0]!.msg),
      [],
      'and nothing else',
    );

    await store.database.query('drop trigger refuse on sluice.done_jobs');
    time.ms += 100;
    await eventually('it to be written', async () => (await done()) === 60);
    t.equal(settler.unwritten, 0);
    await settler.drain(new AbortController().signal);
  },
);

t.test('a drain gives a refused row one more try, and ends', async (t) => {
  expectError(t, /the store refuses the outcome/);
  const store = await useApiClaims(t);
  await store.addJobs({ count: 1 });
  const { jobs } = await store.claim(1);
  await store.database.query(`alter table sluice.done_jobs add constraint none_today check (status <> 200) not valid`);
  const lines: string[] = [];
  const settler = settlerOf(store, { logger: testLogger('info', { write: (line) => lines.push(line) }) });
  settler.start();
  settler.add(settleRow(jobs[0]!));
  for (const tries of [1, 2, 3]) {
    time.ms += 1_000;
    await eventually('a refusal', () => lines.length === tries);
  }
  await settler.drain(new AbortController().signal);
  t.equal(lines.length, 5, 'a last refusal, and the error about the dropped outcome');
});

t.test('an urgent outcome ends the pause after a large write', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({ count: 12 });
  const [usual, urgent, ...first] = (await store.claim(12)).jobs;
  const writes: number[] = [];
  const settler = settlerOf(store, {
    // No pause ends by itself.
    clock: { ...systemClock, monotonicMs: () => 0, sleep: (ms, signal) => systemClock.sleep(ms && Infinity, signal) },
    onSettled: (rows) => writes.push(rows.length),
  });
  for (const job of first) settler.add(settleRow(job));
  settler.start();
  await eventually('the large write', () => writes.length === 1);
  settler.add(settleRow(usual!));
  await endOfTurn();
  settler.add(settleRow(urgent!), true);
  await eventually('the next write', () => writes.length > 1);
  await settler.drain(new AbortController().signal);
  t.same(writes, [10, 2]);
});

t.test(
  'deferred outcomes are written together: on a flush, with another outcome, in time, or by the drain',
  async (t) => {
    const store = await useApiClaims(t);
    await store.addJobs({ count: 8 });
    const rows = (await store.claimAll(32)).map((job) => settleRow(job));
    const writes: number[] = [];
    const onSettled = (written: readonly unknown[]) => writes.push(written.length);
    const settler = settlerOf(store, {
      clock: systemClock,
      onSettled,
    });
    settler.start();
    const defer = async (maxMs = 600_000) => {
      settler.defer(rows.pop()!, maxMs);
      await endOfTurn();
    };
    const triggers = [
      () => defer().then(() => settler.flush()),
      () => settler.add(rows.pop()!),
      () => defer(1),
      () => defer().then(() => settler.drain(new AbortController().signal)),
    ];
    for (const trigger of triggers) {
      await defer();
      await trigger();
      await eventually('the write', () => settler.unwritten === 0);
    }
    t.same(writes, [2, 2, 2, 2]);
  },
);

t.test('the log warns once for each standstill that calls keep missing their permits', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putLimit('quota', { limit: 20, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 2 });
  const lines: object[] = [];
  const logger = testLogger('warn', { write: (line) => void lines.push(JSON.parse(line)) });
  // Each miss has its own settler, as if replicas took turns.
  const missPermits = async (count: number) => {
    for (let nth = 0; nth < count; nth += 1) {
      await store.wait(4);
      const { jobs } = await store.claim(1);
      const settler = settlerOf(store, { logger });
      settler.add(settleRow(jobs[0]!, { ...neverLeft, missedPermit: true }));
      settler.start();
      await settler.drain(new AbortController().signal);
    }
  };

  await missPermits(8);
  t.equal(lines.length, 0, 'no warning 28 s after the first miss');
  await missPermits(4);
  t.equal(lines.length, 1, 'one warning, although the misses go on');
  const msg = /^calls keep missing their permits/;
  t.match(lines[0], strictly({ level: 40, msg, upstream: 'api', queue: 'default', missed_permits: 9 }));

  await store.settle((await store.claim(1)).jobs);
  await missPermits(9);
  t.equal(lines.length, 2, 'after a call, the next standstill gets its own warning');
});

/** The causes `failing` and `blocked`, and the start of a trouble, after real claims and settles. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { pageByTrouble } from '../../../../src/features/accounts/troubled-accounts.ts';
import { heldUnknown, unavailable } from '../../../support/claims.ts';
import { readsOver } from '../../../support/rows-read.ts';
import { useSteppedClaims } from '../../../support/stepped-claims.ts';

const next = { kind: 'scheduled', delayMs: 1000, reason: null };
const failures = {
  500: { ...unavailable, next, status: 500, ifRefused: null },
  timeout: { ...unavailable, next, outcome: 'timeout', status: null, ifRefused: null },
  404: { next, outcome: 'error', status: 404, rule: 0 },
};
const givesUp = { kind: 'done', state: 'failed', reason: 'attempts_exhausted', evidence: null };

async function setup(t: Test, { fifo = false, isTarget = true, fresh = false } = {}) {
  const store = await useSteppedClaims(t, { fresh });
  const { database } = store;
  await store.putUpstream('api', { retry: { max_attempts: 3, for_s: 86_400 } });
  await store.putQueue('events', fifo ? { ordering: 'fifo' } : {});
  await database.query(
    `insert into sluice.accounts (upstream, partition_key, base_url) values ('api', 'a', $1), ('api', 'b', null)`,
    [isTarget ? 'https://a.example.test' : null],
  );
  const startMs = (await store.clockUs()) / 1000;
  const add = (partitionKey: string, count = 1) => store.addJobs({ count, partitionKey, queue: 'events' });
  return {
    store,
    add,
    /** One call of each job in each minute. */
    call: (minutes: number, fields = {}) => store.run(minutes * 60, 60, fields),
    /** A new job succeeds, and the older ones fail again. */
    async succeed(key: string, failure: object) {
      await add(key);
      const [newest] = await database.query<{ id: string }>('select id from sluice.jobs order by seq desc limit 1');
      for (const job of await store.claimAll(32)) await store.settle([job], job.jobId === newest!.id ? {} : failure);
      await store.wait(60);
    },
    /** The feed gets 10,000 results of the account b. */
    fillFeed: () =>
      database.query(
        `insert into sluice.results (position, mark, at, job_id, tenant, upstream, queue)
         select n, n, ${fn}.at_us(${fn}.clock_us()), j.id, j.tenant, j.upstream, j.queue
           from sluice.jobs j, generate_series(1, 10000) n where j.partition_key = 'b';
         delete from sluice.new_results`,
      ),
    /** Key, cause, status, and the minute of `since`. */
    async listed(tenant = 'default') {
      const { items } = await pageByTrouble(database, 'api', { trouble: 'any', after: ['', true], limit: 9 }, tenant);
      return items.map(({ partitionKey, trouble }) => {
        const minute = Math.round((Date.parse(trouble!.since!) - startMs) / 60_000);
        return `${partitionKey} ${trouble!.cause} ${trouble!.status} ${minute}`;
      });
    },
  };
}

for (const [name, failure] of Object.entries(failures)) {
  for (const options of [{}, { fifo: true }, { isTarget: false }]) {
    t.test(
      `${name}, ${JSON.stringify(options)}: an account is failing from its last attempt to a success`,
      async (t) => {
        const { add, call, succeed, listed } = await setup(t, options);
        await add('a');
        await call(2, failure);
        t.strictSame(await listed(), []);
        await call(1, failure);
        await succeed('b', failure);
        t.strictSame(await listed(), [`a failing ${failure.status} 0`]);
        t.strictSame(await listed('other'), []);
        await (options.fifo ? call(1) : succeed('a', failure));
        await call(3, failure);
        t.strictSame(await listed(), []);
      },
    );
  }
}

t.test('the time outlasts a job that gives up, but not a success', async (t) => {
  const { add, call, listed } = await setup(t);
  await add('a');
  await call(3, failures[404]);
  await call(1, { ...failures[404], next: givesUp });
  await add('a');
  await call(3, failures[404]);
  t.strictSame(await listed(), ['a failing 404 0']);
  await call(1);
  await add('a');
  await call(3, failures[404]);
  t.strictSame(await listed(), ['a failing 404 8']);
});

t.test('the time stays when an outage begins and ends', async (t) => {
  const { add, call, listed } = await setup(t);
  const failure = { ...failures[500], outage: { failures: 2, within_s: 30, max_s: 120 } };
  await add('a');
  await call(3, failure);
  await add('a');
  await call(1, failure);
  t.strictSame(await listed(), ['a outage 500 0']);
  await call(4, failure);
  t.strictSame(await listed(), ['a failing 500 0']);
});

for (const [status, works, expected] of [
  [500, false, ['a failing 500 0']],
  [500, true, []],
  [404, false, ['a failing 404 4']],
] as const) {
  t.test(`beyond the newest results, only the target knows: ${status}, with a success: ${works}`, async (t) => {
    const { add, call, succeed, fillFeed, listed } = await setup(t);
    await add('a');
    await call(3, failures[status]);
    if (works) await succeed('a', failures[status]);
    await succeed('b', failures[status]);
    await fillFeed();
    t.strictSame(await listed(), expected);
  });
}

for (const fifo of [true, false]) {
  t.test(`a held job blocks its account only in a FIFO lane: ${fifo}`, async (t) => {
    const { add, call, listed } = await setup(t, { fifo });
    await add('a', 2);
    await call(1, heldUnknown);
    // A hold has the time of the real clock.
    t.strictSame(
      (await listed()).map((line) => line.replace(/ -?\d+$/, '')),
      fifo ? ['a blocked null'] : [],
    );
  });
}

t.test('the list reads none of 10,000 healthy accounts', async (t) => {
  const { store, add, call, listed } = await setup(t, { fresh: true });
  await store.database.query(
    `insert into sluice.accounts (upstream, partition_key) select 'api', n from generate_series(1, 10000) n`,
  );
  await add('a');
  await call(3, failures[500]);
  t.strictSame(await readsOver(store, 50, listed), {});
  t.strictSame(await listed(), ['a failing 500 0']);
});

/** An intake does not wait for its first statements. No verdict and no row shows that. */
import t from 'tap';
import { codesOf, defaults, useIntake } from '../../../../support/intake.ts';
import { strictly } from '../../../../support/patterns.ts';

t.test('each verdict follows the definitions of its own time, and a rejected item leaves its key free', async (t) => {
  const { database, putLimit, submit, count } = await useIntake(t);
  const send = async (key: string) => (await submit([{ idempotency_key: key, cost: 5 }]))[0]!;
  await putLimit('calls', { limit: 5, per: 60, upstreams: ['api'] });
  t.equal((await send('first')).verdict, 'accepted');
  await putLimit('calls', { limit: 4, per: 60, upstreams: ['api'] });
  t.equal((await send('second')).verdict, 'rejected');
  await putLimit('calls', { limit: 5, per: 60, upstreams: ['api'] });
  t.equal((await send('second')).verdict, 'accepted');
  t.same([await count('batches'), await count('idempotency_keys'), await count('jobs')], [3, 2, 2]);

  await database.query(`insert into sluice.queues select 'gone', definition from sluice.queues where name = 'default'`);
  await submit([{ idempotency_key: 'third', queue: 'gone', cost: 6 }]);
  await database.query(`delete from sluice.queues where name = 'gone'`);
  t.same(codesOf((await submit([{ idempotency_key: 'third', queue: 'gone' }]))[0]), ['unknown_queue']);
});

for (const [what, item] of [
  ['an event', {}],
  ['an event that supersedes another', { ordering_key: 'record', supersede: true }],
] as const) {
  t.test(`${what} takes two round trips`, async (t) => {
    const { database, post } = await useIntake(t, { fresh: true, max: 1 });
    const send = (key: string) =>
      post({ defaults, items: [{ idempotency_key: key, ...item }] }, { 'idempotency-key': key });
    await send('first');
    const { client, release } = await database.pool.connect();
    release();
    let trips = 0;
    const socket = client.connection.stream;
    for (const name of ['_write', '_writev']) {
      const write = socket[name];
      socket[name] = function (...args) {
        trips += 1;
        return write.apply(this, args);
      };
    }
    t.match(await send('second'), strictly({ status: 202, body: { counts: { accepted: 1 } } }));
    t.equal(trips, 2);
  });
}

t.test('if BEGIN fails, the statements that were sent behind it take no key', async (t) => {
  const { database, submit, count } = await useIntake(t, { fresh: true, max: 1 });
  await submit([{ idempotency_key: 'first' }]);
  const { client, release } = await database.pool.connect();
  release();
  const { query } = client;
  client.query = () => {
    client.query = query;
    return client.query('DO $$ BEGIN RAISE serialization_failure; END $$');
  };
  t.match(await submit([{ idempotency_key: 'second' }]), strictly([{ verdict: 'accepted' }]));
  t.equal(await count('jobs'), 2);
});

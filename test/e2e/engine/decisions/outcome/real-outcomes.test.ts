/** Responses that real APIs give, through a worker and real calls: none may cause a second effect or a false record. */
import { createServer, type IncomingMessage } from 'node:http';
import t, { type Test } from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { defaults, useIntake } from '../../../../support/intake.ts';
import { listen } from '../../../../support/listen.ts';
import { expectError } from '../../../../support/log.ts';
import { strictly } from '../../../../support/patterns.ts';
import { startWorker } from '../../../../support/worker.ts';

expectError(t, /their lanes? stop/);

/** `respond` returns a status, or null to send nothing. */
async function setup(t: Test, definition: object, respond: (request: IncomingMessage, nth: number) => number | null) {
  const keys: string[] = [];
  const server = createServer((request, response) => {
    const status = respond(request, keys.push(String(request.headers['idempotency-key'])));
    request.resume().on('end', () => status === null || response.writeHead(status).end('{}'));
  });
  const base_url = `http://127.0.0.1:${await listen(t, server)}`;
  const intake = await useIntake(t);
  await intake.putUpstream('api', { base_url, allow_private_addresses: true, retry: { base_ms: 10 }, ...definition });
  await startWorker(t, { connectionString: intake.connectionString, awake: true });
  const batch = async (id: string) =>
    (await intake.get<{ jobs: Record<string, number>; held_by: object | null }>(`/v1/batches/${id}`)).body;
  return {
    keys,
    batch,
    intake,
    submit: async (items: object[]) => (await intake.post({ defaults, items })).body.batch_id,
    async atRest(id: string) {
      await eventually('the jobs to end or be held', async () => {
        const { jobs } = await batch(id);
        return jobs.ready! + jobs.running! + jobs.scheduled! === 0;
      });
      return (await batch(id)).jobs;
    },
  };
}

const itemsOf = (prefix: string, length: number, more = {}) =>
  Array.from({ length }, (_, n) => ({ idempotency_key: `${prefix}${n}`, ...more }));

t.test('a POST to an API without keys is held after a 504, and sent once', async (t) => {
  const api = await setup(t, { idempotency_header: null }, (_, nth) => (nth < 3 ? 504 : 201));
  t.match(await api.atRest(await api.submit(itemsOf('k', 1))), strictly({ held: 1 }));
  t.equal(api.keys.length, 1);
});

t.test('a rule with "then": "hold" holds the job', async (t) => {
  const api = await setup(t, { rules: [{ status: 500, then: 'hold' }] }, () => 500);
  t.match(await api.atRest(await api.submit(itemsOf('k', 1))), strictly({ held: 1 }));
  t.equal(api.keys.length, 1);
});

t.test('a call times out and its repeats get 409 while it runs: the job succeeds', async (t) => {
  const api = await setup(t, { timeout_ms: 1000, retry: { base_ms: 10, max_attempts: 2 } }, (_, nth) => {
    if (nth === 1) return null;
    return nth < 6 ? 409 : 200;
  });
  t.match(await api.atRest(await api.submit(itemsOf('k', 1))), strictly({ succeeded: 1 }));
  t.equal(api.keys.length, 6);
});

t.test('20 keys keep a 500 while other jobs succeed: they end', async (t) => {
  const api = await setup(t, { retry: { base_ms: 10, for_s: 0 } }, ({ headers }) =>
    String(headers['idempotency-key']).startsWith('bad') ? 500 : 200,
  );
  // Bad jobs that fail after the last success look like an outage, so good jobs keep coming.
  const batchId = await api.submit(itemsOf('bad', 20));
  let round = 0;
  const haveEnded = async () => {
    await api.atRest(await api.submit(itemsOf(`good${round++}-`, 1)));
    return (await api.batch(batchId)).jobs.failed === 20;
  };
  await eventually('the bad jobs to end', haveEnded);
  t.equal(api.keys.filter((key) => key.startsWith('good')).length, round, 'each good job needs one call');
});

t.test('a stopped lane lets a later batch with another token pass, and keeps its own jobs', async (t) => {
  const api = await setup(t, {}, ({ headers }) => (headers.authorization === 'new' ? 200 : 401));
  const dead = await api.submit(itemsOf('dead', 30, { headers: { authorization: 'old' } }));
  await eventually('the stop', async () => (await api.batch(dead)).held_by !== null);
  await eventually('the calls in flight', async () => (await api.intake.count('running_jobs')) === 0);
  const refused = api.keys.length;
  const same = await api.submit(itemsOf('same', 5, { headers: { authorization: 'old' } }));
  const wrong = await api.submit(itemsOf('wrong', 5, { headers: { authorization: 'wrong' } }));
  const good = await api.submit(itemsOf('good', 30, { headers: { authorization: 'new' } }));
  t.match(await api.atRest(good), strictly({ succeeded: 30 }));
  t.same(
    api.keys.slice(refused).filter((key) => !key.startsWith('good')),
    ['wrong0'],
    'other headers try once',
  );
  t.match(await api.batch(dead), strictly({ jobs: { ready: 30 }, held_by: { status: 401 } }));
  t.match(await api.batch(same), strictly({ jobs: { ready: 5 }, held_by: { status: 401 } }));
  t.match(await api.batch(wrong), strictly({ jobs: { ready: 5 }, held_by: { status: 401 } }));
});

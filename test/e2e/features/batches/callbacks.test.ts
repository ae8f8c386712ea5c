/** The end of a batch is reported by one signed call, whoever notices it and however often. */
import { createHmac } from 'node:crypto';
import t from 'tap';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { createTestApp } from '../../../support/app.ts';
import { newWorker } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { useIntake } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { rawUpstream } from '../../../support/raw-upstream.ts';
import { startWorker } from '../../../support/worker.ts';

const key = Buffer.alloc(32, 7);
const secret = `whsec_${key.toString('base64')}`;
const logger = testLogger();
const items = [{ idempotency_key: 'a' }, { idempotency_key: 'b' }];
const defaults = { upstream: 'api', path: '/charges' };

t.test('one signed call when the batch has ended, though several replicas notice it', async (t) => {
  const intake = await useIntake(t);
  const { database } = intake;
  const requests: string[] = [];
  const upstream = await rawUpstream(t, ({ socket }, request) => {
    requests.push(request);
    // The first callback fails and is repeated.
    const status = requests.filter((each) => each.startsWith('POST /hook')).length === 1 ? '500 No' : '200 OK';
    socket.write(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\n\r\n`);
  });
  const base = { base_url: upstream.url('').href, allow_private_addresses: true, retry: { base_ms: 10 } };
  await intake.putUpstream('api', base);
  const { app } = await createTestApp(t, database, { signsCallbacks: true });
  const send = async (callback: object) => {
    const answer = await app.inject({ method: 'POST', url: '/v1/batches', payload: { callback, defaults, items } });
    return { status: answer.statusCode, body: answer.json<{ batch_id: string; code: string }>() };
  };
  t.match(await send({ upstream: 'nowhere', path: '/hook' }), strictly({ status: 400 }));
  t.match(await send({ upstream: 'api', path: 'hook' }), strictly({ status: 400 }));
  const { status, body } = await send({ upstream: 'api', path: '/hook' });
  t.equal(status, 202);
  t.equal(await storeCallbacks(database, logger), 0, 'it has not ended');

  await startWorker(t, { ...intake, awake: true, readSecret: () => secret });
  await eventually('both jobs', async () => (await intake.count('done_jobs')) >= 2);
  await Promise.all(Array.from({ length: 5 }, () => storeCallbacks(database, logger)));
  await eventually('the callback', async () => (await intake.count('done_jobs')) === 3);
  // The migration from 0.1.0 brings such a row if that release died after it had stored the job.
  await database.query(
    `insert into sluice.batch_ends (batch_id, upstream, path, events) values ($1, 'api', '/hook', '{ended}')`,
    [body.batch_id],
  );
  t.equal(await storeCallbacks(database, logger), 0, 'it is stored already');
  await eventually('its row to go', async () => {
    await storeCallbacks(database, logger);
    return (await intake.count('batch_ends')) === 0;
  });
  t.equal(await intake.count('batches'), 2, 'the callback has a batch of its own');

  const callbacks = requests.filter((each) => each.startsWith('POST /hook'));
  t.equal(callbacks.length, 2, 'the one that failed, and its repetition');
  for (const request of callbacks) {
    const [head = '', text = ''] = request.split('\r\n\r\n');
    const header = (name: string) => new RegExp(`^${name}: (.*)$`, 'im').exec(head)?.[1] ?? '';
    const [id, at] = [header('webhook-id'), header('webhook-timestamp')];
    const expected = createHmac('sha256', key).update(`${id}.${at}.${text}`).digest('base64');
    t.equal(header('webhook-signature'), `v1,${expected}`);
    t.equal(id, `sluice-callback-${body.batch_id}`);
    t.match(JSON.parse(text), strictly({ batch_id: body.batch_id, status: 'completed', jobs: { succeeded: 2 } }));
  }
});

t.test('without the secret, a batch with a callback is refused; without a callback nothing is written', async (t) => {
  const intake = await useIntake(t);
  await newWorker(intake.database);
  const refused = await intake.post<{ code: string; detail: string }>({
    defaults,
    items,
    callback: { upstream: 'api', path: '/hook' },
  });
  t.match(
    refused,
    strictly({ status: 422, body: { code: 'callback_secret_missing', detail: /SLUICE_CALLBACK_SECRET/ } }),
  );
  await intake.submit(items);
  t.equal(await intake.count('batch_ends'), 0);
});

/** What happens to an open request when its key is deleted. The tests delete it in the database, as another replica does. */
import type { IncomingMessage } from 'node:http';
import t, { type Test } from 'tap';
import { createApiKey, deleteApiKey } from '../../../../src/features/access/api-keys.ts';
import type { Clock } from '../../../../src/system/clock.ts';
import { processClock } from '../../../support/counted-clock.ts';
import { endReadyJobs } from '../../../support/end-ready-jobs.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { strictly } from '../../../support/patterns.ts';
import { linesOf, StreamClient, sendStream } from '../../../support/stream-client.ts';

async function setup(t: Test) {
  let skippedMs = 0;
  const clock: Clock = { ...processClock, monotonicMs: () => processClock.monotonicMs() + skippedMs };
  const intake = await useIntake(t, { app: { clock } });
  const newKey = async () => {
    const { id, key } = await createApiKey(intake, { name: 'importer', tenant: 'default', scopes: ['submit', 'read'] });
    return { id, headers: { authorization: `Bearer ${key}` } };
  };
  const { id, headers } = await newKey();
  const url = await intake.app.app.listen({ host: '127.0.0.1', port: 0 });
  const arrived: IncomingMessage[] = [];
  intake.app.app.server.on('request', (request) => arrived.push(request));
  const skipTime = () => {
    skippedMs += 1_000;
  };
  const stream = (its: Record<string, string> = headers, query?: string) => {
    const client = new StreamClient(url, { key: 'import-1', headers: its, query });
    t.teardown(() => client.cut());
    return client;
  };
  return { ...intake, url, arrived, headers, newKey, stream, skipTime, deleteKey: () => deleteApiKey(intake, id) };
}

t.test('a stream stores no line after the deletion, and another key continues it', async (t) => {
  const { stream, newKey, deleteKey, count } = await setup(t);
  const client = stream();
  await client.write(linesOf('a', 2));
  await eventually('the first lines are stored', async () => (await count('jobs')) === 2);
  await deleteKey();
  const { error } = await sendStream(client, linesOf('a', 3, 2));
  t.match(error, strictly({ code: 'unauthorized', detail: 'the key was revoked' }));
  t.equal(await count('jobs'), 2);

  const { verdicts, summary } = await sendStream(stream((await newKey()).headers), linesOf('a', 5));
  t.same(
    verdicts.map(({ replayed }) => replayed === true),
    [true, true, false, false, false],
  );
  t.ok(summary);
});

t.test('a silent stream ends too, so that it does not keep its batch', async (t) => {
  const { stream, deleteKey, count } = await setup(t);
  const client = stream();
  await client.write(linesOf('a', 1));
  await eventually('the line is stored', async () => (await count('jobs')) === 1);
  await deleteKey();
  t.equal((await client.answer()).error?.code, 'unauthorized');
});

t.test('a stream goes on if the key cannot be read', async (t) => {
  const { stream, database, count } = await setup(t);
  const client = stream();
  await client.write(linesOf('a', 1));
  await eventually('the line is stored', async () => (await count('jobs')) === 1);
  await database.query('alter table sluice.api_keys rename column hash to hidden');
  const { verdicts, error } = await sendStream(client, linesOf('a', 1, 1));
  await database.query('alter table sluice.api_keys rename column hidden to hash');
  t.same([verdicts.length, error], [2, undefined]);
});

t.test('a slow upload is refused', async (t) => {
  const { arrived, stream, headers, deleteKey, skipTime, count } = await setup(t);
  const client = stream({ ...headers, 'content-type': 'application/json' }, '');
  await client.write(' ');
  await eventually('the body is being read', () => arrived[0]?.readableFlowing === true);
  await deleteKey();
  skipTime();
  client.request.end(JSON.stringify({ defaults, items: [{ idempotency_key: 'a' }] }));
  const { statusCode, headers: sent } = await client.head;
  t.same([statusCode, sent['www-authenticate']], [401, 'Bearer realm="sluice", error="invalid_token"']);
  t.equal(await count('jobs'), 0);
});

t.test('responses that wait for news deliver none', async (t) => {
  const { arrived, url, headers, post, database, deleteKey, skipTime } = await setup(t);
  const { body } = await post({ defaults, items: [{ idempotency_key: 'secret' }] });
  const batch = `${url}/v1/batches/${body.batch_id}`;
  const polls = [`${batch}?wait=60`, `${url}/v1/results?wait=30`].map((each) => fetch(each, { headers }));
  await eventually('the polls have arrived', async () => arrived.length === 2);
  // These share the key's reads with the polls, so all four are admitted by then.
  const streams = await Promise.all(
    ['events', 'answers?follow=true'].map((each) => fetch(`${batch}/${each}`, { headers })),
  );
  await deleteKey();
  skipTime();
  await endReadyJobs(database, 'failed');

  for (const poll of polls) t.equal((await poll).status, 401);
  for (const { body, url } of streams) {
    let text = '';
    const read = async () => {
      for await (const piece of body!) text += Buffer.from(piece).toString();
    };
    await t.rejects(read(), `${url} breaks off`);
    t.notMatch(text, /secret/);
  }
});

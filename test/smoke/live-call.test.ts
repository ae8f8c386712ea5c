/** Live calls from a caller's socket to an API on loopback, through the whole service. */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import t from 'tap';
import { adminKey, useComposedService } from '../support/composed-service.ts';
import { eventually } from '../support/eventually.ts';
import { makePrivateCalls, privateStatuses, privateText, tablesWithPrivateText } from '../support/private-calls.ts';
import { eventStream, startRecordingApi } from '../support/recording-api.ts';

t.test('one service, and an upstream for each test', async (t) => {
  const secrets = { API_KEY: 'secret-of-the-api' };
  const { url, client, key, database, log } = await useComposedService(t, secrets);
  const definition = { gateway: true, rewrite_urls: false, headers: { authorization: 'Bearer ${API_KEY}' } };
  const call = (path: string, signal: AbortSignal | null = null) =>
    fetch(`${url}/gateway/${path}`, { headers: { 'x-api-key': key, 'sluice-wait': '240' }, signal });
  const count = async (rows: string) => (await database.query(`select from sluice.${rows}`)).length;

  t.test(
    'an event reaches the caller while the API still writes, and a caller that leaves ends the call',
    async (t) => {
      let open!: ServerResponse;
      const api = await startRecordingApi(t, (response) => {
        open = response.writeHead(200, eventStream);
        open.write('data: 1\n\n');
      });
      await client.putUpstream('events', api.url, definition);
      const reader = (await call('events/stream')).body!.pipeThrough(new TextDecoderStream()).getReader();
      const nextEvent = async () => {
        let text = '';
        while (!text.endsWith('\n\n')) text += (await reader.read()).value ?? 'the end\n\n';
        return text;
      };
      t.equal(await nextEvent(), 'data: 1\n\n');
      open.write('data: 2\n\n');
      t.equal(await nextEvent(), 'data: 2\n\n');
      await Promise.all([once(open, 'close'), reader.cancel()]);
      await eventually('no call runs', async () => (await count('running_jobs')) === 0);
      t.equal(api.seen.length, 1);
    },
  );

  t.test('a response that Sluice cuts is logged with the setting', async (t) => {
    const api = await startRecordingApi(t, (response) => response.write('the start'));
    await client.putUpstream('silent', api.url, { ...definition, idle_timeout_ms: 1 });
    await t.rejects((await call('silent/stream')).text());
    const cuts = log.filter((line) => line.includes('live call was cut')).map((line) => JSON.parse(line));
    t.strictSame(
      cuts.map(({ upstream, setting }) => [upstream, setting]),
      [['silent', 'idle_timeout_ms']],
    );
  });

  t.test('callers that leave while they wait cause no call and use no quota', async (t) => {
    const api = await startRecordingApi(t);
    const allow = (limit: number) => client.putRateLimit('scarce', { limit, per: 200, upstreams: ['scarce'] });
    await client.putUpstream('scarce', api.url, definition);
    await allow(1);
    await (await call('scarce/first')).text();

    const leaving = new AbortController();
    const left = Promise.allSettled([1, 2, 3].map(() => call('scarce/left', leaving.signal)));
    await eventually('three calls wait', async () => (await count('ready_jobs')) === 3);
    const patient = call('scarce/patient');
    await eventually('four calls wait', async () => (await count('ready_jobs')) === 4);
    leaving.abort();
    await left;
    await eventually('one call waits', async () => (await count('ready_jobs')) === 1);

    await allow(10);
    t.equal(await (await patient).text(), '{}');
    t.strictSame(
      api.seen.map((request) => request.url),
      ['/first', '/patient'],
    );
    t.equal((await client.call<{ used: number }>('GET', '/admin/rate-windows/scarce')).used, 2);
  });

  t.test(
    'a call whose 403 reports an exceeded rate limit is repeated, and another 403 reaches the caller',
    async (t) => {
      const bodies = ['{"message":"Rate limit exceeded"}', '{"message":"Not yours"}'];
      const api = await startRecordingApi(t, (response) => response.writeHead(403).end(bodies.shift()));
      await client.putUpstream('forbidden', api.url, definition);
      const response = await call('forbidden/a');
      t.strictSame([response.status, await response.json(), api.seen.length], [403, { message: 'Not yours' }, 2]);
    },
  );

  t.test('live calls count in the audit and the metrics, and are in no list', async (t) => {
    const api = await startRecordingApi(t);
    await client.putUpstream('counted', api.url, definition);
    await client.putRateLimit('counted', { limit: 10, per: 3600, upstreams: ['counted'] });
    for (const path of ['a', 'b', 'c']) await (await call(`counted/${path}`)).text();
    await eventually('all outcomes are written', async () => (await count('running_jobs')) === 0);
    const audit = await client.call<{ max_starts: number }>('GET', '/admin/rate-windows/counted/audit');
    t.strictSame([audit.max_starts, api.seen.length], [3, 3]);
    const metrics = await fetch(`${url}/metrics`, { headers: { authorization: `Bearer ${adminKey}` } });
    t.match(await metrics.text(), /^sluice_attempts_total\{upstream="counted",outcome="success"\} 3$/m);
    for (const list of ['/v1/batches', '/v1/jobs']) {
      t.strictSame((await client.call<{ items: unknown[] }>('GET', list)).items, [], list);
    }
  });

  t.test('no body of a live call is in the database or the log', async (t) => {
    t.strictSame(await makePrivateCalls(t, client, key), privateStatuses);
    await eventually('all outcomes are written', async () => (await count('running_jobs')) === 0);
    t.strictSame(await tablesWithPrivateText(database), []);
    t.ok(
      log.some((line) => line.includes('"upstream":"private"')),
      'the control: the calls are logged',
    );
    t.strictSame(
      log.filter((line) => line.includes(privateText)),
      [],
    );
    await client.submit('events', [
      {
        idempotency_key: 'control',
        body: { prompt: privateText },
        run_at: new Date(Date.now() + 3_600_000).toISOString(),
      },
    ]);
    t.strictSame(await tablesWithPrivateText(database), ['jobs'], 'the control: the body of a job is found');
  });
});

/** Large uploads at a process with API keys and a heap of 512 MB. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { TestClient } from '../../../support/client.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { listen } from '../../../support/listen.ts';
import { type Service, startReplicas } from '../../../support/service.ts';

const key = 'admin-key-of-the-uploads';
const bytes = 30_000_000;
const filled = (start: string, unit: string, end: string) =>
  Buffer.concat([Buffer.from(start), Buffer.alloc(bytes, unit), Buffer.from(end)]);

t.test('of twenty uploads of 30 MB at once, each passes or gets a 503, and the process lives', async (t) => {
  const { connectionString: databaseUrl } = await createTestDatabase(t);
  const env = {
    SLUICE_ADMIN_KEY: key,
    SLUICE_SHED_DELAY_MS: '0',
    NODE_OPTIONS: '--max-old-space-size=512',
  };
  const [{ url }] = (await startReplicas(t, 1, { databaseUrl, env })) as [Service];
  const api = createServer(async (incoming, response) => {
    let length = 0;
    for await (const piece of incoming) length += piece.length;
    response.setHeader('connection', 'close').end(String(length));
  });
  const client = new TestClient(url, key);
  await client.putUpstream('api', `http://127.0.0.1:${await listen(t, api)}`, {
    gateway: true,
    rewrite_urls: false,
    timeout_ms: 120_000,
  });
  const cost_from = { bytes_per_unit: 4, per_file: 1000, add: ['/max_tokens'] };
  await client.putRateLimit('tokens', { limit: 1_000_000_000, per: 60, cost_from, upstreams: ['api'] });
  const upload = async (body: Buffer, headers: object) => {
    const sent = request(`${url}/gateway/api/files`, {
      method: 'POST',
      headers: { ...headers, 'x-api-key': key },
      timeout: 0,
    });
    const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage];
    const isWhole = (await text(response)) === String(body.length);
    // As fetch and curl do, the caller stops an upload that is refused.
    sent.on('error', () => undefined).destroy();
    return isWhole ? 'passed' : `${response.statusCode} ${response.headers['sluice-error']}`;
  };

  const kinds = [
    ['a file', 'multipart/form-data; boundary=b', { connection: 'close' }, ['--b\r\n\r\n', 'é\0', '\r\n--b--']],
    ['a photo', 'application/json', { 'transfer-encoding': 'chunked' }, ['{"url":"data:image/png;base64,', 'A', '"}']],
    ['small values', 'application/json', {}, ['{"input":[', '{"a":"\\n"}, ', '0],"max_tokens":5}']],
    ['a form', 'application/x-www-form-urlencoded', {}, ['', 'a=%20&', 'b=1']],
  ] as const;
  for (const [name, type, headers, [start, unit, end]] of kinds) {
    const body = filled(start, unit, end);
    const outcomes = await Promise.all(
      Array.from({ length: 20 }, () => upload(body, { ...headers, 'content-type': type })),
    );
    const admitted = outcomes.filter((outcome) => outcome !== '503 overloaded');
    t.strictSame([...new Set(admitted)], ['passed'], `${name}: ${admitted.length} admitted`);
  }
  t.equal(await upload(Buffer.from('{}'), {}), 'passed');
});

/** A streamed submission arrives whole through real proxies. The log of the API is the judge. */
import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { sendJson } from '../../support/recording-api.ts';
import { bySize } from '../../support/size.ts';
import { linesOf, StreamClient } from '../../support/stream-client.ts';
import {
  guideCaddy,
  guideNginx,
  haproxy,
  optionalProxies,
  plainCaddy,
  plainHaproxy,
  plainNginx,
  type ReverseProxy,
  unbufferedNginx,
} from './proxies.ts';
import { pausingCurl, type Sender, senders, slowCurl, sluice } from './senders.ts';
import { apiKey, type Site, startSite } from './site.ts';

interface Size {
  readonly rows: number;
  readonly bytes: number;
}

/** Caddy and Traefik drop lines of a stream this short. */
const short: Size = { rows: 200, bytes: 2000 };
/** nginx stands still only if the stream is larger than the buffers of the sockets. */
const long: Size = bySize({ small: { rows: 80, bytes: 100_000 }, full: { rows: 5000, bytes: 4000 } });

/** In the small size, each proxy gets only the stream that it can break. */
const cases: ReadonlyArray<readonly [ReverseProxy, readonly Size[]]> = bySize({
  small: [
    [plainNginx, [long]],
    [guideCaddy, [short]],
    [haproxy, [short]],
  ],
  full: [plainNginx, guideNginx, plainCaddy, guideCaddy, haproxy, ...optionalProxies].map((each) => [
    each,
    [short, long],
  ]),
});

/** The text repeats the id, so the halves of two rows make no valid row. */
function makeRows({ rows, bytes }: Size): Array<{ id: string; text: string }> {
  const prefix = randomUUID();
  return Array.from({ length: rows }, (_, at) => `${prefix}-${at}`).map((id) => ({ id, text: id.padEnd(bytes, id) }));
}

function checkLog(t: Test, { api }: Site, rows: ReturnType<typeof makeRows>): void {
  const calls = api.seen.splice(0);
  const bodies = new Map(calls.map(({ url, body }) => [url, body]));
  const whole = rows.filter(({ id, text }) => bodies.get(`/rows/${id}`) === JSON.stringify({ text }));
  t.strictSame({ calls: calls.length, whole: whole.length }, { calls: rows.length, whole: rows.length });
}

async function checkRun(t: Test, site: Site, url: string, size: Size): Promise<void> {
  const rows = makeRows(size);
  const folder = t.testdir({ 'rows.csv': `id,text\n${rows.map(({ id, text }) => `${id},${text}\n`).join('')}` });
  const calls = ['--upstream', 'api', '--method', 'POST', '--path', '/rows/{id}', '--key-column', 'id'];
  const result = ['--add', 'answered=/path', '--out', 'result.csv'];
  await t.resolves(sluice({ url, folder }, ['run', 'rows.csv', '--strict', ...calls, ...result]));
  checkLog(t, site, rows);
  const lines = (await readFile(join(folder, 'result.csv'), 'utf8')).split('\n').slice(1);
  const answered = rows.filter(({ id }, at) => {
    const cells = lines[at]?.trimEnd().split(',') ?? [];
    return cells[0] === id && cells.includes('succeeded') && cells.includes(`/rows/${id}`);
  });
  t.equal(answered.length, rows.length, 'each row has its own answer');
}

async function checkSender(t: Test, site: Site, url: string, size: Size, send: Sender): Promise<void> {
  const rows = makeRows(size);
  const lines = rows.map(({ id, text }) =>
    JSON.stringify({ idempotency_key: id, upstream: 'api', method: 'POST', path: `/rows/${id}`, body: { text } }),
  );
  const folder = t.testdir();
  await writeFile(join(folder, 'calls.ndjson'), `${lines.join('\n')}\n`);
  await t.resolves(send({ url, folder, lines, key: randomUUID() }));
  const { value: newest } = await site.direct.listBatches().next();
  await site.direct.waitForBatch(newest.batch_id, undefined, ({ jobs }) => jobs.ready! + jobs.running! === 0);
  checkLog(t, site, rows);
}

async function checkTakingTurns(t: Test, url: string): Promise<void> {
  const prefix = randomUUID();
  const stream = new StreamClient(url, { headers: { authorization: `Bearer ${apiKey}` } });
  t.teardown(() => stream.cut());
  const verdicts = stream.lines();
  for (const index of [0, 1, 2]) {
    await stream.write(linesOf(prefix, 1, index));
    t.has((await verdicts.next()).value, { idempotency_key: `${prefix}-${index}`, verdict: 'accepted' });
  }
  stream.end();
  t.has((await verdicts.next()).value, { summary: { counts: { accepted: 3 } } });
}

t.test('streams', async (t) => {
  const site = await startSite(t, (response, { url }) => sendJson(response, 200, { path: url }));
  for (const [proxy, sizes] of cases) {
    await t.test(`through ${proxy.name}`, async (t) => {
      const url = await proxy.start(t, site.address);
      for (const size of sizes) {
        await t.test(`sluice run of ${size.rows} rows`, (t) => checkRun(t, site, url, size));
        const check = (send: Sender) => (t: Test) => checkSender(t, site, url, size, send);
        for (const [name, send] of Object.entries(senders)) await t.test(`${name}, ${size.rows} lines`, check(send));
      }
    });
  }

  await t.test("the guide's block also works if nginx does not buffer requests", async (t) => {
    await checkSender(t, site, await unbufferedNginx.start(t, site.address), long, senders['curl with a pipe']!);
  });

  await t.test('a pipe that pauses loses no line in nginx or Caddy', async (t) => {
    for (const proxy of [unbufferedNginx, plainCaddy])
      await checkSender(t, site, await proxy.start(t, site.address), short, pausingCurl);
  });

  const seconds = bySize({ small: 3, full: 60 });
  await t.test(`an upload of a file takes ${seconds} s through Caddy`, async (t) => {
    const send = slowCurl(Math.round((long.rows * long.bytes) / seconds));
    await checkSender(t, site, await plainCaddy.start(t, site.address), long, send);
  });

  await t.test('a program that waits for each verdict before it sends its next line', async (t) => {
    await t.test('works directly', (t) => checkTakingTurns(t, `http://${site.address}`));
    await t.test('works through HAProxy without option forwardfor', async (t) =>
      checkTakingTurns(t, await plainHaproxy.start(t, site.address)),
    );
  });
});

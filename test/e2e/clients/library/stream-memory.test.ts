/** A stream of lines is not kept in memory after it was sent, and a redirect of a stream is an error with its status. */

import { createServer, type RequestListener } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import t, { type Test } from 'tap';
import { SluiceClient, SluiceError } from '../../../../src/clients/library/index.ts';
import { listen } from '../../../support/listen.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc');

async function clientOf(t: Test, listener: RequestListener): Promise<SluiceClient> {
  return new SluiceClient({ baseUrl: `http://127.0.0.1:${await listen(t, createServer(listener))}` });
}

async function megabytesInUse(): Promise<number> {
  collectGarbage();
  // Buffers are freed after the collection.
  await setTimeout(100);
  collectGarbage();
  return process.memoryUsage().arrayBuffers / 2 ** 20;
}

t.test('lines that were sent are not kept', async (t) => {
  const client = await clientOf(t, (request, response) => {
    const answer = '{"index":0,"verdict":"rejected"}\n{"summary":{"counts":{"total":1}}}\n';
    request.resume().on('end', () => response.end(answer));
  });
  const before = await megabytesInUse();
  let kept = Number.NaN;
  async function* lines() {
    for (let i = 0; i < 16_384; i += 1) yield new Uint8Array(8_192);
    kept = (await megabytesInUse()) - before;
  }
  await client.submitLines(lines).end();
  t.ok(kept < 100, `${kept} of 128 MB are kept`);
});

t.test('a redirect is not followed, and its status is reported', async (t) => {
  const paths: string[] = [];
  const client = await clientOf(t, (request, response) => {
    paths.push(request.url!);
    response.writeHead(308, { location: '/elsewhere' }).end();
  });
  const error = await client
    .submitLines([{ idempotency_key: 'a' }])
    .end()
    .catch((error) => error);
  t.ok(error instanceof SluiceError);
  t.equal(error.status, 308);
  t.notOk(paths.includes('/elsewhere'));
});

/** A compressed 206 must not carry a secret to the caller. */
// cspell:ignore byteranges
import { gzipSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { secret, setupExchange } from './setup-exchange.ts';

const packed = gzipSync(`key ${secret}`);
const size = packed.length;
const redacted = `key ${'*'.repeat(secret.length)}`;
const whole = { 'content-range': `bytes 0-${size - 1}/${size}` };
const tail = { 'content-range': `bytes 1-${size - 1}/${size}` };

async function receive(t: Test, headers: object, body: Buffer, definition = {}) {
  const { start, exchange, caller } = await setupExchange(t, { definition });
  const { response, ended } = await start();
  response.writeHead(206, { 'content-encoding': 'gzip', ...headers }).end(body);
  await ended;
  const failure = await exchange.finish();
  const [head] = caller.heads;
  return { failure, seen: head && [head.status, head.headers['content-range'], caller.text] };
}

t.test('a range that covers the whole file becomes a redacted 200', async (t) => {
  t.strictSame((await receive(t, whole, packed)).seen, [200, undefined, redacted]);
});

t.test('a page of a list is redacted, and keeps its status and range', async (t) => {
  for (const range of ['items 0-9/50', '0-9/50'])
    t.strictSame((await receive(t, { 'content-range': range }, packed)).seen, [206, range, redacted]);
});

t.test('a part of the packed bytes is refused', async (t) => {
  for (const [headers, body] of [
    [tail, packed.subarray(1)],
    [{ 'content-range': `bytes 0-${size - 2}/${size}` }, packed.subarray(0, -1)],
    [{ 'content-range': `bytes 0-${size - 1}/*` }, packed],
    [{ 'content-type': 'multipart/byteranges; boundary=b' }, packed],
  ] as const) {
    const { failure, seen } = await receive(t, headers, body);
    t.equal(seen, undefined);
    t.match(failure?.error, /without Range/);
  }
});

t.test('a call without secrets gets the packed bytes', async (t) => {
  const { seen } = await receive(t, tail, packed.subarray(1), { headers: {} });
  t.strictSame(seen, [206, tail['content-range'], packed.toString('latin1', 1)]);
});

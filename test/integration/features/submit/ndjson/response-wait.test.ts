/** A stream whose response waits for its request, over real sockets and with a clock that the test moves. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import t, { type Test } from 'tap';
import type { BatchSummary } from '../../../../../src/clients/library/generated/api-types.ts';
import { endOfTurn, systemClock } from '../../../../../src/system/clock.ts';
import { MemoryBudget } from '../../../../../src/system/memory-budget.ts';
import { eventually } from '../../../../support/eventually.ts';
import { useIntake } from '../../../../support/intake.ts';
import { strictly } from '../../../../support/patterns.ts';
import { SteppedClock } from '../../../../support/stepped-clock.ts';
import { linesOf, listen, sendStream } from '../../../../support/stream-client.ts';

type Headers = Record<string, string>;

const proxied = { 'x-forwarded-for': '127.0.0.1' };
const lengthOf = (text: string) => ({ 'content-length': String(text.length) });
/** Fills a chunk, which is then stored although the clock stands still. */
const chunk = linesOf('k', 1_000);
const next = linesOf('k', 1, 1_000);
const budgetBytes = 64 * 1_048_576;

async function setup(t: Test) {
  const clock = new SteppedClock();
  const memory = new MemoryBudget(budgetBytes, systemClock);
  const intake = await useIntake(t, { app: { clock, memory } });
  const stream = await listen(t, intake);
  const batch = async (key = 'K') =>
    (await intake.get<{ items: BatchSummary[] }>(`/v1/batches?idempotency_key=${key}`)).body.items[0];
  const stored = (total: number, key = 'K') =>
    eventually(`${total} items`, async () => (await batch(key))?.counts.total === total);

  async function open(headers: Headers, key = 'K') {
    const arrived = once(intake.app.app.server, 'request');
    const client = stream({ key, headers });
    const [request, response] = (await arrived) as [IncomingMessage, ServerResponse];
    await eventually('the stream is read', () => request.listenerCount('readable') > 0);
    return {
      client,
      /** Resolves when the service has taken the bytes from its socket. */
      async send(text: string) {
        const bytes = request.socket.bytesRead + text.length;
        await client.write(text);
        await eventually('the bytes are read', () => request.socket.bytesRead >= bytes && request.readableLength === 0);
        await endOfTurn();
      },
      async hasBegunAfter(ms: number) {
        await clock.pass(ms);
        await endOfTurn();
        return response.headersSent;
      },
    };
  }
  const isFree = async () =>
    (await intake.database.query('select from sluice.batch_streams where held_until <= now()')).length === 1;
  return { intake, memory, stream, batch, stored, open, isFree };
}

t.test('the response waits while the lines are stored, and is then the same as one that does not', async (t) => {
  const { intake, stream, batch, stored, open } = await setup(t);
  await intake.submit([{ idempotency_key: 'old' }]);
  // The last lines are more than the service keeps in memory.
  const odd = '{"idempotency_key":"old","priority":1}\n{"idempotency_key":"old","body":1}\nno json\n';
  const linesFor = (prefix: string) => `${linesOf(prefix, 2_997)}${odd}`;
  const { client, send, hasBegunAfter } = await open(proxied);
  await send(linesFor('a'));
  await stored(3_000);
  t.equal(await hasBegunAfter(600_000), false);
  t.match(await batch(), strictly({ status: 'incomplete' }));
  t.equal(await intake.count('jobs'), 2_998);
  client.end();
  const waited = await client.answer();
  t.equal(waited.headers['sluice-batch-id'], (await batch())!.batch_id);

  const direct = await sendStream(stream({ key: 'L' }), linesFor('b'));
  const comparable = ({ status, headers: { date: _date, ...headers }, verdicts, summary }: typeof direct) =>
    JSON.stringify([status, headers, verdicts, summary?.counts]).replaceAll(/[\da-f-]{36}|(?<=")[ab](?=-)/g, '');
  t.equal(waited.verdicts.length, 3_000);
  t.equal(comparable(waited), comparable(direct));
});

t.test('without a length, the preference or a header of a proxy, the response begins at once', async (t) => {
  const { open } = await setup(t);
  const { client, hasBegunAfter } = await open({});
  t.equal(await hasBegunAfter(0), true);
  client.cut();
});

t.test('no pause of the client begins the response, so a proxy drops no later line', async (t) => {
  const { open, stored } = await setup(t);
  const kinds = { length: lengthOf(chunk + next), proxied, preferring: { prefer: 'respond-after-request' } };
  for (const [key, headers] of Object.entries(kinds)) {
    const { client, send, hasBegunAfter } = await open(headers, key);
    t.equal(await hasBegunAfter(4_000), false, key);
    await send(chunk);
    await stored(1_000, key);
    t.same([await hasBegunAfter(4_000), await hasBegunAfter(600_000)], [false, false], key);
    t.equal((await sendStream(client, next)).summary?.counts.total, 1_001);
  }
});

t.test('a client that expects 100 Continue gets it, and the response still waits', async (t) => {
  const { stream } = await setup(t);
  const client = stream({ headers: { ...proxied, ...lengthOf(next), expect: '100-continue' } });
  await once(client.request, 'continue');
  t.equal((await sendStream(client, next)).summary?.counts.total, 1);
});

t.test('an error ends the wait, and no later line is stored', async (t) => {
  const { intake, batch, stored, open } = await setup(t);
  const { client, send } = await open(proxied);
  await send(chunk);
  await stored(1_000);
  await intake.app.app.inject({ method: 'POST', url: `/v1/batches/${(await batch())!.batch_id}/cancel` });
  await client.write(linesOf('more', 3_000));
  const { status, verdicts, error } = await client.answer();
  t.same([status, verdicts.length, error?.code], [202, 1_000, 'conflict']);
  t.equal(await intake.count('jobs'), 1_000);
  client.cut();
});

t.test('a shutdown ends the wait, and frees the batch', async (t) => {
  const { intake, stored, open, isFree } = await setup(t);
  const { client, send } = await open(proxied);
  await send(chunk);
  await stored(1_000);
  const closed = intake.app.app.close();
  const { status, verdicts, error } = await client.answer();
  t.same([status, verdicts.length, error?.code], [202, 1_000, 'shutting_down']);
  client.cut();
  await closed;
  t.ok(await isFree());
});

t.test('a client that leaves during the wait frees its batch, and can resume it', async (t) => {
  const { intake, memory, stream, batch, open, isFree } = await setup(t);
  const { client, send } = await open(proxied);
  await send(`${linesOf('k', 2)}{"idempot`);
  client.cut();
  await eventually('the batch is free', isFree);
  t.match(await batch(), strictly({ status: 'incomplete', counts: { total: 2 } }));
  const { verdicts, summary } = await sendStream(stream({ key: 'K', headers: proxied }), linesOf('k', 3));
  t.same([verdicts.map(({ replayed }) => replayed), summary?.counts.accepted], [[true, true, undefined], 3]);
  t.equal(memory.freeBytes, budgetBytes);
  const alarming = ({ level, status }: Record<string, unknown>) => Number(level) >= 50 || Number(status) >= 400;
  t.same(intake.app.logLines().filter(alarming), []);
});

t.test('a client that stops within a line gets the head and its verdicts before it is cut off', async (t) => {
  const { batch, stored, open, isFree } = await setup(t);
  const { client, send, hasBegunAfter } = await open(proxied);
  await send(`${chunk}{"idempot`);
  await stored(1_000);
  let text = '';
  const cut = client.head.then((head) => {
    head.on('data', (piece) => {
      text += piece;
    });
    return once(head, 'error');
  });
  t.same([await hasBegunAfter(10_000), await hasBegunAfter(10_000), await hasBegunAfter(10_000)], [false, false, true]);
  t.match(await cut, strictly([{ code: 'ECONNRESET' }]));
  t.equal((await client.head).headers['sluice-batch-id'], (await batch())!.batch_id);
  t.equal(text.trimEnd().split('\n').length, 1_000, 'no error line, so that released clients resume');
  t.ok(await isFree());
});

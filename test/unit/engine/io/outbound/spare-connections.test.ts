/** Connections that are opened before their calls: who gets them, and when they are closed. */
import { Socket } from 'node:net';
import t, { type Test } from 'tap';
import { maxSilentMs, SpareConnections } from '../../../../../src/engine/io/outbound/spare-connections.ts';
import { endOfTurn, systemClock } from '../../../../../src/system/clock.ts';
import { setupDistantServer } from '../../../../support/distant-server.ts';
import { eventually } from '../../../../support/eventually.ts';
import type { Call } from '../../../../support/setup-sender.ts';

/** After one call. */
async function setup(t: Test, { keepsConnections = false } = {}) {
  const server = await setupDistantServer(t, { keepsConnections });
  const routes: SpareConnections[] = [];
  const call = async (fields: Partial<Call> = {}) =>
    (await server.send({ url: server.url, onRoute: (spares) => routes.push(spares), ...fields })).kind;
  await call();
  const spares = routes[0]!;
  if (!keepsConnections) await eventually('the connection has closed', () => spares.isWanted);
  const open = (count: number) =>
    eventually(`${count} are open`, () => server.silent() === count && server.timed() === count);
  return { server, spares, call, open };
}

t.test('calls take spare connections, also those that are still opening', async (t) => {
  const { server, spares, call, open } = await setup(t);
  spares.expect(2);
  await open(2);
  spares.expect(3);
  t.same(await Promise.all([call(), call(), call()]), ['answered', 'answered', 'answered']);
  t.equal(server.handshakes(), 1 + 3);
});

t.test('a server that keeps its connections gets no spare ones', async (t) => {
  const { server, spares } = await setup(t, { keepsConnections: true });
  spares.expect(5);
  t.same([spares.isWanted, server.handshakes()], [false, 1]);
});

t.test('a call under another address check does not get a spare connection', async (t) => {
  const { server, spares, call, open } = await setup(t);
  spares.expect(1);
  await open(1);
  t.same([await call({ allowPrivateAddresses: false }), server.requests.length], ['not_sent', 1]);
});

t.test('a surplus is closed after its silence, and the rest after a few more or with the sender', async (t) => {
  const { server, spares, call, open } = await setup(t);
  spares.expect(4);
  await open(4);
  spares.expect(1);
  for (let waits = 1; waits < 5; waits++) {
    server.endSilence(Infinity);
    await open(1);
  }
  server.endSilence(Infinity);
  await open(0);
  spares.expect(4);
  t.equal(server.handshakes(), 1 + 4, 'no more are opened before the next call');
  await call();
  await eventually('the connection has closed', () => spares.isWanted);
  spares.expect(2);
  await open(2);
  spares.expect(3);
  await server.sender.close();
  await open(0);
});

t.test('an expected call that is booked needs no second connection', async (t) => {
  const { server, spares } = await setup(t);
  spares.expect(1);
  spares.book(true);
  t.equal(server.handshakes(), 1 + 1);
});

t.test('a spare connection that fails is not the failure of the call that waits for it', async (t) => {
  const { server, spares, call } = await setup(t);
  server.failNext(1);
  spares.expect(1);
  t.same([await call(), server.handshakes()], ['answered', 1 + 2]);
});

t.test('after a spare connection has failed, no more are opened', async (t) => {
  const { server, spares } = await setup(t);
  server.failNext(2);
  spares.expect(2);
  await eventually('they have failed', () => !spares.isWanted);
  spares.expect(5);
  t.equal(server.handshakes(), 1 + 2);
});

t.test('a spare connection that the server has closed carries no call', async (t) => {
  const { server, spares, call, open } = await setup(t);
  spares.expect(2);
  await open(2);
  server.hangUp();
  await open(0);
  t.same([await call(), server.requests.length], ['answered', 2]);
});

t.test('a connection that has outlasted its permit is closed after its silence, and the next one later', async (t) => {
  const { server, call, open } = await setup(t);
  const late = { mayStillSend: () => false };
  t.equal(await call(late), 'permit_expired');
  await open(1);
  server.endSilence(Infinity);
  await open(0);
  t.equal(await call(late), 'permit_expired');
  server.endSilence(4 * maxSilentMs);
  t.same([await call(), server.handshakes()], ['answered', 1 + 2]);
});

t.test('no connection stays silent for good', async (t) => {
  const { server, call, open } = await setup(t);
  for (let round = 0; round < 2; round++) {
    t.equal(await call({ mayStillSend: () => false }), 'permit_expired');
    await open(1);
    server.endSilence(Infinity);
    await open(0);
  }
});

t.test('the very first connection is closed after its silence too', async (t) => {
  const server = await setupDistantServer(t, { keepsConnections: false });
  t.equal((await server.send({ url: server.url, mayStillSend: () => false })).kind, 'permit_expired');
  await eventually('its silence is timed', () => server.silent() === 1 && server.timed() === 1);
  server.endSilence(Infinity);
  await t.resolves(eventually('it is closed', () => server.silent() === 0));
});

t.test('a booked call gets a connection, also after a wasted one, and it waits for that call', async (t) => {
  const { server, spares, call, open } = await setup(t);
  spares.expect(1);
  await open(1);
  spares.expect(0);
  server.endSilence(Infinity);
  await open(0);
  const endWait = spares.book();
  await open(1);
  server.endSilence(Infinity);
  await open(1);
  endWait();
  t.same([await call(), server.handshakes()], ['answered', 1 + 2]);
});

t.test('a call that keeps a gap gets a connection, also if the handshake is short', async (t) => {
  let nowMs = 0;
  const clock = { ...systemClock, monotonicMs: () => nowMs };
  const sockets: Socket[] = [];
  const connect = async () => {
    nowMs += 5;
    sockets.push(Object.defineProperty(new Socket(), 'bytesWritten', { value: 0, writable: true }));
    return sockets.at(-1)!;
  };
  const spares = new SpareConnections(clock, connect, () => 0);
  t.teardown(() => spares.close());
  Object.assign(await spares.take(), { bytesWritten: 1 }).emit('close');
  spares.book()();
  t.equal(sockets.length, 1, 'another call connects within its permit');
  spares.book(true)();
  t.equal(sockets.length, 2);
});

t.test('the connection that has outlasted a permit serves the next call, and no spare one is opened', async (t) => {
  const { server, spares, call } = await setup(t);
  t.equal(await call({ mayStillSend: () => false }), 'permit_expired');
  spares.expect(1);
  t.same([await call(), server.handshakes()], ['answered', 1 + 1]);
});

t.test('a host that has had no call gets a spare connection, under its address check', async (t) => {
  const server = await setupDistantServer(t);
  const terms = { url: server.url, tls: null, proxy: true, connectTimeoutMs: 600_000 };
  const guarded = server.sender.sparesOf({ ...terms, allowPrivateAddresses: false })!;
  guarded.expect(1);
  await eventually('the address is refused', () => !guarded.isWanted);
  t.equal(server.silent(), 0);
  server.sender.sparesOf({ ...terms, allowPrivateAddresses: true })!.expect(1);
  t.same([(await server.send({ url: server.url })).kind, server.handshakes()], ['answered', 2]);
});

t.test('the waits of a spare connection leave no listeners on it', async (t) => {
  const socket = new Socket();
  const listeners: number[] = [];
  const clock = { ...systemClock, sleep: async () => void listeners.push(socket.listenerCount('close')) };
  new SpareConnections(
    clock,
    async () => socket,
    () => 0,
  ).expect(1);
  await endOfTurn();
  t.same(listeners, [1, 1, 1, 1, 1]);
});

/** The race between the addresses of a host, with sockets that open when the test says so. */
import { Socket } from 'node:net';
import t from 'tap';
import { firstSocket } from '../../../../../src/engine/io/outbound/first-socket.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { eventually } from '../../../../support/eventually.ts';
import { strictly } from '../../../../support/patterns.ts';
import { answer, rawUpstream } from '../../../../support/raw-upstream.ts';
import { answered, setupSender } from '../../../../support/setup-sender.ts';

function race(addresses: readonly string[]) {
  const started = new Map<string, { accept(socket: Socket): void; refuse(error: Error): void }>();
  const open = (address: string) => new Promise<Socket>((accept, refuse) => started.set(address, { accept, refuse }));
  return { started, first: firstSocket(addresses, { clock: systemClock, timeoutMs: 20, open }) };
}

t.test('a slow address can still win after the next one has started', async (t) => {
  const { started, first } = race(['127.0.0.1', '::1']);
  await eventually('both to start', () => started.size === 2);
  const [slow, later] = [new Socket(), new Socket()];
  started.get('127.0.0.1')!.accept(slow);
  t.equal(await first, slow);
  started.get('::1')!.accept(later);
  await eventually('the later socket to be closed', () => later.destroyed);
  t.notOk(slow.destroyed);
});

t.test('a silent family does not hold up the other', async (t) => {
  const { started, first } = race(['::1', '::2', '127.0.0.1']);
  await eventually('all to start', () => started.size === 3);
  t.same([...started.keys()], ['::1', '127.0.0.1', '::2']);
  const socket = new Socket();
  started.get('127.0.0.1')!.accept(socket);
  t.equal(await first, socket);
});

t.test('a call reaches the address that listens, and names each address if none does', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => socket.write(answer(200)));
  const sendTo = (addresses: string[], connectTimeoutMs: number) => {
    const found = addresses.map((address) => ({ address, family: 4 }));
    const { send } = setupSender(t, {
      clock: systemClock,
      lookup: (_name, _options, callback) => callback(null, found),
    });
    return send({ url: upstream.url('/', 'both.test'), connectTimeoutMs });
  };
  answered(await sendTo(['127.0.0.2', '127.0.0.1'], 600_000));
  // Some systems do not refuse these addresses, but stay silent.
  t.match(
    await sendTo(['127.0.0.2', '127.0.0.3'], 5_000),
    strictly({ kind: 'not_sent', error: /127\.0\.0\.2.*127\.0\.0\.3|within/ }),
  );
});

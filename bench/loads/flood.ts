/**
 * A process that floods a service with small batches, and opens waves of connections whose bodies never end. Each wave also
 * misuses other operations. It ends with its parent. Arguments: URL of the service, API key.
 */
import { connect } from 'node:net';
import { request } from 'undici';
import { systemClock as clock } from '../../src/system/clock.ts';
import { items } from '../calls-to-make.ts';

const [url = '', key] = process.argv.slice(2);
const [floods, endlessBodies] = [50, 150];
/** Between two waves, the tenant has memory for its other large requests. */
const waveMs = 120_000;
const blanks = Buffer.alloc(15_000_000, ' ');

process.once('disconnect', () => process.exit());
for (let client = 0; client < floods; client += 1) void flood(client);
for (let wave = 0; ; wave += 1) {
  const sockets = Array.from({ length: endlessBodies }, sendForever);
  await Promise.all([clock.sleep(waveMs), misuse(wave)]);
  for (const socket of sockets) socket.destroy();
}

async function flood(client: number): Promise<void> {
  for (let batch = 0; ; batch += 1) {
    await submit(items(`flood-${client}-${batch}`, 10));
    await clock.sleep(100);
  }
}

/** Times out at the other tenant's upstream, replaces a chain of jobs, and cancels one batch many times at once. */
async function misuse(wave: number): Promise<void> {
  await submit(items(`hasty-${wave}`, 30), { upstream: 'calm', timeout_ms: 1, max_attempts: 1 });
  const link = (n: number) => ({ idempotency_key: `${wave}:${n}`, ...(n > 0 && { replaces: `${wave}:${n - 1}` }) });
  const batch = await submit(Array.from({ length: 500 }, (_, n) => link(n)));
  await Promise.all(Array.from({ length: 200 }, () => post(`${batch}/cancel`, {})));
  // Just small enough to be parsed on the event loop.
  const body = Array.from({ length: 15_000 }, (_, n) => ({ [`m${n}`]: 1 }));
  await Promise.all(Array.from({ length: 30 }, (_, n) => submit([{ idempotency_key: `dense-${wave}-${n}`, body }])));
}

function submit(list: readonly object[], defaults = {}): Promise<string> {
  return post('/v1/batches', { defaults: { upstream: 'waiting', path: '/', ...defaults }, items: list });
}

/** Returns the `Location` of the response, or nothing. */
async function post(path: string, body: object): Promise<string> {
  const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' };
  try {
    const response = await request(url + path, { method: 'POST', headers, body: JSON.stringify(body) });
    await response.body.dump();
    return String(response.headers.location ?? '');
  } catch {
    return '';
  }
}

/** Announces 16 MB and sends 15. */
function sendForever() {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  socket.on('error', () => undefined);
  socket.resume();
  socket.write(
    `POST /v1/batches HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${key}\r\nContent-Type: application/json\r\nContent-Length: 16000000\r\n\r\n`,
  );
  socket.write(blanks);
  return socket;
}

/** A server that takes time to reach, with a sender whose connections may stay silent until the test says otherwise. */
import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import type { Test } from 'tap';
import { maxSilentMs } from '../../src/engine/io/outbound/spare-connections.ts';
import { type Clock, systemClock } from '../../src/system/clock.ts';
import type { Names } from '../../src/system/names/resolver.ts';
import { listen } from './listen.ts';
import { setupSender } from './setup-sender.ts';

export async function setupDistantServer(t: Test, { keepsConnections = false } = {}) {
  const silent = new Set<Socket>();
  const requests: string[] = [];
  const server = createServer((request, response) => {
    silent.delete(request.socket);
    requests.push(request.url!);
    response.writeHead(200, keepsConnections ? { 'keep-alive': 'timeout=600' } : { connection: 'close' }).end('{}');
  });
  server.keepAliveTimeout = 0;
  server.on('connection', (socket) => silent.add(socket.on('close', () => silent.delete(socket))));
  const url = new URL(`http://api.example.test:${await listen(t, server)}/`);

  let handshakes = 0;
  let failures = 0;
  const names: Names = {
    async resolve() {
      handshakes += 1;
      const fails = failures-- > 0;
      await systemClock.sleep(30);
      if (fails) throw Object.assign(new Error('no answer'), { code: 'EAI_AGAIN' });
      return ['127.0.0.1'];
    },
    isAwaited: () => false,
    isUnresolved: () => false,
  };
  const silences = new Map<() => void, number>();
  const clock: Clock = {
    ...systemClock,
    sleep(ms, signal) {
      // A longer silence is a multiple of this or of a measured time. All other pauses are whole numbers.
      if (ms !== maxSilentMs && ms !== 5 * maxSilentMs && (ms < maxSilentMs || Number.isInteger(ms)))
        return systemClock.sleep(ms, signal);
      return new Promise((resolve) => {
        const end = () => resolve(void silences.delete(end));
        silences.set(end, ms);
        signal?.addEventListener('abort', end);
      });
    },
  };
  return {
    ...setupSender(t, { clock, names }),
    url,
    requests,
    /** How many connections the sender has begun to open. */
    handshakes: () => handshakes,
    /** Open connections without a request, as the server sees them. */
    silent: () => silent.size,
    /** Connections whose silence the sender measures. */
    timed: () => silences.size,
    failNext: (count: number) => {
      failures = count;
    },
    endSilence: (afterMs: number) => {
      for (const [end, ms] of silences) if (ms <= afterMs) end();
    },
    hangUp: () => {
      for (const socket of silent) socket.end();
    },
  };
}

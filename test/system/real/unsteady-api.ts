/**
 * An API that creates records, and answers every twentieth call with a 500, half of them after it has stored the record.
 * A test can restart it, or have it refuse all credentials. A record whose name begins with `bad` always gets a 500.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../../support/free-port.ts';
import type { Scope } from '../../support/scope.ts';

/** Long enough for each fault to meet calls in flight. */
const workMs = 100;

export async function startUnsteadyApi(t: Scope, { hasKeys }: { readonly hasKeys: boolean }) {
  const records: string[] = [];
  const statuses: number[] = [];
  const keys = new Set<unknown>();
  let isRefusing = false;

  const decide = async (request: IncomingMessage): Promise<number> => {
    const { name } = (await json(request)) as { name: string };
    const key = request.headers['idempotency-key'];
    if (isRefusing) return 401;
    if (name.startsWith('bad') || statuses.length % 40 === 19) return 500;
    if (!(hasKeys && keys.has(key))) records.push(name);
    keys.add(key);
    return statuses.length % 40 === 39 ? 500 : 201;
  };
  const server = createServer(async (request, response) => {
    const status = await decide(request).catch(() => 400);
    statuses.push(status);
    await sleep(workMs);
    const body = status === 201 ? { id: records.length } : { message: status === 401 ? 'unknown token' : 'boom' };
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  });
  server.keepAliveTimeout = 600_000;
  const port = await freePort();
  const start = () => once(server.listen(port, '127.0.0.1'), 'listening');
  const stop = () => void server.close().closeAllConnections();
  await start();
  t.teardown(stop);

  return {
    url: `http://127.0.0.1:${port}`,
    /** The name of each stored record. */
    records,
    /** Of each call that it has read. */
    statuses,
    async restart(forMs: number): Promise<void> {
      stop();
      await sleep(forMs);
      await start();
    },
    async refuse(forMs: number): Promise<void> {
      isRefusing = true;
      await sleep(forMs);
      isRefusing = false;
    },
  };
}

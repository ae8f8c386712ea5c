/** How long a job takes from its POST to its call's arrival at the upstream, and how much longer a live call takes than a direct one. */
import { once } from 'node:events';
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { systemClock as clock } from '../src/system/clock.ts';
import type { UpstreamProcess } from '../src/testing/practice-api/upstream-process.ts';

const arrivesWithinMs = 10_000;
/** Pause before the next one: all have gone to sleep again, and what follows a call (its outcome) is over. */
const shortestPauseMs = 10;
const longestPauseMs = 20;

/**
 * One POST per item, from when it is written, to a socket that is open, by the one monotonic clock of the machine. Nobody asks
 * the upstream anything meanwhile. Gives the milliseconds until the upstream has read the head of each call.
 */
export async function timePosts(
  serviceUrl: string,
  upstream: UpstreamProcess,
  items: ReadonlyArray<{ readonly idempotency_key: string }>,
): Promise<number[]> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const sentMs = new Map<string, number>();
  let calls = await upstream.count();
  for (const item of items) {
    const body = JSON.stringify({ defaults: { upstream: 'api', path: '/charges' }, items: [item] });
    const post = await openPost(`${serviceUrl}/v1/batches`, agent, body);
    const now = clock.monotonicMs();
    sentMs.set(item.idempotency_key, now);
    post.end(body);
    const [answer] = (await once(post, 'response')) as [IncomingMessage];
    const told = await text(answer);
    if (answer.statusCode !== 202) throw new Error(`the POST was answered ${answer.statusCode}: ${told}`);
    do {
      if (clock.monotonicMs() - now > arrivesWithinMs)
        throw new Error(`${item.idempotency_key} did not arrive in time`);
      await pause();
    } while ((await upstream.count()) === calls);
    calls += 1;
  }
  agent.destroy();
  return (await upstream.log()).requests.flatMap(({ key, arrivedMs }) => {
    const sent = key === null ? undefined : sentMs.get(key);
    return sent === undefined ? [] : [arrivedMs + upstream.clockAheadMs - sent];
  });
}

/** Makes each call directly and through the gateway. Gives the milliseconds by which the whole response came later. */
export async function timeLiveCalls(
  serviceUrl: string,
  upstream: UpstreamProcess,
  items: readonly object[],
): Promise<number[]> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const roundTripMs = async (url: string, body: string) => {
    await pause();
    const post = await openPost(url, agent, body);
    const sentMs = clock.monotonicMs();
    const [response] = (await once(post.end(body), 'response')) as [IncomingMessage];
    const responseText = await text(response);
    if (response.statusCode! >= 300) throw new Error(`${url} responded with ${response.statusCode}: ${responseText}`);
    return clock.monotonicMs() - sentMs;
  };
  const added: number[] = [];
  for (const item of items) {
    const body = JSON.stringify(item);
    const directMs = await roundTripMs(`${upstream.url}/charges`, body);
    added.push((await roundTripMs(`${serviceUrl}/gateway/api/charges`, body)) - directMs);
  }
  agent.destroy();
  return added;
}

function pause(): Promise<void> {
  return clock.sleep(shortestPauseMs + Math.random() * (longestPauseMs - shortestPauseMs));
}

/** A request with its socket open, of which nothing is written yet: what a client does before that is not the service's. */
async function openPost(url: string, agent: Agent, body: string): Promise<ClientRequest> {
  const post = request(url, {
    agent,
    method: 'POST',
    headers: { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) },
  });
  const [socket] = await once(post, 'socket');
  if (socket.connecting) await once(socket, 'connect');
  return post;
}

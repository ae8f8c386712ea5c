/**
 * What a user of Bottleneck would write, as a process of its own. It reports that it is ready, waits for its orders, and ends
 * when their time is over or its parent is gone. As plain JavaScript, it starts in a fifth of the time.
 */
import { once } from 'node:events';
import { request } from 'node:http';
import { Bottleneck } from '../../tools/exports/bottleneck.js';

/** Enough that Bottleneck always has a call waiting. */
const callers = 16;

process.once('disconnect', () => process.exit());
process.send('ready');
/** @type {[{ url: string, forMs: number, minTime: number, maxConcurrent: number | null }]} */
const [{ url, forMs, ...limits }] = await once(process, 'message');
setTimeout(() => process.exit(), forMs);

const bottleneck = new Bottleneck(limits);
let number = 0;
const call = async () => {
  const [response] = await once(request(`${url}/calls/${number++}`, { method: 'POST' }).end(), 'response');
  await once(response.resume(), 'end');
};
const caller = async () => {
  for (;;) await bottleneck.schedule(call);
};
await Promise.all(Array.from({ length: callers }, caller));

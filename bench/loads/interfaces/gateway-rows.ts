/** Live calls with 2 kB in each direction: many at a time, and one at a time with the latency that the gateway adds. */
import { request } from 'undici';
import { systemClock as clock } from '../../../src/system/clock.ts';
import { spread } from '../../figures.ts';
import { order } from './bodies.ts';
import { authorized, declare } from './jobs.ts';
import type { Build, Row, Work } from './row.ts';

const callers = 10;
/** After this pause, the outcome of the last call is stored, and all processes sleep again. */
const pauseMs = 10;
const body = JSON.stringify(order(2_000));

export const gatewayRows: Row[] = [
  { name: 'gateway', items: `live calls, ${callers} at a time`, size: 40, prepare: prepareMany },
  { name: 'gateway-single', items: 'live calls, one at a time', size: 6, prepare: prepareSingle },
];

async function prepareMany(build: Build, size: number, id: string): Promise<Work> {
  const url = await declareGateway(build, id);
  return async (meter) => {
    let started = 0;
    const caller = async () => {
      while (started < size) {
        started += 1;
        await timeCall(url);
      }
    };
    await meter.measure(() => Promise.all(Array.from({ length: callers }, caller)));
  };
}

async function prepareSingle(build: Build, size: number, id: string): Promise<Work> {
  const url = await declareGateway(build, id);
  return (meter) =>
    meter.measure(async () => {
      const addedMs: number[] = [];
      while (addedMs.length < size) {
        const directMs = await timeCall(`${build.api.url}/orders`);
        addedMs.push((await timeCall(url)) - directMs);
        await clock.sleep(pauseMs);
      }
      meter.notes['ms of added latency'] = spread(addedMs).median;
    });
}

async function declareGateway(build: Build, upstream: string): Promise<string> {
  await declare(build, upstream, { gateway: true, rewrite_urls: false });
  build.api.respond = () => body;
  return `${build.client.baseUrl}/gateway/${upstream}/orders`;
}

async function timeCall(url: string): Promise<number> {
  const headers = { ...authorized, 'content-type': 'application/json' };
  const startMs = clock.monotonicMs();
  const response = await request(url, { method: 'POST', headers, body });
  const text = await response.body.text();
  if (response.statusCode !== 200) throw new Error(`${url} responded with ${response.statusCode}: ${text}`);
  return clock.monotonicMs() - startMs;
}

/** The baseline: a script with Bottleneck that knows the quota, against its own instance of a server. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { Scope } from '../../test/support/scope.ts';
import type { Prepared, Rival } from './cases.ts';
import type { Server } from './servers.ts';
import { overtimeMs, sum, traceOf } from './trace.ts';

/** A multiple of the gap between calls at exactly the quota. It is wide enough for nginx without a burst. */
export const gap = 1.06;

export async function prepareBottleneck(scope: Scope, server: Server, seconds: number): Promise<Prepared<Rival>> {
  const maxConcurrent = server.stated.max_in_flight ?? null;
  const minTime = maxConcurrent === null ? Math.round((gap * 1000) / server.perSecond) : 0;
  const script = fork(new URL('bottleneck-script.js', import.meta.url), { execArgv: [] });
  scope.teardown(() => script.kill());
  const [{ url, stop }] = await Promise.all([server.start(scope), once(script, 'message')]);
  return {
    async run() {
      const forMs = seconds * 1000 + overtimeMs + (server.callMs ?? 0);
      script.send({ url, forMs, minTime, maxConcurrent });
      const [code] = await once(script, 'exit');
      if (code !== 0) throw new Error(`the script with Bottleneck has failed at ${server.name}`);
    },
    async collect() {
      const trace = traceOf(await stop(), seconds);
      // A limit on concurrency loses the time between a response and the next call, also on a quiet machine.
      const leastPart = maxConcurrent === null ? 0.95 : 0.85;
      const possible = seconds * Math.min(server.perSecond, 1000 / minTime);
      // With fewer calls than its limits allow, a comparison flatters Sluice.
      const starved = sum(trace.accepted) + sum(trace.refused) < leastPart * possible;
      return { name: `Bottleneck${starved ? ' (starved)' : ''}`, trace };
    },
  };
}

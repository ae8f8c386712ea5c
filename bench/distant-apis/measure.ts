/** One case: new Sluice processes and a script with Bottleneck, each against its own nginx. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { TestClient } from '../../test/support/client.ts';
import type { Scope } from '../../test/support/scope.ts';
import { startLoggingNginx } from '../../test/system/real/proxy-limiters.ts';
import { gap } from '../limiters/bottleneck.ts';
import { sum } from '../limiters/counts.ts';
import { authority, makeDistant } from '../limiters/distant.ts';
import type { Stage } from '../stage.ts';
import { type Api, type Case, neighbour } from './cases.ts';
import { startReplicas } from './rounds.ts';

export interface Calls {
  readonly accepted: number;
  readonly refused: number;
  /** From the submission of the jobs. Infinity if no call arrived. */
  readonly firstMs: number;
  readonly connections: number;
}

export interface Outcome {
  readonly sluice: Calls;
  readonly bottleneck: Calls;
  readonly neighbour: Calls | undefined;
  /** In all replicas, with those of the neighbour. */
  readonly missedPermits: number;
}

const { ca } = authority;
const neighbourLeadMs = 2000;
/** Calls and jobs outlast the measurement, so that no process ends while another case measures. */
const spareSeconds = 10;

/** Starts the processes, and gives the function that measures. */
export async function prepare(
  stage: Stage,
  scope: Scope,
  each: Case,
  seconds: number,
): Promise<() => Promise<Outcome>> {
  const script = fork(new URL('../limiters/bottleneck-script.js', import.meta.url), { execArgv: [] });
  scope.teardown(() => script.kill());
  await once(script, 'message');
  const own = await startApi(scope, each);
  const rival = await startApi(scope, each);
  const other = each.hasNeighbour ? await startApi(scope, neighbour) : undefined;
  const { client, urls } = await startReplicas(stage, scope, `distant_${each.number}`, each.replicas);
  await define(client, 'api', own.url, each);
  if (other) await define(client, 'neighbour', other.url, neighbour);

  return async () => {
    if (other) await submit(client, 'neighbour', neighbour, seconds);
    await clock.sleep(neighbourLeadMs);
    const startMs = Date.now();
    const minTime = Math.round((gap * 1000 * each.per) / each.limit);
    script.send({ url: rival.url, ca, forMs: (seconds + spareSeconds) * 1000, minTime });
    await Promise.all([submit(client, 'api', each, seconds), clock.sleep(seconds * 1000)]);
    if (script.exitCode !== null) throw new Error(`the script with Bottleneck has failed in case ${each.number}`);
    script.kill();
    return {
      missedPermits: sum(await Promise.all(urls.map(missedPermitsOf))),
      sluice: await own.collect(startMs, seconds),
      bottleneck: await rival.collect(startMs, seconds),
      neighbour: await other?.collect(startMs, seconds),
    };
  };
}

async function startApi(scope: Scope, { limit, per, roundTripMs, idleSeconds }: Api) {
  const nginx = await startLoggingNginx(
    scope,
    'limit_req zone=full; limit_req_status 429; try_files /none @accept;',
    `limit_req_zone $full zone=full:1m rate=${(limit * 60) / per}r/m; keepalive_timeout ${idleSeconds};`,
  );
  let connections = 0;
  return {
    url: await makeDistant(scope, nginx.url, roundTripMs, { maxVersion: 'TLSv1.2', onConnection: () => connections++ }),
    async collect(startMs: number, seconds: number): Promise<Calls> {
      const calls = (await nginx.stop()).filter(({ atMs }) => atMs >= startMs && atMs < startMs + seconds * 1000);
      const accepted = calls.filter(({ status }) => status === 200).length;
      return {
        accepted,
        refused: calls.length - accepted,
        firstMs: (calls[0]?.atMs ?? Infinity) - startMs,
        connections,
      };
    },
  };
}

/** As in the README. */
async function define(client: TestClient, name: string, url: string, { limit, per }: Api): Promise<void> {
  const body = {
    base_url: url,
    idempotency_header: 'Idempotency-Key',
    key_ttl_s: 86_400,
    allow_private_addresses: true,
    retry: { for_s: 86_400 },
    pace: 'even',
    tls: { ca },
  };
  await client.call('PUT', `/admin/upstreams/${name}`, { body });
  await client.putRateLimit(name, { limit, per, upstreams: [name] });
}

async function submit(client: TestClient, name: string, { limit, per }: Api, seconds: number): Promise<void> {
  const length = Math.ceil(((seconds + spareSeconds) * limit) / per);
  const items = Array.from({ length }, (_, i) => ({ idempotency_key: `${name}-${i}`, path: `/calls/${i}` }));
  while (items.length > 0) await client.submit(name, items.splice(0, 1000));
}

async function missedPermitsOf(url: string): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return sum([...metrics.matchAll(/^sluice_permits_expired_total\S* (\d+)$/gm)].map(([, count]) => Number(count)));
}

/** The servers of the comparison: real rate limiters with their quotas, and servers whose refusals ignore the rate. */
import { createHash } from 'node:crypto';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { Scope } from '../../test/support/scope.ts';
import type { Limiter, LoggingServer } from '../../test/system/real/limiter.ts';
import { startExpress, startFastify, startNodeServer } from '../../test/system/real/node-limiters.ts';
import {
  startHaproxy,
  startLoggingNginx,
  startNginxLimitConn,
  startNginxLimitReq,
} from '../../test/system/real/proxy-limiters.ts';
import { authority, makeDistant } from './distant.ts';
import { startDjango } from './django.ts';
import { startTraefik } from './traefik.ts';

/** `limit` calls in `per` seconds. */
export interface Quota {
  readonly limit: number;
  readonly per: number;
}

export interface Server {
  readonly name: string;
  /** The quota, or the rate of `stated` if the server has none. */
  readonly perSecond: number;
  /** Its halved quota, if that is not exactly one half. */
  readonly halvedPerSecond?: number;
  /** The rate limit that a user would write. */
  readonly stated: { readonly limit: number | null; readonly per?: number; readonly max_in_flight?: number };
  readonly sendsQuotaHeaders?: boolean;
  /** It refuses any two calls that arrive closer together than the gap at its quota. */
  readonly hasNoBurst?: boolean;
  /** How long an accepted call takes, if that is over a moment. */
  readonly callMs?: number;
  /** Fields that an upstream needs to reach it. */
  readonly upstream?: object;
  start(scope: Scope): Promise<Limiter>;
}

const twenty = { perSecond: 20, stated: { limit: 20, per: 1 } };

/** The limiters that count calls, with this quota, and those that count connections. */
export function limitersWith(quota: Quota): Server[] {
  const { limit, per } = quota;
  const perSecond = limit / per;
  const rate = { perSecond, stated: quota };
  const bucket = (average: number, burst: number) => ({ rateLimit: { average, period: `${per}s`, burst } });
  return [
    { name: 'nginx-429', ...rate, hasNoBurst: true, start: (scope) => startNginxLimitReq(scope, perSecond, '', 429) },
    { name: 'nginx-503', ...rate, hasNoBurst: true, start: (scope) => startNginxLimitReq(scope, perSecond) },
    { name: 'nginx-burst', ...rate, start: (scope) => startNginxLimitReq(scope, perSecond, 'burst=10 nodelay', 429) },
    { name: 'haproxy', ...rate, start: (scope) => startHaproxy(scope, limit, per) },
    {
      name: 'traefik',
      ...rate,
      async start(scope) {
        const backend = await startLoggingNginx(scope, "return 200 '{}';");
        return startTraefik(scope, backend.url, bucket(limit, 10), bucket(Math.floor(limit / 2), 5));
      },
    },
    { name: 'express', ...rate, sendsQuotaHeaders: true, start: (scope) => startExpress(scope, limit, per) },
    { name: 'fastify', ...rate, sendsQuotaHeaders: true, start: (scope) => startFastify(scope, limit, per) },
    { name: 'django', ...rate, start: (scope) => startDjango(scope, limit, per) },
    ...connectionLimiters,
  ];
}

const connectionLimiters: readonly Server[] = [
  {
    name: 'nginx-conn',
    perSecond: 20,
    halvedPerSecond: 12,
    stated: { limit: null, max_in_flight: 5 },
    start: async (scope) => startNginxLimitConn(scope, 5, 3, (await startBackend(scope, 250)).url),
  },
  {
    name: 'traefik-conn',
    perSecond: 2.5,
    halvedPerSecond: 1.5,
    stated: { limit: null, max_in_flight: 5 },
    callMs: 2000,
    async start(scope) {
      const inFlight = (amount: number) => ({ inFlightReq: { amount } });
      return startTraefik(scope, (await startBackend(scope, 2000)).url, inFlight(5), inFlight(3));
    },
  },
];

/** nginx with TLS, 160 ms away there and back. It closes each connection after one call. */
export const distant: Server = {
  name: 'distant-tls',
  ...twenty,
  upstream: { tls: { ca: authority.ca } },
  async start(scope) {
    const nginx = await startLoggingNginx(scope, "keepalive_timeout 0; return 200 '{}';");
    return { ...nginx, url: await makeDistant(scope, nginx.url, 160) };
  },
};

export const reportedWindow: Server = {
  name: 'express-100',
  perSecond: 100 / 3,
  stated: { limit: 100, per: 3 },
  start: (scope) => startExpress(scope, 100, 3, { standardHeaders: 'draft-8', legacyHeaders: false }),
};

/** Our own model of a bucket of 30 that refills 2 per second. Its reset is the time until the next token. */
export const reportedBucket: Server = {
  name: 'bucket',
  perSecond: 2,
  stated: { limit: 30, per: 15 },
  async start(scope) {
    let [tokens, atMs] = [30, clock.monotonicMs()];
    const backend = await startNodeServer(scope, (_, response) => {
      const nowMs = clock.monotonicMs();
      [tokens, atMs] = [Math.min(30, tokens + (nowMs - atMs) / 500), nowMs];
      const isAccepted = tokens >= 1;
      if (isAccepted) tokens -= 1;
      const headers = { 'RateLimit-Policy': '"api";q=30;w=15', RateLimit: `"api";r=${Math.floor(tokens)};t=1` };
      response.writeHead(isAccepted ? 200 : 429, headers).end('{}');
    });
    return startLoggingNginx(scope, `proxy_pass ${backend.url};`);
  },
};

export const randomRefusals = withoutQuota('random-429', 100, oneIn(100, 429));
export const randomErrors = withoutQuota('random-503', 500, oneIn(5, 503));
export const oneBadJob = withoutQuota('one-bad-job', 100, (path) => (path === '/calls/10' ? 429 : undefined));
export const slowWithRefusals = withoutQuota('slow-429', 2000, oneIn(100, 429));
export const slow = withoutQuota('slow', 2000);

export const down: Server = { name: 'down', ...twenty, start: (scope) => startLoggingNginx(scope, 'return 503;') };

/** The status that refuses the call with this path, which is the server's `ordinal`th. Undefined accepts the call. */
type Refusal = (path: string, ordinal: number) => number | undefined;

/** The same calls of each run are refused, so that chance does not decide a comparison of two runs. */
function oneIn(calls: number, status: number): Refusal {
  return (_, ordinal) =>
    createHash('sha256').update(String(ordinal)).digest().readUInt32BE() % calls === 0 ? status : undefined;
}

/** nginx before a backend that takes time, so that the slots bound the rate, not the processor. */
function withoutQuota(name: string, callMs: number, refusal?: Refusal): Server {
  return {
    name,
    perSecond: 50,
    stated: { limit: 50, per: 1 },
    callMs,
    start: async (scope) => startLoggingNginx(scope, `proxy_pass ${(await startBackend(scope, callMs, refusal)).url};`),
  };
}

function startBackend(scope: Scope, callMs: number, refusal?: Refusal): Promise<LoggingServer> {
  let ordinal = 0;
  return startNodeServer(scope, (request, response) => {
    ordinal += 1;
    const status = refusal?.(request.url!, ordinal);
    if (status === undefined) setTimeout(() => response.end('{}'), callMs);
    else response.writeHead(status).end();
  });
}

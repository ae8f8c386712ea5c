/** Sluice reads the headers that express-rate-limit and @fastify/rate-limit really send. */
import { createServer } from 'node:http';
import fastifyRateLimit from '@fastify/rate-limit';
import fastify from 'fastify';
import t, { type Test } from 'tap';
import { runAttempt } from '../../../../../../src/engine/io/attempt/run-attempt.ts';
import type { RateHeaderForm } from '../../../../../../src/engine/model/definitions/definitions.ts';
import { express, type Options, rateLimit } from '../../../../../../tools/exports/express.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';
import { listen } from '../../../../../support/listen.ts';
import { testLogger } from '../../../../../support/log.ts';
import { setupSender } from '../../../../../support/setup-sender.ts';

const windowMs = 3_000_000;

async function startExpress(t: Test, ...limiters: Partial<Options>[]): Promise<string> {
  const app = express();
  for (const options of limiters) app.use(rateLimit({ limit: 3, windowMs, legacyHeaders: false, ...options }));
  app.use((_request, response) => response.json({}));
  return `http://127.0.0.1:${await listen(t, createServer(app))}`;
}

async function startFastify(t: Test, enableDraftSpec: boolean): Promise<string> {
  const app = fastify({ forceCloseConnections: true });
  await app.register(fastifyRateLimit, { max: 3, timeWindow: windowMs, enableDraftSpec });
  app.all('/*', async () => ({}));
  t.teardown(() => app.close());
  return app.listen({ host: '127.0.0.1', port: 0 });
}

const servers: readonly [string, RateHeaderForm[], (t: Test) => Promise<string>][] = [
  ['express-rate-limit, legacy', ['epoch', 'delta'], (t) => startExpress(t, { legacyHeaders: true })],
  ['express-rate-limit, draft 6', ['ietf'], (t) => startExpress(t, { standardHeaders: 'draft-6' })],
  ['express-rate-limit, draft 7', ['ietf'], (t) => startExpress(t, { standardHeaders: 'draft-7' })],
  ['express-rate-limit, draft 8', ['ietf'], (t) => startExpress(t, { standardHeaders: 'draft-8' })],
  [
    'express-rate-limit, draft 8 and legacy',
    ['ietf', 'epoch'],
    (t) => startExpress(t, { standardHeaders: 'draft-8', legacyHeaders: true }),
  ],
  [
    'express-rate-limit, two policies on two lines',
    ['ietf'],
    (t) =>
      startExpress(t, { standardHeaders: 'draft-8', limit: 90, windowMs: 86_400_000 }, { standardHeaders: 'draft-8' }),
  ],
  ['@fastify/rate-limit', ['delta'], (t) => startFastify(t, false)],
  ['@fastify/rate-limit, draft', ['ietf'], (t) => startFastify(t, true)],
];

for (const [name, forms, start] of servers) {
  for (const form of [...forms, 'auto'] as const) {
    t.test(`"${form}" counts down the quota of ${name}`, async (t) => {
      const api = upstream({ base_url: await start(t), allow_private_addresses: true, rate_headers: form });
      const { sender, clock } = setupSender(t);
      const deps = { sender, clock, logger: testLogger(), readSecret: () => undefined };
      const seen = [];
      for (let call = 0; call < 4; call += 1) {
        const terms = { mayStillSend: () => true, startedAtMs: clock.monotonicMs(), signal: { aborted: false } };
        const { status, quota } = await runAttempt(claimedJob(), api, terms, deps);
        seen.push([status, quota?.calls, quota?.size, Math.round((quota?.resetMs ?? 0) / windowMs)]);
      }
      const expected = [
        [200, 2, 3, 1],
        [200, 1, 3, 1],
        [200, 0, 3, 1],
        [429, 0, 3, 1],
      ];
      t.same(seen, expected, 'status, calls left, calls of a full quota, windows until the reset');
    });
  }
}

/** Rare waits that need an obstacle. The simulation compares each claim with the obstacles. */
import t from 'tap';
import { thisFile } from '../../support/this-file.ts';
import { Simulation } from './simulation.ts';
import type { TargetScenario } from './targets/scenario.ts';

const simulation = await Simulation.open(thisFile);
const job = {
  kind: 'submit',
  id: 0,
  atMs: 0,
  count: 1,
  tenant: 'default',
  upstream: 'u0',
  queue: 'q0',
  partitionKey: 'a',
} as const;

async function violationIn(
  fields: Pick<TargetScenario, 'accounts' | 'events'> & Partial<TargetScenario>,
): Promise<string | undefined> {
  const failure = await simulation.run({
    seed: 942,
    upstreams: ['u0'],
    definition: {
      retry: { max_attempts: 3, max_throttles: 5, base_ms: 500, cap_ms: 1000 },
      outage: { failures: 2, max_s: 2 },
    },
    tokens: { lifeS: 6 },
    queues: { q0: {}, q1: {} },
    limits: {},
    workers: [8],
    troubles: [],
    ...fields,
  });
  return failure?.violation.message;
}

t.test('a refused lane that waits for the refresh of its token has an obstacle', async (t) => {
  const events = [
    { ...job, atMs: 166 },
    { ...job, atMs: 3581, queue: 'q1', bad: { status: 401 } },
  ];
  t.equal(await violationIn({ accounts: { a: { oauth: true } }, events, workers: [1] }), undefined);
});

t.test('room in the ramp of a host does not hide the full ramp of its account', async (t) => {
  const account = { base_url: 'https://one.example.test' };
  const violation = await violationIn({
    accounts: { a: account, b: account },
    events: [
      { ...job, bad: { status: 500 } },
      { ...job, count: 4, queue: 'q1', partitionKey: 'b' },
    ],
    troubles: [{ kind: 'outage', at: 'account u0/b', fromMs: 0, forMs: 1900, reply: { status: 'no connection' } }],
  });
  t.equal(violation, undefined);
});

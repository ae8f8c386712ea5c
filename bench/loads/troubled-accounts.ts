/**
 * Three replicas call for 5,000 accounts under a limit by partition. The healthy accounts first run alone. Then the other fifth
 * submits: its accounts are dead, throttled, slow or revoked. The upstream's own log judges. `--keys` below 5,000 makes a smaller
 * and shorter run with the same rate.
 */
import { createServer } from 'node:net';
import type { Rule } from '../../src/simulator/answers.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { numberedItems, TestClient } from '../../test/support/client.ts';
import { listen } from '../../test/support/listen.ts';
import { encryptionEnv } from '../../test/support/oauth-accounts.ts';
import { inWords } from '../figures.ts';
import { adminKey, type Options, type Scene } from './scene.ts';

const maxAccounts = 5_000;
/**
 * Of all accounts together; each account may make one call in a period. At a rate that fills the processors, every further call
 * would take from the others.
 */
const perSecond = 250;
/** The slow accounts would need 125 slots, and the fleet has 96. */
const slowMs = 10_000;
/** The length of each measurement. */
const periods = 3;
/** Also lasts through the periods in which the jobs are submitted. */
const jobsEach = 2 * periods + 6;
/** The accounts begin in so many steps of one period, so that their calls stay spread. */
const steps = 20;
const leastRatio = 0.9;

/** Half of the dead accounts have a host of their own that resets connections. All other accounts share one host. */
const troubles = ['reset', 'throttled', 'slow', 'revoked', 'down', 'throttled', 'slow', 'revoked'] as const;
const rules: readonly Rule[] = [
  { path: '/down/*', answer: { status: 503 } },
  { path: '/throttled/*', answer: { status: 429, headers: [['Retry-After', '2']] } },
  { path: '/slow/*', answer: { delayMs: slowMs } },
  { path: '/revoked/*', answer: { status: 401 } },
];

interface Account {
  readonly key: string;
  readonly kind: 'healthy' | (typeof troubles)[number];
}

export async function troubledAccounts(scene: Scene, { keys }: Options): Promise<void> {
  const accounts = Array.from({ length: Math.min(keys, maxAccounts) }, (_, nth): Account => {
    const kind = nth % 5 === 0 ? troubles[(nth / 5) % troubles.length]! : 'healthy';
    return { key: `${kind}-${nth}`, kind };
  });
  const healthy = accounts.filter(({ kind }) => kind === 'healthy');
  const troubled = accounts.filter(({ kind }) => kind !== 'healthy');
  const per = Math.ceil(accounts.length / perSecond);
  const client = await startReplicas(scene);
  const upstream = await scene.startUpstream(client, 'api', { accounts: 'required', timeout_ms: 15_000, retry: {} });
  await upstream.script(...rules);
  await client.putRateLimit('each', { limit: 1, per, by_partition: true, upstreams: ['api'] });
  await putAccounts(scene, client, accounts, upstream.url);

  await begin(client, healthy, per, 3);
  await submit(client, healthy, 'rest', jobsEach - 3);
  await clock.sleep(per * 200);
  const lengthMs = periods * per * 1000;
  const aloneMs = clock.monotonicMs();
  await clock.sleep(lengthMs);
  const besideMs = clock.monotonicMs();
  await Promise.all([begin(client, troubled, per, periods + 1), clock.sleep(lengthMs)]);

  const { requests } = await upstream.log();
  const calls = (kind: Account['kind'], fromMs: number, forMs = lengthMs) =>
    requests.filter(({ path, arrivedMs }) => {
      const sinceMs = arrivedMs + upstream.clockAheadMs - fromMs;
      return path.startsWith(`/${kind}/`) && sinceMs >= 0 && sinceMs < forMs;
    }).length;
  const rate = (fromMs: number, forMs = lengthMs) => (calls('healthy', fromMs, forMs) * 1000) / forMs;
  const [alone, beside, allowed] = [rate(aloneMs), rate(besideMs), healthy.length / per];
  scene.check(
    alone >= leastRatio * allowed,
    `${inWords(healthy.length)} healthy accounts alone use ${leastRatio} of their limits`,
    `${inWords(alone)} of ${inWords(allowed)} calls per second`,
  );
  const others = (['down', 'throttled', 'slow', 'revoked'] as const).map(
    (kind) => [kind, calls(kind, besideMs)] as const,
  );
  scene.check(
    others.every(([, count]) => count > 0),
    'each kind of trouble gets calls',
    others.map(([kind, count]) => `${count} ${kind}`).join(', '),
  );
  scene.check(
    beside >= leastRatio * alone,
    `beside ${inWords(troubled.length)} troubled accounts, they keep ${leastRatio} of that rate`,
    `${inWords(beside)} calls per second, ${(beside / alone).toFixed(3)}`,
  );
  const byPeriod = Array.from({ length: 2 * periods }, (_, nth) => rate(aloneMs + nth * per * 1000, per * 1000));
  scene.note(`healthy calls per second in each ${per} s: ${byPeriod.map(inWords).join(', ')}`);
}

/** Shows errors, except the stops of the revoked accounts. */
async function startReplicas({ stage }: Scene): Promise<TestClient> {
  const target = await stage.createEmptyDatabase('troubled_accounts');
  const onLine = (line: string) => {
    if (/"level":(50|60)/.test(line) && !line.includes('"partition_key":"revoked-')) console.error(line);
  };
  const start = () => stage.startService(target, { env: { ...encryptionEnv, SLUICE_ADMIN_KEY: adminKey }, onLine });
  const { url } = await start();
  await Promise.all([start(), start()]);
  return new TestClient(url, adminKey);
}

async function putAccounts(
  { stage }: Scene,
  client: TestClient,
  accounts: readonly Account[],
  url: string,
): Promise<void> {
  const scope = { teardown: (work: () => unknown) => stage.onClose(async () => work()) };
  const deadHost = async () => {
    const server = createServer((socket) => socket.resetAndDestroy());
    return `http://127.0.0.1:${await listen(scope, server)}`;
  };
  const left = accounts.values();
  const putRest = async () => {
    for (const { key, kind } of left) {
      const base_url = kind === 'reset' ? await deadHost() : `${url}/${kind}`;
      const credentials = { type: 'header', name: 'x-access-token', value: `token-of-${key}` };
      await client.call('PUT', `/admin/upstreams/api/accounts/${key}`, { body: { base_url, credentials } });
    }
  };
  await Promise.all(Array.from({ length: 4 }, putRest));
}

/** Submits the first jobs of the accounts, spread over one period. */
async function begin(client: TestClient, accounts: readonly Account[], per: number, each: number): Promise<void> {
  const startMs = clock.monotonicMs();
  for (let step = 0; step < steps; step += 1) {
    await clock.sleep(Math.max(0, startMs + (step * per * 1000) / steps - clock.monotonicMs()));
    const size = accounts.length / steps;
    await submit(client, accounts.slice(Math.round(step * size), Math.round((step + 1) * size)), 'first', each);
  }
}

async function submit(client: TestClient, accounts: readonly Account[], label: string, each: number): Promise<void> {
  const all = accounts.flatMap(({ key }) =>
    numberedItems(`${key}-${label}`, each).map((item) => ({ ...item, partition_key: key })),
  );
  while (all.length > 0) {
    const items = all.splice(0, 5_000);
    const { counts } = await client.submit('api', items);
    if (counts.accepted !== items.length) throw new Error(`not all items were accepted: ${JSON.stringify(counts)}`);
  }
}

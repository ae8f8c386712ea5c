/** The names of five APIs get no answer, while an application uses another API, and Sluice needs new connections to PostgreSQL. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { numberedItems } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { bySize } from '../../support/size.ts';
import { type Api, startApi } from './api.ts';
import { Network } from './network.ts';
import { startPostgres, startSluice } from './programs.ts';

const silentUpstreams = ['one', 'two', 'three', 'four', 'five'];

export async function goOnBesideSilentNames(t: Test): Promise<void> {
  // In the small size, each silent lookup takes 150 s. A call that waited for its turn behind them would count as hanging.
  const { api, call, silence } = await setUp(t, 'timeout:30 attempts:5');
  const longestOf = async (rounds: number) => {
    let longestMs = 0;
    for (let round = 0; round < rounds; round++) {
      longestMs = Math.max(longestMs, await call([api]));
      await sleep(bySize({ small: 0, full: 1000 }));
    }
    return Math.round(longestMs);
  };
  const rounds = bySize({ small: { before: 1, during: 5 }, full: { before: 15, during: 45 } });
  const usualMs = await longestOf(rounds.before);
  await silence();
  const longestMs = await longestOf(rounds.during);
  t.equal(new Set(api.values).size, rounds.before + rounds.during, 'each call arrives');
  t.comment(`the longest submission and call took ${usualMs} ms before the fault, and ${longestMs} ms during it`);
  if (bySize({ small: false, full: true })) t.ok(longestMs < usualMs + 2000, 'none waits two seconds longer');
}

export async function followRecordBesideSilentNames(t: Test): Promise<void> {
  const { network, api, call, silence } = await setUp(t, 'timeout:3 attempts:1');
  await call([api]);
  await silence();
  const moved = await startApi(network, 'api.test', 'TLS', { closes: true });
  const changedMs = performance.now();
  await eventually('a call to follow the record', async () => {
    await call([api, moved]);
    return moved.values.length > 0 || sleep(500, false);
  });
  t.comment(`the changed record is followed after ${((performance.now() - changedMs) / 1000).toFixed(1)} s`);
  const { length } = api.values;
  await call([api, moved]);
  t.equal(api.values.length, length, 'the old address is not used again');
}

/** @param shortOptions of the system's resolver, for the small size */
async function setUp(t: Test, shortOptions: string) {
  const network = await Network.create(t);
  const database = await startPostgres(t, await network.addHost());
  network.resolver.set('database.test', database.host.address);
  const api = await startApi(network, 'api.test', 'TLS', { closes: true });
  const replica = await network.addHost();
  const { client } = await startSluice(replica, {
    DATABASE_URL: database.url('database.test'),
    ...bySize({ small: { RES_OPTIONS: shortOptions }, full: {} }),
  });
  await client.putUpstream('api', api.url, { tls: api.tls, timeout_ms: 60_000 });
  for (const name of silentUpstreams) await client.putUpstream(name, `https://${name}.test`);

  let calls = 0;
  /** Ends the replica's idle sessions, submits a job, and returns the time until one of these APIs has it. */
  const call = async (apis: readonly Api[]) => {
    await database.query(
      `select pg_terminate_backend(pid) from pg_stat_activity
        where client_addr = $1 and state = 'idle' and query not ilike 'listen%'`,
      [replica.address],
    );
    const [value, beganMs] = [`call-${++calls}`, performance.now()];
    await eventually(`${value} to be accepted`, () =>
      client.submit('api', [{ idempotency_key: value, path: `/${value}` }]),
    );
    await eventually(`${value} to arrive`, () => apis.some(({ values }) => values.includes(value)));
    return performance.now() - beganMs;
  };
  const silence = async () => {
    for (const name of silentUpstreams) network.resolver.set(`${name}.test`, 'silent');
    const items = silentUpstreams.flatMap((upstream) =>
      numberedItems(upstream, 10).map((item) => ({ ...item, upstream })),
    );
    await eventually('the jobs of the silent names to be accepted', () => client.submit('one', items));
    await eventually('a lookup to stall', () =>
      silentUpstreams.some((name) => network.resolver.asked.includes(`${name}.test`)),
    );
  };
  return { network, api, call, silence };
}

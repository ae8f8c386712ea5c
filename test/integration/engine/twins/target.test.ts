/** The database keeps the state of each target. A worker remembers its own successes by target, so it must group jobs alike. */
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { targetOf } from '../../../../src/engine/worker/seen-responses.ts';
import { accountsOf } from '../../../support/accounts.ts';
import { newWorker } from '../../../support/claims.ts';
import { useIntake } from '../../../support/intake.ts';

const urls = [
  null,
  'https://api.example.test/other',
  'https://API.example.test:443',
  'https://api.example.test:0443',
  'https://api.example.test:8443',
  'http://api.example.test',
  'https://shop.example.test',
  'https://shop.example.test',
];

/** Replaces each name by the index of its first occurrence. */
const grouping = (names: string[]) => names.map((name) => names.indexOf(name));

for (const by_partition of [false, true]) {
  t.test(`both give the same jobs one target, under a limit with by_partition: ${by_partition}`, async (t) => {
    const { database, app, putUpstream, putLimit, submit } = await useIntake(t);
    await putUpstream('api', { accounts: 'optional' });
    await putLimit('calls', { limit: 1_000, per: 3_600, upstreams: ['api'], by_partition });
    for (const [n, base_url] of urls.entries()) t.equal((await accountsOf(app).put(`${n}`, { base_url })).status, 201);
    const keys = [null, 'no-account', ...Object.keys(urls)];
    await submit(keys.map((partition_key, n) => ({ idempotency_key: `k${n}`, partition_key })));
    const { jobs, partitioned } = await claimJobs(database, { workerId: await newWorker(database), slots: 64 });
    t.equal(jobs.length, keys.length);
    const [{ scopes }] = await database.query(
      `select array_agg(r.scope order by array_position($1::bigint[], l.id)) as scopes
         from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id,
              ${fn}.route_of(g.upstream, g.partition_limits, l.partition_key) r`,
      [jobs.map(({ laneId }) => laneId)],
    );
    t.strictSame(grouping(jobs.map((job) => targetOf(job, partitioned))), grouping(scopes));
  });
}

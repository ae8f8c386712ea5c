/** The upgrade removes the samples that PostgreSQL has taken of requests and responses. It needs no superuser for that. */
// cspell:ignore relname relnamespace relfilenode attstorage attrelid attname tablename
import pg from 'pg';
import t from 'tap';
import { fn } from '../../../src/db/functions.ts';
import { grantsFor } from '../../../src/db/grants.ts';
import { migrate } from '../../../src/db/migrate.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { erasedColumns } from '../../support/erased-columns.ts';
import { eventually } from '../../support/eventually.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { testLogger } from '../../support/log.ts';
import { hasMarker, marker } from '../../support/marker.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';

/** 1.2.0, the last release that let PostgreSQL take samples. */
const release = 'b2e80467';

t.test('after an upgrade from 1.2.0, erased text is in no statistics', needsCommit(release), async (t) => {
  const { connectionString } = await useInstalledPostgres(t, { settings: { autovacuum: 'off' } });
  const urlOf = (username: string) => Object.assign(new URL(connectionString), { username, password: 'secret' }).href;
  const admin = new pg.Client({ connectionString });
  await admin.connect();
  t.teardown(() => admin.end());
  const rows = async (text: string) => (await admin.query(text)).rows;
  await rows(`create role owner login password 'secret'; create role app login password 'secret';
              grant create on database postgres to owner`);
  const body = JSON.stringify({ message: marker });
  const upstream = await useUpstream(t, { rules: [{ path: `/${marker}`, answer: { status: 422, body } }] });
  const stage = new Stage(t, { connectionString: urlOf('owner') });
  const old = await stage.add({ dist: releaseFile(release, 'dist') });
  await old.client.putUpstream('api', upstream.url);
  const fields = { path: `/${marker}`, body: marker, label: marker, metadata: { marker } };
  const items = Array.from({ length: 5 }, (_, nth) => ({ idempotency_key: `key-${nth}`, ...fields }));
  await old.client.submit('api', items);
  await eventually('the jobs end', async () => (await rows('select from sluice.done_jobs')).length === items.length);
  await stage.stop(old);
  const sampled = async () =>
    (await rows(`select tablename || '.' || attname as name, s::text from pg_stats s where schemaname = 'sluice'`))
      .filter(({ s }) => hasMarker(s))
      .map(({ name }) => name);
  const storage = `select c.relfilenode, a.attname, a.attstorage from pg_class c join pg_attribute a on a.attrelid = c.oid
                    where c.relnamespace = 'sluice'::regnamespace and c.relname in ('answers', 'attempts')
                      and a.attname in ('body', 'message') order by 2`;
  await rows(`insert into sluice.answers (job_id, number, body) select id, 9, '${marker}' from sluice.jobs; analyze`);
  await rows('create view public.report as select id, label from sluice.jobs');
  t.ok((await sampled()).length >= 6, `the control: ${await sampled()}`);
  const storageBefore = await rows(storage);

  await migrate(urlOf('owner'), initialQueue, testLogger());
  await rows(grantsFor('app').join(';'));
  t.strictSame(await sampled(), ['jobs.label'], "only a column in an operator's own view keeps its samples");
  t.strictSame(await rows(storage), storageBefore, 'no table is rewritten, and answers stay uncompressed');
  await rows('drop view public.report; set role owner; alter table sluice.jobs alter label type text; reset role');
  await rows('analyze');
  await rows(`set role app; select ${fn}.erase_jobs(array(select id from sluice.jobs), null); reset role`);
  t.strictSame(await sampled(), []);
  for (const [table, names] of Object.entries(erasedColumns)) {
    const left = `select attname from pg_stats where tablename = '${table}' and attname = any ('{${names.split(' ')}}')`;
    t.strictSame(await rows(left), [], table);
  }

  await t.test('without samples, the few suspects are still found by their index', async (t) => {
    await rows(`begin; set local session_replication_role = replica;
      insert into sluice.done_jobs
      select (jsonb_populate_record(d, jsonb_build_object('job_id', gen_random_uuid()))).*
        from (select x from sluice.done_jobs x limit 1) one (d), generate_series(1, 5000);
      analyze sluice.done_jobs; set local enable_seqscan = off`);
    const plan = await rows(
      'explain select * from sluice.done_jobs where suspect is not null order by job_id desc limit 10000',
    );
    await rows('rollback');
    t.match(JSON.stringify(plan), /done_jobs_suspect/);
  });
});

/** A run, a `submit` and a sync that an earlier release has begun go on with this version, and send no row again. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createEmptyDatabase } from '../../support/database.ts';
import { startNode } from '../../support/program.ts';
import { programFile } from '../../support/quick-program.ts';
import { json, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { Stage } from '../../support/stage.ts';

const releases = { '2.0.0': '42f90fb0', '3.0.0': 'b18150e4', '4.0.0': '5baac38b2' };

async function setup(t: Test, release: string) {
  let lastId = 0;
  let onCall: (() => Promise<void>) | undefined;
  const api = await startRecordingApi(t, async (response) => {
    await onCall?.();
    response.writeHead(200, json).end(`{"id":${++lastId}}`);
  });
  const cwd = t.testdir();
  /** Returns the calls since the last command, which must exit with `exitCode`. @param rows the lines below the header `ref,price` */
  async function sluice(main: string, rows: readonly string[], [command, ...options]: readonly string[], exitCode = 0) {
    writeFileSync(join(cwd, 'in.csv'), ['ref,price', ...rows, ''].join('\n'));
    const { code, stderr } = await startNode(t, [main, command!, 'in.csv', ...options], { cwd }).ended;
    t.equal(code, exitCode, `${command} of ${rows.join(' ')} exits with ${exitCode}`, { stderr });
    return api.seen
      .splice(0)
      .map(({ method, body }) => `${method} ${Object.values(JSON.parse(body))}`)
      .sort();
  }
  /** Kills the command while the API has its first call. The API responds once `andThen` has ended. */
  async function killed(
    main: string,
    rows: readonly string[],
    [command, ...options]: readonly string[],
    andThen: () => Promise<unknown> = async () => {},
  ) {
    writeFileSync(join(cwd, 'in.csv'), ['ref,price', ...rows, ''].join('\n'));
    const { child, ended } = startNode(t, [main, command!, 'in.csv', ...options], { cwd });
    const called = Promise.withResolvers<void>();
    onCall = async () => {
      onCall = undefined;
      child.kill('SIGKILL');
      await andThen().then(() => called.resolve(), called.reject);
    };
    t.equal((await ended).code, null, `${command} was killed`);
    await called.promise;
  }
  return { api, sluice, killed, old: releaseFile(release, 'dist/main.js'), current: programFile() };
}

for (const [name, release] of Object.entries(releases)) {
  t.test(
    `a run of ${name} without a service goes on, also with a header that 2.0.0 kept as a secret`,
    needsCommit(release),
    async (t) => {
      const { api, sluice, old, current } = await setup(t, release);
      const { connectionString } = await createEmptyDatabase(t);
      const run = ['run', '--to', `POST ${api.url}/payments`, '--header', 'X-Shop: acme-shop', '--out', 'out.csv'];
      run.push('--database', connectionString);
      const rows = ['a,1', 'b,2', 'c,3'];
      t.same(await sluice(old, rows, [...run, '--first', '2']), ['POST a,1', 'POST b,2']);
      t.same(await sluice(current, rows, run), ['POST c,3']);
      t.same(await sluice(current, rows, run), []);
    },
  );

  t.test(
    `the commands go on at the service of ${name}, and then at that of this version`,
    needsCommit(release),
    async (t) => {
      const { api, sluice, old, current } = await setup(t, release);
      const stage = new Stage(t, await createEmptyDatabase(t));
      const first = await stage.add({ dist: releaseFile(release, 'dist') });
      await first.client.putUpstream('api', api.url);
      const at = (...args: string[]) => [...args, '--upstream', 'api', '--url', stage.client.baseUrl];
      const run = () => at('run', '--path', '/payments', '--out', 'out.csv');
      const post = () => at('submit', '--path', '/invoices', '--wait');
      const patch = (upstream = 'api') => [
        ...at('submit', '--method', 'PATCH', '--path', '/prices/{ref}'),
        '--upstream',
        upstream,
      ];
      const sync = () => at('sync', '--path', '/products', '--key-column', 'ref', '--state', 'products.sync');
      const [two, three] = [
        ['a,1', 'b,2'],
        ['a,1', 'b,2', 'c,3'],
      ];

      t.same(await sluice(old, three, [...run(), '--first', '1']), ['POST a,1']);
      t.same(await sluice(old, two, post()), ['POST a,1', 'POST b,2']);
      t.same(await sluice(old, two, [...sync(), '--new']), ['POST a,1', 'POST b,2']);
      t.same(await sluice(old, ['a,10', 'b,5'], [...patch(), '--wait']), ['PATCH 10', 'PATCH 5']);
      t.same(await sluice(old, ['a,8', 'b,5'], [...patch(), '--wait']), ['PATCH 8']);
      await first.client.putUpstream('paused', api.url, { paused: true });
      t.same(await sluice(old, two, patch('paused')), []);

      t.same(await sluice(current, three, [...run(), '--first', '1']), ['POST b,2']);
      t.same(await sluice(current, two, post()), []);
      t.same(await sluice(current, ['a,8', 'b,5'], [...patch(), '--wait']), []);

      await stage.stop(first);
      await stage.add();
      t.same(await sluice(current, three, run()), ['POST c,3']);
      t.same(await sluice(current, three, post()), ['POST c,3']);
      t.same(await sluice(current, three, sync()), ['POST c,3']);
      t.same(await sluice(current, ['a,8', 'b,5'], [...patch(), '--wait']), []);
      t.same(await sluice(current, ['a,10', 'b,5'], [...patch(), '--wait']), ['PATCH 10']);
      t.same(await sluice(current, two, patch('paused')), []);
      const waiting = await stage.query(
        "select count(distinct batch_id)::int as batches, count(*)::int as jobs from sluice.jobs where upstream = 'paused'",
      );
      t.same(waiting, [{ batches: 1, jobs: 2 }], 'the waiting calls are not doubled');
    },
  );
}

t.test(
  'commands of 3.0.0 that were killed midway go on after the upgrade',
  needsCommit(releases['3.0.0']),
  async (t) => {
    const stage = new Stage(t, await createEmptyDatabase(t));
    const first = await stage.add({ dist: releaseFile(releases['3.0.0'], 'dist') });
    const rows = ['a,1.50', 'b,2', 'c,3'];
    const { api, sluice, killed, old, current } = await setup(t, releases['3.0.0']);
    const commands = Object.entries({
      run: ['run', '--path', '/payments', '--out', 'out.csv'],
      post: ['submit', '--path', '/invoices', '--wait'],
      patch: ['submit', '--method', 'PATCH', '--path', '/prices/{ref}', '--wait'],
      sync: ['sync', '--path', '/products', '--key-column', 'ref', '--state', 'products.sync'],
    });
    const at = (upstream: string) => ['--upstream', upstream, '--url', stage.client.baseUrl];
    for (const [name, args] of commands) {
      await first.client.putUpstream(name, api.url);
      await first.client.putRateLimit(name, { limit: 100, per: 1, max_in_flight: 1, upstreams: [name] });
      const pause = () => first.client.admin.upstreams.pause(name);
      await killed(old, rows, [...args, ...at(name), ...(name === 'sync' ? ['--new'] : [])], pause);
    }
    await stage.stop(first);
    const sent = api.seen.splice(0);
    t.equal(sent.length, commands.length, 'each command has sent one row');

    await stage.add();
    for (const [index, [name, args]] of commands.entries()) {
      await stage.client.admin.upstreams.resume(name);
      api.seen.push(sent[index]!);
      const expected = name === 'patch' ? ['PATCH 1.50', 'PATCH 2', 'PATCH 3'] : rows.map((row) => `POST ${row}`);
      t.same(await sluice(current, rows, [...args, ...at(name)]), expected, `${name} has sent each row once`);
      t.same(await sluice(current, rows, [...args, ...at(name)]), []);
    }
  },
);

t.test(
  'a killed run of 3.0.0 without a service holds its call in flight, and goes on',
  needsCommit(releases['3.0.0']),
  async (t) => {
    const { api, sluice, killed, old, current } = await setup(t, releases['3.0.0']);
    const { connectionString } = await createEmptyDatabase(t);
    const run = ['run', '--to', `POST ${api.url}/payments`, '--concurrency', '1', '--out', 'out.csv'];
    run.push('--database', connectionString);
    const rows = ['a,1', 'b,2', 'c,3'];
    await killed(old, rows, run);
    t.same(await sluice(current, rows, run, 5), ['POST a,1', 'POST b,2', 'POST c,3']);
  },
);

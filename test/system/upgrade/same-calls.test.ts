/** Without strict mode, a script and a config file with every fault that strict mode refuses do what they did before. */

import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t, { type Test } from 'tap';
import { builtFile } from '../../support/built.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { startNode } from '../../support/program.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, previousVersion, releaseFile } from '../../support/releases/previous-version.ts';
import { Stage } from '../../support/stage.ts';

const statuses = { '/good': 201, '/invalid': 422, '/lost': 502 };

/**
 * Returns the exit codes, the results of the client and the calls.
 * @param services the builds of the replicas. The last one gets the requests
 * @param programs the build with the command line and the client
 */
async function runScript(t: Test, services: readonly string[], programs: string) {
  const api = await startRecordingApi(t, (response, { url }) => sendJson(response, statuses[url], {}));
  const common = { base_url: api.url, allow_private_addresses: true, outage: null, retry: { base_ms: 1 } };
  const linesFor = (upstream: string, ...paths: string[]) =>
    paths.map((path) => JSON.stringify({ idempotency_key: upstream + path, upstream, path, body: {} })).join('\n');
  const cwd = t.testdir({
    'sluice.json': JSON.stringify({
      upstreams: {
        assumed: common,
        word: { ...common, idempotency_header: 'none' },
        keyless: { ...common, idempotency_header: null },
      },
      rate_limits: { all: { limit: 1000, burst: 5, queues: ['default'] } },
    }),
    'assumed.ndjson': linesFor('assumed', '/good', '/lost'),
    'word.ndjson': linesFor('word', '/good', 'rejected'),
  });
  const stage = new Stage(t, await createEmptyDatabase(t), { SLUICE_CONFIG: join(cwd, 'sluice.json') });
  for (const dist of services) await stage.add({ dist });
  const { url } = stage.replicas.at(-1)!;
  const results: unknown[] = [];
  const sluice = async (...args: string[]) => {
    const { code } = await startNode(t, [join(programs, 'main.js'), ...args], { cwd, env: { SLUICE_URL: url } }).ended;
    results.push([args[0], code]);
  };
  await sluice('check', 'sluice.json');
  for (const file of ['assumed.ndjson', 'word.ndjson']) await sluice('submit', file, '--wait');

  const { SluiceClient } = await import(pathToFileURL(join(programs, 'client/index.js')).href);
  const client = new SluiceClient({ baseUrl: url });
  const items = Object.keys(statuses).map((path) => ({ idempotency_key: path, upstream: 'keyless', path, body: {} }));
  const { batch_id } = await client.submitBatch({ items });
  const settle = async () => {
    const isSettled = ({ jobs }) => jobs.ready + jobs.scheduled + jobs.running === 0;
    await eventually('the calls', async () => isSettled(await client.getBatch(batch_id)));
    const { status, progress, jobs } = await client.getBatch(batch_id);
    results.push({ status, progress, jobs });
  };
  await settle();
  for (const command of ['failures', 'retry']) await sluice(command, batch_id);
  await settle();
  await sluice('jobs', 'cancel', '--upstream', 'keyless');
  await sluice('jobs', 'retry', '--upstream', 'keyless', '--state', 'cancelled');
  await settle();
  results.push((await client.admin.redriveDeadLetters({ filter: { upstream: 'keyless' } })).redriven);
  await settle();
  const calls = api.seen.map(({ url, headers }) => [url, headers['idempotency-key'], headers.none].join());
  return { results, calls: calls.sort() };
}

t.test('released programs send the same calls and get the same exit codes', needsCommit(previousVersion), async (t) => {
  const [old, now] = [dirname(releaseFile(previousVersion, 'dist/main.js')), builtFile('.')];
  let expected: Awaited<ReturnType<typeof runScript>>;
  await t.test('at the previous version', async (t) => {
    expected = await runScript(t, [old], old);
    t.equal(expected.calls.filter((call) => call === '/lost,,').length, 4, 'each of three retries repeats the doubt');
  });
  await t.test('at this version', async (t) => t.strictSame(await runScript(t, [now], old), expected));
  await t.test('with the programs of this version', async (t) =>
    t.strictSame(await runScript(t, [now], now), expected),
  );
  await t.test('at both versions', async (t) => t.strictSame(await runScript(t, [now, old], old), expected));
});

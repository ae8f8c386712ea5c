/**
 * Gitea judges `reconcile`, with the definitions that docs/reference/jobs.md shows. A service creates 200 issues, and Gitea gets SIGKILL twice.
 * Gitea's own list must have each issue exactly once, or its job must be held. The first run has Gitea's default search index,
 * which lags. In the second, Gitea searches its database, so no job may stay held. Needs `gitea` and `git` on the PATH.
 */
import { randomUUID } from 'node:crypto';
import { systemClock as clock } from '../../src/system/clock.ts';
import { fences, readDocument, section } from '../support/documents.ts';
import { startGitea } from './gitea-server.ts';
import { inSeconds, type Scene } from './scene.ts';

const issues = 200;
const killsAfter = [50, 120];

interface Definition {
  readonly base_url: string;
  readonly reconcile: { readonly path: string };
}

export async function gitea(scene: Scene): Promise<void> {
  const example = section(readDocument('docs/reference/jobs.md'), '#### Example: search for the key');
  const [definition, absent] = fences(example).map(({ text }) => JSON.parse(text));
  await run(scene, 'bleve', definition);
  await run(scene, 'db', { ...definition, reconcile: { ...definition.reconcile, ...absent } });
}

async function run(scene: Scene, indexer: 'bleve' | 'db', definition: Definition): Promise<void> {
  const server = await startGitea(scene.stage, indexer);
  const { pathname } = new URL(definition.base_url);
  const [owner, name] = pathname.split('/').slice(-2);
  await server.call('POST', '/api/v1/orgs', { username: owner });
  await server.call('POST', `/api/v1/orgs/${owner}/repos`, { name });
  const { client, stop } = await scene.startFleet({
    env: { SLUICE_SECRETS: 'GITEA_TOKEN', GITEA_TOKEN: server.token },
  });
  const body = { ...definition, base_url: server.url + pathname, allow_private_addresses: true };
  await client.call('PUT', '/admin/upstreams/gitea', { body });

  const items = Array.from({ length: issues }, (_, at) => {
    const key = randomUUID();
    return { idempotency_key: key, path: '/issues', body: { title: `Issue ${at + 1}`, body: key } };
  });
  const startMs = clock.monotonicMs();
  const { batch_id } = await client.submit('gitea', items);
  for (const count of killsAfter) {
    await client.waitForBatch(batch_id, 120_000, ({ jobs: { succeeded = 0 } }) => succeeded >= count);
    await server.killAndRestart();
  }
  await client.waitForBatch(
    batch_id,
    300_000,
    ({ jobs: { succeeded = 0, held = 0, failed = 0 } }) => succeeded + held + failed === issues,
  );
  const tookMs = clock.monotonicMs() - startMs;

  const keys: string[] = [];
  for (let page = 1; ; page += 1) {
    const listed = await server.call<Array<{ body: string }>>(
      'GET',
      `${pathname}/issues?state=all&limit=50&page=${page}`,
    );
    if (listed.length === 0) break;
    keys.push(...listed.map((issue) => issue.body));
  }
  const jobs = await Promise.all((await client.items(batch_id)).map(({ job_id }) => client.job(job_id!)));
  const seen = jobs.map((job) => ({ ...job, copies: keys.filter((key) => key === job.idempotency_key).length }));
  const count = (test: (job: (typeof seen)[number]) => boolean) => seen.filter(test).length;
  const once = count(({ state, copies }) => state === 'succeeded' && copies === 1);
  const held = count(({ state }) => state === 'held');
  const twice = count(({ copies }) => copies > 1);
  const lost = count(({ state, copies }) => state !== 'held' && copies === 0);
  scene.check(
    once + held === issues && twice === 0,
    `${indexer}: Gitea lists each issue exactly once, or its job is held`,
    `${once} once, ${held} held, ${twice} twice, ${lost} lost, in ${inSeconds(tookMs)}`,
  );
  const asked = count(({ reconciliations }) => reconciliations.length > 0);
  const found = (verdict: string) =>
    count(({ reconciliations }) => reconciliations.some((each) => each.verdict === verdict));
  scene.check(
    asked > 0,
    `${indexer}: the kills leave outcomes unknown`,
    `${asked} jobs asked, ${found('applied')} applied, ${found('absent')} absent`,
  );
  if (indexer === 'db') scene.check(held === 0, 'db: no job is held', `${held} held`);
  else scene.note(`Gitea has the issues of ${count(({ state, copies }) => state === 'held' && copies > 0)} held jobs`);
  // Without this control, a search that never finds anything would pass.
  let [own, foreign] = [0, 0];
  for (const { idempotency_key: key } of items) {
    const hits = await server.call<Array<{ body: string }>>(
      'GET',
      pathname + definition.reconcile.path.replace('{key}', key),
    );
    if (hits.some((issue) => issue.body === key)) own += 1;
    if (hits.some((issue) => issue.body !== key)) foreign += 1;
  }
  scene.check(
    own > 0 && foreign === 0,
    `${indexer}: the search finds an issue only by its own key`,
    `${own} of ${keys.length} issues found, ${foreign} keys with other hits`,
  );
  await stop();
  await server.kill();
}

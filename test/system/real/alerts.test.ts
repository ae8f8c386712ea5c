/**
 * Every alert of `deploy/alerts.yml` in a staged incident: real processes, a real Prometheus, and only the times made shorter.
 * Needs Prometheus (Debian package `prometheus`).
 */
import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { numberedItems } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { addUpstream } from '../../support/fleet.ts';
import { crash, type Service, startService } from '../../support/service.ts';

const port = 39_090;

t.test('each alert fires in its incident', async (t) => {
  const { connectionString: databaseUrl } = await createTestDatabase(t, { breaks: 'all' });
  const api = await startService(t, { databaseUrl, env: { SLUICE_ROLES: 'api' } });
  const worker = await startService(t, { databaseUrl });
  const firing = await startPrometheus(t, [api, worker]);
  const fires = (alert: string) => eventually(`${alert} fires`, async () => (await firing()).includes(alert), 60_000);
  const { client } = api;

  const submit = (upstream: string, count: number) => client.submit(upstream, numberedItems(upstream, count));
  await addUpstream(t, client, 'silent', {
    upstream: { rules: [{ answer: { ending: 'stalled' } }] },
    definition: { timeout_ms: 20_000 },
  });
  await submit('silent', 1);
  await fires('SluiceNoCallEnds');

  await addUpstream(t, client, 'strict', { upstream: { rules: [{ answer: { status: 422 } }] } });
  await addUpstream(t, client, 'busy', { upstream: { rules: [{ answer: { status: 429 } }] } });
  await addUpstream(t, client, 'lossy', {
    upstream: { rules: [{ answer: { reset: 'after_effect' } }] },
    definition: { on_unknown: 'hold' },
  });
  for (const upstream of ['strict', 'busy', 'lossy']) await submit(upstream, 5);
  await client.admin.queues.put('idle', {});
  await client.admin.queues.pause('idle', { reason: 'a test' });
  for (const alert of ['SluiceManyFailures', 'SluiceQuotaDisagrees', 'SluiceDecisionNeeded', 'SluiceForgottenPause'])
    await fires(alert);

  await crash(worker);
  // The worker tries ten times a second, and the incident must outlast the wait of the alert.
  const broken = '57P01*1000';
  const forgetful = await startService(t, {
    databaseUrl,
    env: { NODE_ENV: 'test', SLUICE_FAULT_POINTS: `settle.before=${broken}`, PORT: new URL(worker.url).port },
  });
  await addUpstream(t, client, 'fine');
  await submit('fine', 1);
  await fires('SluiceOutcomesNotWritten');

  await crash(forgetful);
  await addUpstream(t, client, 'left');
  await submit('left', 1);
  await fires('SluiceWorkDoesNotStart');
  await crash(api);
  await fires('SluiceNoData');
});

/** Gives a function that lists the alerts that fire. */
async function startPrometheus(t: Test, services: readonly Service[]): Promise<() => Promise<string[]>> {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-prometheus-'));
  const rules = await readFile(new URL('../../../deploy/alerts.yml', import.meta.url), 'utf8');
  const short = rules
    .replaceAll(/for: \w+/g, 'for: 2s')
    .replaceAll(/\[(15m|1h)\]/g, '[8s]')
    .replace('> 60', '> 3')
    .replace('> 120', '> 20');
  const targets = services.map(({ url }) => new URL(url).host);
  await writeFile(join(folder, 'alerts.yml'), short);
  await writeFile(
    join(folder, 'prometheus.yml'),
    JSON.stringify({
      global: { scrape_interval: '1s', scrape_timeout: '1s', evaluation_interval: '1s' },
      rule_files: ['alerts.yml'],
      scrape_configs: [{ job_name: 'sluice', static_configs: [{ targets }] }],
    }),
  );
  const flags = [`--config.file=${folder}/prometheus.yml`, `--storage.tsdb.path=${folder}/data`];
  const child = spawn('prometheus', [...flags, `--web.listen-address=127.0.0.1:${port}`], { stdio: 'ignore' });
  const ended = new Promise((resolve) => child.once('exit', resolve));
  t.teardown(async () => {
    child.kill();
    await ended;
    await rm(folder, { recursive: true, force: true });
  });
  return async () => {
    const answer = await fetch(`http://127.0.0.1:${port}/api/v1/alerts`).catch(() => undefined);
    if (answer?.ok !== true) return [];
    const { data } = (await answer.json()) as {
      data: { alerts: Array<{ state: string; labels: { alertname: string } }> };
    };
    return data.alerts.filter(({ state }) => state === 'firing').map(({ labels }) => labels.alertname);
  };
}

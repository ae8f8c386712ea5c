/**
 * Two replicas make 1,000 calls with tokens of 6 s from Django OAuth Toolkit, five times. Each refresh ends the old access token,
 * so calls in flight get a 401. Needs Debian's python3-django-oauth-toolkit and python3-djangorestframework.
 */
// cspell:ignore djangorestframework
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { systemClock as clock } from '../../src/system/clock.ts';
import { numberedItems } from '../support/client.ts';
import { encryptionEnv } from '../support/oauth-accounts.ts';
import { inSeconds, type Scene } from './scene.ts';

const [tokenSeconds, jobs, runs] = [6, 1_000, 5];
/** So that a run needs several tokens. */
const perSecond = 50;

type Counts = Readonly<Record<string, number | undefined>>;

export async function djangoOauth(scene: Scene): Promise<void> {
  const url = await startDjango(scene);
  const ask = async <T>(method: string, path: string) => (await (await fetch(`${url}${path}`, { method })).json()) as T;
  const { client } = await scene.startFleet({ replicas: 2, env: encryptionEnv });
  // With one attempt, a job fails if a refused token costs it one.
  await client.putUpstream('api', url, { timeout_ms: 30_000, retry: { max_attempts: 1 } });
  await client.putRateLimit('pace', { limit: perSecond, per: 1, upstreams: ['api'] });
  const oauthClient = { token_url: `${url}/token`, client_id: 'sluice', client_secret: 'secret-of-the-test-client' };
  for (let run = 1; run <= runs; run += 1) {
    const account = `user-${run}`;
    const credentials = { type: 'oauth2_refresh_token', ...oauthClient, ...(await ask<object>('POST', '/consent')) };
    await client.call('PUT', `/admin/upstreams/api/accounts/${account}`, { body: { credentials } });
    const [before, startMs] = [await ask<Counts>('GET', '/counts'), clock.monotonicMs()];
    const items = numberedItems(account, jobs).map((item) => ({ ...item, partition_key: account, path: '/api' }));
    const { batch_id } = await client.submit('api', items);
    const batch = await client.waitForBatch(
      batch_id,
      120_000,
      (now) => now.status === 'completed' || now.held_by != null,
    );
    const after = await ask<Counts>('GET', '/counts');
    const count = (kind: string) => (after[kind] ?? 0) - (before[kind] ?? 0);
    scene.check(
      batch.jobs.succeeded === jobs && count('api 200') === jobs,
      `run ${run}: every job succeeds once`,
      `${batch.jobs.succeeded} of ${jobs} in ${inSeconds(clock.monotonicMs() - startMs)}, ${count('api 200')} accepted calls`,
    );
    scene.check(
      count('api 401') > 0 && count('token 400') === 0,
      `run ${run}: refreshes end tokens in use, and none is refused`,
      `${count('token 200')} tokens, ${count('api 401')} calls with a 401, ${count('token 400')} refused refreshes`,
    );
  }
}

/** Returns its URL. */
async function startDjango({ stage }: Scene): Promise<string> {
  const script = fileURLToPath(new URL('django-oauth.py', import.meta.url));
  const django = spawn('/usr/bin/python3', [script, stage.folder, String(tokenSeconds)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(django, 'exit');
  stage.onClose(async () => {
    django.kill();
    await ended;
  });
  for await (const port of createInterface(django.stdout)) return `http://127.0.0.1:${port}`;
  throw new Error('Django did not start; install python3-django-oauth-toolkit and python3-djangorestframework');
}

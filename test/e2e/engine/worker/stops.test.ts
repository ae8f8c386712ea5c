/** Credentials that have expired: three workers, one batch, and an upstream that lets nobody in until they are new. */

import t from 'tap';
import type { WorkerPool } from '../../../../src/engine/worker/worker-pool.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { expectError } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { recordingServer } from '../../../support/vault-api.ts';
import { startWorker } from '../../../support/worker.ts';

expectError(t, /their lanes? stop/);

t.test(
  'a 401 stops a lane of 200 jobs after at most the calls in flight, in all replicas; with new credentials a resume finishes them',
  async (t) => {
    const replicas = 3;
    const concurrency = 8;
    const upstream = await recordingServer(t, ({ headers }) =>
      headers.authorization === 'Bearer new-credential'
        ? {}
        : { status: 401, headers: { 'www-authenticate': 'Bearer' } },
    );
    const keysWith = (secret: string) =>
      upstream.calls.flatMap(({ headers }) =>
        headers.authorization === `Bearer ${secret}` ? headers['idempotency-key'] : [],
      );
    const intake = await useIntake(t);
    await intake.putUpstream('api', {
      base_url: upstream.url,
      allow_private_addresses: true,
      headers: { authorization: 'Bearer ${API_KEY}' },
    });
    let secret = 'old-credential';
    const { connectionString } = intake;
    const workers: WorkerPool[] = [];
    for (let replica = 0; replica < replicas; replica += 1) {
      workers.push(await startWorker(t, { connectionString, concurrency, readSecret: () => secret }));
    }
    // As notifications do it in a service.
    const wake = () => workers.forEach((worker) => void worker.wake());
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
    const { body } = await intake.post({ defaults, items: keys.map((key) => ({ idempotency_key: key })) });
    wake();
    const path = `/v1/batches/${body.batch_id}`;
    const read = async () =>
      (await intake.get<{ jobs: { ready: number }; status: string; held_by: unknown }>(path)).body;
    const resume = async () => {
      const { statusCode } = await intake.app.app.inject({ method: 'POST', url: `${path}/resume` });
      wake();
      return statusCode;
    };
    const stopped = () =>
      eventually('the lane to be stopped', async () => {
        const { held_by, jobs } = await read();
        return held_by !== null && jobs.ready === keys.length;
      });

    await stopped();
    t.match(
      await read(),
      strictly({ status: 'processing', held_by: { reason: 'stopped', upstream: 'api', status: 401 } }),
    );
    // The calls in flight, and the two other jobs that try.
    const most = replicas * concurrency + 2;
    const first = keysWith('old-credential').length;
    t.ok(first >= 2 && first <= most, `${first} calls`);

    t.equal(await resume(), 200);
    await eventually('it to be refused again', async () => keysWith('old-credential').length > first);
    await stopped();
    const again = keysWith('old-credential').length - first;
    t.ok(again <= most, `${again} calls after a resume with the old credentials`);

    secret = 'new-credential';
    t.equal(await resume(), 200);
    await eventually('the end of the batch', async () => (await read()).status === 'completed');
    t.match(await read(), strictly({ jobs: { succeeded: keys.length, held: 0 }, held_by: null }));
    t.same(keysWith('new-credential').sort(), [...keys].sort(), 'each once');
    t.same(await intake.database.query('select distinct attempts_used from sluice.done_jobs'), [{ attempts_used: 1 }]);
  },
);

/** A refusal stops a lane only if the credentials are to blame, and then after few calls. */
import t from 'tap';
import { faultPointsOf } from '../../../../support/fault-points.ts';
import { expectError } from '../../../../support/log.ts';
import { recordingServer } from '../../../../support/vault-api.ts';
import { numberOf, useStage } from './cases-stage.ts';

expectError(t, /their lanes? stop/);

t.test('two jobs that always get a 401 fail, and the other jobs succeed', async (t) => {
  const host = await recordingServer(t, (call) => ({ status: [3, 4].includes(numberOf(call)) ? 401 : 200 }));
  const stage = await useStage(t, host.url);
  const id = await stage.addJobs('job', 200);
  await stage.work({ concurrency: 32 });
  t.has(await stage.atRest(id), { jobs: { succeeded: 198, failed: 2 }, held_by: null });
});

t.test('if both jobs that try have a 401 of their own too, one resume finishes the batch', async (t) => {
  const host = await recordingServer(t, (call) => ({ status: [0, 1, 19].includes(numberOf(call)) ? 401 : 200 }));
  const stage = await useStage(t, host.url);
  const id = await stage.addJobs('job', 20);
  await stage.work({ concurrency: 1 });
  t.has(await stage.atRest(id), { jobs: { failed: 0 }, held_by: { reason: 'stopped' } });
  await stage.resume(id);
  t.has(await stage.atRest(id), { jobs: { succeeded: 17, failed: 3 }, held_by: null });
  t.same(host.calls.slice(0, 4).map(numberOf), [0, 1, 19, 2], 'the resume tries a job that was never refused');
});

for (const status of [502, 429]) {
  t.test(`a ${status} for the job that tries after a 401 decides nothing`, async (t) => {
    const statuses = [401, status];
    let usual = 401;
    const host = await recordingServer(t, () => ({ status: statuses.shift() ?? usual }));
    const stage = await useStage(t, host.url);
    const id = await stage.addJobs('job', 5);
    await stage.work({ concurrency: 1 });
    t.has(await stage.atRest(id), { jobs: { failed: 0 }, held_by: { reason: 'stopped' } });
    t.equal(host.calls.length, 4, 'the first try is repeated once');
    usual = 200;
    await stage.resume(id);
    t.has(await stage.atRest(id), { jobs: { succeeded: 5 } });
  });
}

t.test('if a stop rule matches every answer, two replicas make one call for each slot, and the tries', async (t) => {
  const host = await recordingServer(t, () => ({ body: { ok: false, error: 'account_inactive' } }));
  const stage = await useStage(t, host.url, { rules: [{ body: { '/error': 'account_inactive' }, then: 'stop' }] });
  const id = await stage.addJobs('job', 200);
  // The database learns of the refusals late, so only the workers can hold the calls back.
  const late = () => stage.work({ concurrency: 32, faultPoints: faultPointsOf('settle.before=pause:300*3') });
  await Promise.all([late(), late()]);
  t.has(await stage.atRest(id), { jobs: { ready: 200 }, held_by: { reason: 'stopped' } });
  t.ok(host.calls.length <= 2 * 32 + 2, `${host.calls.length} calls`);
});

t.test('if a stop rule begins to match in the middle of a batch, each slot makes one more call', async (t) => {
  const accepted = 300;
  let arrived = 0;
  const host = await recordingServer(t, () => ({ body: ++arrived > accepted ? { error: 'account_inactive' } : {} }));
  const stage = await useStage(t, host.url, { rules: [{ body: { '/error': 'account_inactive' }, then: 'stop' }] });
  const id = await stage.addJobs('job', accepted + 200);
  await Promise.all([stage.work({ concurrency: 32 }), stage.work({ concurrency: 32 })]);
  t.has(await stage.atRest(id), { jobs: { succeeded: accepted, ready: 200 }, held_by: { reason: 'stopped' } });
  t.ok(arrived - accepted <= 2 * 32 + 2, `${arrived - accepted} calls`);
});

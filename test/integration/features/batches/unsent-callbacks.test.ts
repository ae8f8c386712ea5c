/** A callback that cannot become a job leaves its reason with the batch. */
import t from 'tap';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { createTestApp } from '../../../support/app.ts';
import { heldUnknown } from '../../../support/claims.ts';
import { defaults } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { useOrderedJobs } from '../../../support/ordered-jobs.ts';

t.test('the batch shows each callback that could not be sent, and why', async (t) => {
  const { database, putUpstream, work } = await useOrderedJobs(t);
  const { app } = await createTestApp(t, database, { signsCallbacks: true });
  const logger = testLogger();
  const get = async (url: string) => (await app.inject(url)).json();
  await putUpstream('hook');
  const callback = { upstream: 'hook', path: '/', events: ['ended', 'needs_action', 'ended_again'] };
  const payload = { callback, defaults, items: [{ idempotency_key: 'a' }] };
  const { batch_id, items } = (await app.inject({ method: 'POST', url: '/v1/batches', payload })).json();
  const act = async (action: string) => {
    await app.inject({ method: 'POST', url: `/v1/jobs/${items[0].job_id}/${action}`, payload: {} });
    await storeCallbacks(database, logger);
  };
  t.equal((await get(`/v1/batches/${batch_id}`)).unsent_callbacks, undefined);

  await app.inject({ method: 'DELETE', url: '/admin/upstreams/hook' });
  await work(heldUnknown);
  await storeCallbacks(database, logger);
  await act('cancel');
  await putUpstream('hook', { accounts: 'required' });
  await act('retry');
  await work();
  await storeCallbacks(database, logger);

  const { callbacks, unsent_callbacks } = await get(`/v1/batches/${batch_id}`);
  const gone = { code: 'unknown_upstream', message: 'there is no upstream hook' };
  t.hasStrict(unsent_callbacks, [
    { event: 'ended_again', code: 'unknown_account' },
    { event: 'ended', ...gone },
    { event: 'needs_action', ...gone },
  ]);
  t.equal(callbacks, undefined);
  t.equal((await get('/v1/batches?callbacks=false')).items.length, 1, 'their batches count as callbacks');

  const headers = { 'idempotency-key': `sluice-callback-${batch_id}-7` };
  const forged = { items: [{ idempotency_key: headers['idempotency-key'], upstream: 'none', path: '/' }] };
  await app.inject({ method: 'POST', url: '/v1/batches', headers, payload: forged });
  t.strictSame((await get(`/v1/batches/${batch_id}`)).unsent_callbacks, unsent_callbacks, "a client's item is none");
});

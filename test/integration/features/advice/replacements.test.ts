/** The advice around an item with `replaces`. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { response } from '../../../support/packed-jobs.ts';

const keyed = { idempotency_header: 'Idempotency-Key' };

t.test('the advice to correct a FIFO job says that the new item goes last', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.putQueue('line', { ordering: 'fifo' });
  await s.add(order('in line', { queue: 'line' }));
  await s.add(order('plain'));
  await s.work(response(422));
  t.match((await s.poll('in line')).advice, /current value.*FIFO lane.*"replaces"/);
  t.notMatch((await s.poll('plain')).advice, /FIFO/);
});

t.test('the search for a refused replacement says that a receipt does not send the correction', async (t) => {
  const s = await useAdvisedJobs(t, { ...keyed, retry: { max_attempts: 2 } });
  await s.add(order('a'));
  await s.work(response(504));
  await s.after(60, response(422));
  t.notMatch((await s.poll('a')).advice, /correction/);
  await s.add(order('corrected', { replaces: 'a' }));
  await s.after(60, response(422));
  t.match(
    (await s.poll('corrected')).advice,
    /replaces a call that may have taken effect.*does not send the correction/,
  );
});

t.test('a step for one job of a group begins with a replacement that comes first in its ordering key', async (t) => {
  const s = await useAdvisedJobs(t, keyed);
  const [a, b, corrected] = ['a', 'b', 'corrected'].map((name) => order(name, { ordering_key: 'record' }));
  await s.add(a, b);
  await s.drain(response(404));
  await s.add({ ...corrected, replaces: 'a' });
  await s.drain(response(404));
  const items = [{ ...corrected, replaces: 'a' }, b].map((item) => ({ upstream: 'api', method: 'POST', ...item }));
  const { batch_id } = await s.send('/v1/batches', { items });
  const sent = [];
  for (const respond of [response(404), created, created]) {
    const [{ method, path, body }] = (await s.get(`/v1/batches/${batch_id}`)).body.advised_requests;
    await s.inject(method, path, body);
    sent.push(await s.drain(respond));
  }
  t.strictSame(sent, [['corrected', 'b'], ['corrected'], ['b']]);
});

t.test('advice that needs the scope admin says so', async (t) => {
  const s = await useAdvisedJobs(t, keyed);
  await s.add(order('a'), order('b'));
  await s.work(response(404));
  t.notMatch((await s.poll('a')).advice, /admin/);
  await s.follow('a', 'cause_fixed');
  await s.work(response(404));
  t.match((await s.poll('a')).advice, /redrive.*scope admin.*explain/);
});

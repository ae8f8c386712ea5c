/** If Sluice cannot tell whether a later job of a FIFO lane has taken effect, the advice asks. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { response } from '../../../support/packed-jobs.ts';

const others = Array.from({ length: 5001 }, (_, at) => order(`${at}`, { queue: 'line', partition_key: 'other' }));

for (const [cause, arrange] of Object.entries({
  'retention may have deleted it': (s) => s.after(8 * 86_400, created),
  'the queue is deleted': (s) => s.inject('DELETE', '/admin/queues/line'),
  'too many jobs have followed': (s) => s.submit(others),
})) {
  t.test(`a later job is assumed if ${cause}`, async (t) => {
    const s = await useAdvisedJobs(t);
    await s.putQueue('line', { ordering: 'fifo' });
    await s.add(order('a', { queue: 'line' }));
    await s.work(response(403));
    t.strictSame(await s.advised('a'), ['cause_fixed: retry a']);
    await arrange(s);
    t.strictSame(await s.advised('a'), ['still_wanted: retry a', 'not_wanted: dismiss a']);
  });
}

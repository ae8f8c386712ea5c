/** The commands name a call by its label, and by its key if it has none. */
import t from 'tap';
import { explanationLines } from '../../../../src/clients/commands/explain.ts';
import { failureLines } from '../../../../src/clients/commands/failure-lines.ts';
import type { Explanation, FailureGroup, Job } from '../../../../src/clients/library/index.ts';

t.test('a cause ends with the label of its example', async (t) => {
  const group = { jobs: 1, upstream: 'crm', reason: 'rejected_by_upstream', status: 422, message: 'No', job_id: 'j' };
  t.strictSame(failureLines([{ ...group, label: 'row 17: Ada' }, { ...group, label: null }, group] as FailureGroup[]), [
    '1 × crm answered 422: No (job j) [row 17: Ada]',
    '1 × crm answered 422: No (job j)',
    '1 × crm answered 422: No (job j)',
  ]);
});

t.test('an explanation begins with the label, and still has the key', async (t) => {
  const job = { job_id: 'j', batch_id: 'b', idempotency_key: 'row-1f', state: 'ready', method: 'PUT', path: '/7' };
  const rest = { upstream: 'crm', reason: null, replaced_by: null, dismissed_at: null, attempts: [] };
  const linesOf = (label: string | null) =>
    explanationLines({ ...job, ...rest, label } as unknown as Job, { waiting_on: [] } as unknown as Explanation);
  const call = 'job j of batch b: PUT /7 at crm';
  t.strictSame(linesOf('row 17: Ada'), ['row 17: Ada: ready', call, 'key row-1f']);
  t.strictSame(linesOf(null), ['row-1f: ready', call]);
});

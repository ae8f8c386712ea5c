/** Each report on calls whose upload has timed out names the two settings that cure it. */
import t from 'tap';
import { notesOf } from '../../../../src/clients/commands/batch-notes.ts';
import { errorAdvice } from '../../../../src/clients/in-process/error-advice.ts';
import { slowUploadText } from '../../../../src/engine/model/jobs/slow-upload.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { order } from '../../../support/looked-up-jobs.ts';

const timeout = 'not finished within 15000 ms';
const slowUpload = `${timeout}${slowUploadText}`;

for (const error of [slowUpload, timeout]) {
  const isUpload = error === slowUpload;
  t.test(
    `the advice for held calls names the upload ${isUpload ? 'if it was slow' : 'in no other case'}`,
    async (t) => {
      const s = await useAdvisedJobs(t);
      await s.add(order('a'), order('b'));
      await s.work({ kind: 'no_answer', reason: 'timeout', error, sentAfterMs: 0 });
      const [batch, failures] = [await s.poll('a'), await s.poll('a', '/failures')];
      t.equal(batch.jobs.held, 2);
      const client = { batchFailures: async () => failures.items };
      const reports = {
        batch: batch.advice,
        failures: failures.items[0].message,
        job: JSON.stringify(await s.job('a', '/explain')),
        overview: (await s.get('/admin/overview')).body.problems.find(({ kind }) => kind === 'held').advice,
        command: (await notesOf(client, batch, { isRun: true })).join('\n'),
      };
      for (const [name, text] of Object.entries(reports))
        t.equal(/upload.*timeout_ms.*max_in_flight/.test(text), isUpload, name, { text });
      t.equal(/^Uploads .*--concurrency.*--timeout/.test(errorAdvice([error]).join()), isUpload, 'without a service');
    },
  );
}

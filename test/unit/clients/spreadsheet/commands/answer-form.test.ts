/** The lines that `sluice run` writes. */
import t from 'tap';
import { openaiForm, plainForm } from '../../../../../src/clients/spreadsheet/commands/answer-form.ts';
import { writeAnswer } from '../../../../../src/features/answer-text/answer-lines.ts';

t.test('both formats find the body behind headers with any names', async (t) => {
  const headers = { link: '<a>; rel="next"}', body: 'x', cursor: 'y' };
  const job = { index: 0, key: 'k', jobId: 'j', state: 'succeeded', reason: null, status: 200, message: null } as const;
  const stored = { ...job, headers, suspect: null, contentType: '', complete: true, body: Buffer.from('{"id":1}') };
  const text = Buffer.concat(writeAnswer(stored, { cursor: 'c' }))
    .toString()
    .trim();
  const line = { answer: JSON.parse(text), text };
  t.has(JSON.parse(plainForm.write(line)), { headers, body: { id: 1 }, cursor: undefined });
  t.same(JSON.parse(openaiForm.write(line)).response.body, { id: 1 });
});

/** The message of a failure comes from the start of the response, because parsing 16 MiB can take 600 MB. */
import t from 'tap';
import { excerptBytes } from '../../../../src/engine/decisions/outcome/answers/excerpt.ts';
import { writeAnswer } from '../../../../src/features/answer-text/answer-lines.ts';

function messageAfter(blanks: number): string {
  const body = Buffer.from(`{${' '.repeat(blanks)}"message":"refused"}`);
  const answer = {
    index: 0,
    key: 'k',
    jobId: 'j',
    state: 'failed',
    reason: null,
    status: 422,
    message: null,
    suspect: null,
    headers: {},
  } as const;
  return Buffer.concat(writeAnswer({ ...answer, contentType: '', complete: true, body }, { fields: ['message'] }))
    .toString()
    .trim();
}

t.test('an export looks for the message only in the excerpt', async (t) => {
  t.equal(messageAfter(excerptBytes - 100), 'refused');
  t.equal(messageAfter(excerptBytes), '{');
});

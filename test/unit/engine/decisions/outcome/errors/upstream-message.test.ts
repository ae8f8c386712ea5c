import t from 'tap';
import { upstreamMessage } from '../../../../../../src/engine/decisions/outcome/errors/upstream-message.ts';

t.test('the message is taken from where APIs put it, the most specific place first', async (t) => {
  const all = { title: 'T', detail: 'D', message: 'M', error: { message: 'E', code: 'x' } };
  t.equal(upstreamMessage(JSON.stringify(all)), 'E');
  t.equal(upstreamMessage(JSON.stringify({ ...all, error: { code: 'x' } })), 'M');
  t.equal(upstreamMessage('{"error":"bad token","detail":"D"}'), 'bad token');
  t.equal(upstreamMessage('{"title":"T","detail":"D"}'), 'D');
  t.equal(upstreamMessage('{"title":"T","detail":""}'), 'T');
});

t.test(
  'an answer without such a member gives its first 200 characters; none, or an empty one, gives null',
  async (t) => {
    t.equal(upstreamMessage('<html>no</html>'), '<html>no</html>');
    t.equal(upstreamMessage('{"error":{"code":7}}'), '{"error":{"code":7}}');
    t.equal(upstreamMessage('["message"]'), '["message"]');
    t.equal(
      upstreamMessage(`{"message":"${'x'.repeat(300)}`),
      `{"message":"${'x'.repeat(188)}`,
      'JSON that was cut off',
    );
    t.equal(upstreamMessage('🙂'.repeat(201)), '🙂'.repeat(200));
    t.equal(upstreamMessage(null), null);
    t.equal(upstreamMessage(''), null);
    t.equal(upstreamMessage(' \n'), null);
  },
);

t.test('listed errors are read with their fields, after the headline', async (t) => {
  const cases: [unknown, string][] = [
    [{ errors: [{ field: 'email', message: 'is invalid' }] }, 'email: is invalid'],
    [{ errors: 'Not Found' }, 'Not Found'],
    [{ errors: ['A', 'A', 'B', 'C', 'D'] }, 'A; B; C'],
    [{ errors: { title: ['is blank'], address: { zip: ['is short'] } } }, 'title: is blank; address.zip: is short'],
    [{ errors: [{ title: 'Invalid', detail: 'is short', source: { pointer: '/name' } }] }, '/name: is short'],
    [{ message: 'Failed', errors: [{ field: 'title', code: 'missing_field' }] }, 'Failed: title: missing_field'],
    [{ error: { message: 'No row', errors: [{ message: 'No row', reason: 'notFound' }] } }, 'No row'],
    [{ error: { message: 'Wait', details: [{ '@type': 'RetryInfo', retryDelay: '3s' }] } }, 'Wait'],
    [{ detail: [{ loc: ['body', 0, 'age'], msg: 'Field required', type: 'missing' }] }, 'body.age: Field required'],
    [{ title: 'Invalid.', 'invalid-params': [{ name: 'age', reason: 'is negative' }] }, 'Invalid. age: is negative'],
    [{ error: 'Bad Request', message: ['age is negative'] }, 'Bad Request: age is negative'],
    [{ errorMessages: [], errors: { summary: 'is required' } }, 'summary: is required'],
    [{ error: 'invalid_token', error_description: 'It has expired' }, 'It has expired'],
    [{ Fault: { Error: [{ Message: 'Duplicate name' }] } }, 'Duplicate name'],
    [[{ message: 'No last name', errorCode: 'MISSING' }], 'No last name'],
    [
      { Message: 'Invalid', Elements: [{ Name: 'Ada', ValidationErrors: [{ Message: 'No city' }] }] },
      'Invalid: No city',
    ],
    [{ errors: [], description: 'A chair' }, '{"errors":[],"description":"A chair"}'],
  ];
  for (const [body, message] of cases) t.equal(upstreamMessage(JSON.stringify(body)), message);
  t.equal(upstreamMessage('<Error><Code>NoKey</Code><Message>No &lt;a&gt;</Message></Error>'), 'NoKey: No <a>');
  t.equal(upstreamMessage(`{"errors":${'['.repeat(9_000)}${']'.repeat(9_000)}}`)!.length, 200);
});

t.test('a mere code or word is followed by the explanation beside it', async (t) => {
  const cases: [unknown, string][] = [
    [{ error: 'forbidden', reason: 'email is not valid' }, 'forbidden: email is not valid'],
    [{ error: 'not_found', reason: 'deleted' }, 'not_found: deleted'],
    [{ error: 'Bad Request', detail: 'age is negative' }, 'Bad Request: age is negative'],
    [{ error: { message: 'E_42', description: 'no such plan' } }, 'E_42: no such plan'],
    [{ message: 'error', error: 'no such plan' }, 'error: no such plan'],
    [{ message: 'Forbidden', reason: 'forbidden' }, 'Forbidden'],
    [{ message: 'E_42', error: 'Bad Request' }, 'E_42'],
    [{ message: 'No such plan', reason: 'NotFound' }, 'No such plan'],
  ];
  for (const [body, message] of cases) t.equal(upstreamMessage(JSON.stringify(body)), message);
  const express = (text: string) => upstreamMessage(`<html><title>Error</title><body><pre>${text}</pre></body></html>`);
  t.equal(express('Cannot POST /orders'), 'Error: Cannot POST /orders');
  t.equal(express('Error: no such plan<br> &nbsp;at app.js:3'), 'Error: no such plan');
});

t.test('a code gets its explanation from each member that explains a suspect success', async (t) => {
  for (const name of ['info', 'error_text', 'statusMessage', 'reject_reason']) {
    const error = { code: 'locked', [name]: 'The page is protected.' };
    for (const body of [{ error }, { errors: [error] }])
      t.equal(upstreamMessage(JSON.stringify(body)), 'locked: The page is protected.');
  }
});

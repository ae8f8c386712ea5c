import t from 'tap';
import { upstreamMessage } from '../../../../src/engine/outcome/upstream-message.ts';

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

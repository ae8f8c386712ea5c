/** The stored part of a response: when it is complete, and that it has no secret, however JSON escapes it. */
import t from 'tap';
import { longEnough } from '../../../../../../src/engine/decisions/credentials/redact-secrets.ts';
import { AnswerBody } from '../../../../../../src/engine/decisions/outcome/answers/answer-body.ts';

function kept(text: string, limit?: number): string {
  const body = new AnswerBody(longEnough(['top/secret+key']), limit);
  body.add(Buffer.from(text));
  return body.finish(true).excerpt;
}

t.test('a body is complete up to the last byte of the limit', async (t) => {
  for (const [text, complete] of [
    ['1234', true],
    ['12345', false],
  ] as const) {
    const body = new AnswerBody([], 4);
    body.add(Buffer.from(text));
    t.hasStrict(body.finish(true), { complete, truncated: !complete }, text);
  }
});

t.test('a secret with JSON escapes is redacted, also across the size limit', async (t) => {
  for (const echo of ['top\\/secret+key', 'top/secret\\u002Bkey', '\\u0074op\\/secret\\u002bkey']) {
    t.equal(kept(`"é ${echo}"`), `"é ${'*'.repeat(echo.length)}"`);
    t.equal(kept(echo, 2), '**');
  }
  t.equal(kept('top\\/secret+Key'), 'top\\/secret+Key');
});

t.test('a long body keeps no secret, wherever its pieces end', async (t) => {
  const unit = (...secrets: string[]) => Buffer.from(`${secrets.join(' ')} text `.repeat(20_000));
  const expected = unit('*'.repeat(18), '*'.repeat(11));
  for (const pieceBytes of [65_536, 50_001, 300_007]) {
    const sent = unit('my-short/word-long', 'short\\/word');
    const body = new AnswerBody(['my-short/word-long', 'short/word'], sent.length);
    for (let at = 0; at < sent.length; at += pieceBytes) body.add(sent.subarray(at, at + pieceBytes));
    t.ok(body.finish(true).body.equals(expected), `pieces of ${pieceBytes} bytes`);
  }
});

t.test('UTF-16 keeps no secret at the end of a piece, or where the body breaks off', async (t) => {
  const unit = (secret: string) => Buffer.from(`${secret} text `.repeat(30_000) + secret.slice(0, 6), 'utf16le');
  const sent = unit('top/secret+key');
  const body = new AnswerBody(longEnough(['top/secret+key']), sent.length);
  for (let at = 0; at < sent.length; at += 50_001) body.add(sent.subarray(at, at + 50_001));
  t.ok(body.finish(false).body.equals(unit('*'.repeat(14))));
});

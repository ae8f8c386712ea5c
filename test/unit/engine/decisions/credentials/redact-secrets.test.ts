import t from 'tap';
import { longEnough, redactText } from '../../../../../src/engine/decisions/credentials/redact-secrets.ts';

t.test('a secret as long as a field is found in any escapes, and only as a whole', async (t) => {
  const secret = `${'+'.repeat(8_000)}end`;
  const escaped = secret.replaceAll('++', '+%2b');
  t.equal(redactText(`a ${escaped} b ${escaped}`, longEnough([secret])), 'a ******** b ********');
  const cut = escaped.slice(0, 200);
  t.equal(redactText(cut, longEnough([secret])), cut);
});

t.test('a part of a secret that looks like an escape is found at every position', async (t) => {
  const secrets = Array.from({ length: 70 }, (_, at) => `${'a'.repeat(at)}%25/-after`);
  const redacted = secrets.map((secret) => redactText(secret.replace('/', '\\/'), longEnough([secret])));
  t.strictSame([...new Set(redacted)], ['********']);
});

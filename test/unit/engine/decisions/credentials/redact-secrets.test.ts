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

t.test('a text with escapes costs no pattern, unless it may have the secret', async (t) => {
  const secrets = longEnough(['k3J/9x+Qm2Zp7w==']);
  const patterns = t.capture(globalThis, 'RegExp', RegExp);
  const other = '{"url":"https:\\/\\/a.example\\/Zo\\u00eb"}';
  t.equal(redactText(other, secrets), other);
  t.equal(patterns().length, 0);
  for (const escaped of ['k3J\\/9x\\u002BQm2Zp7w==', '\\u006b3J/9x+Qm2Zp7w=='])
    t.equal(redactText(escaped, secrets), '********');
});

t.test('a secret is found in JSON that stands inside a JSON string', async (t) => {
  const secret = 'tk_Zq9/Wv7+Lm3xRt/8Kp==';
  for (const once of [secret.replaceAll('/', '\\/'), secret.replaceAll('+', '\\u002B')]) {
    const twice = JSON.stringify(once);
    for (const text of [twice, twice.replaceAll('/', '\\/')])
      t.equal(redactText(text, longEnough([secret])), '"********"');
  }
});

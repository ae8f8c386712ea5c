import t from 'tap';
import { buildReplacement, draftReplacement } from '../../../../../src/clients/dashboard/pages/replacement.ts';

const nowMs = Date.parse('2026-06-01T00:00:00Z');
const submitted = (fields: string) => buildReplacement(draftReplacement(`{"job_id":"7",${fields}}`, nowMs), 'old');
const batchWith = (fields: string) => `{"items":[{"idempotency_key":"replaces-7",${fields},"replaces":"old"}]}`;

t.test('a replacement keeps the request, with the digits of long numbers and an empty body', async (t) => {
  for (const body of ['{"id":9007199254740993,"price":1.50}', 'null', '{}']) {
    const fields = `"path":"/a","body":${body},"partition_key":"shop","expires_at":"2026-07-01T00:00:00Z"`;
    t.equal(submitted(fields), batchWith(fields));
  }
});

t.test('it leaves out results, unset fields and times that have passed', async (t) => {
  const fields = '"path":"/a","state":"expired","priority":0,"label":null,"expires_at":"2026-05-01T00:00:00Z"';
  t.equal(submitted(fields), batchWith('"path":"/a"'));
});

t.test('a masked header or a text that is no item is not submitted', async (t) => {
  t.throws(() => submitted('"headers":{"x-shop":"***"}'), /header x-shop/);
  for (const draft of ['', '[]', '{},{}']) t.throws(() => buildReplacement(draft, 'old'), /Correct the item/);
});

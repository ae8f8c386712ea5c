/** What a client gives as a body is what the upstream gets, to the byte: through intake, store, claim and socket. */

import t from 'tap';
import type { BatchStatus } from '../../../../../support/client.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { useIntake } from '../../../../../support/intake.ts';
import { strictly } from '../../../../../support/patterns.ts';
import { startRecordingApi } from '../../../../../support/recording-api.ts';
import { startWorker } from '../../../../../support/worker.ts';

t.test('bodies come out byte for byte (brianc/node-postgres#2385, drizzle-team/drizzle-orm#5139)', async (t) => {
  const { url: base_url, seen } = await startRecordingApi(t);
  const intake = await useIntake(t);
  await intake.putUpstream('raw', { base_url, allow_private_addresses: true });

  /** As it is sent to us in JSON, and the bytes that the upstream must see. */
  const bodies: Array<[key: string, member: string, bytes: string]> = [
    ['number-in-text', '"body":"10.5"', '"10.5"'],
    ['object-in-text', String.raw`"body":"{\"a\":1}"`, String.raw`"{\"a\":1}"`],
    ['nul', String.raw`"body":"a\u0000b"`, String.raw`"a\u0000b"`],
    ['lone-surrogate', String.raw`"body":["\ud800","\udfff"]`, String.raw`["\ud800","\udfff"]`],
    ['emoji', '"body":"😀 ü \u2028"', '"😀 ü \u2028"'],
    ['escaped-emoji', String.raw`"body":"\ud83d\ude00"`, String.raw`"\ud83d\ude00"`],
    ['empty-object', '"body":{}', '{}'],
    ['empty-array', '"body":[]', '[]'],
    ['null', '"body":null', 'null'],
    ['false', '"body":false', 'false'],
    ['zero', '"body":0', '0'],
    ['empty-string', '"body":""', '""'],
    ['order', '"body":{"b":1,"a":{"d":[1,2,{}],"c":null}}', '{"b":1,"a":{"d":[1,2,{}],"c":null}}'],
    ['largest-integer', '"body":[9007199254740991,-9007199254740991]', '[9007199254740991,-9007199254740991]'],
    ['proto', '"body":{"__proto__":{"a":1},"constructor":"x"}', '{"__proto__":{"a":1},"constructor":"x"}'],
    ['large-integer-text', String.raw`"body_text":"{\"id\": 9007199254740993 }"`, '{"id": 9007199254740993 }'],
    ['text', String.raw`"body_text":"a\u0000\r\n😀"`, 'a\u0000\r\n😀'],
  ];
  const items = [
    ...bodies.map(([key, member]) => `{"idempotency_key":"${key}",${member}}`),
    '{"idempotency_key":"absent"}',
    '{"idempotency_key":"typed","body_text":"<a/>","headers":{"content-type":"application/xml"}}',
  ];
  const { body: batch } = await intake.post(`{"defaults":{"upstream":"raw","path":"/x"},"items":[${items.join(',')}]}`);
  await startWorker(t, intake);
  await eventually('all calls to succeed', async () => {
    const { body } = await intake.get<BatchStatus>(`/v1/batches/${batch.batch_id}`);
    return body.jobs.succeeded === items.length;
  });

  const received = new Map(
    seen.map(({ headers, body }) => [
      headers['idempotency-key'],
      { bytes: Buffer.from(body, 'latin1'), type: headers['content-type'], length: headers['content-length'] },
    ]),
  );
  for (const [key, , expected] of bodies) {
    const bytes = Buffer.from(expected, 'utf8');
    t.same(received.get(key)?.bytes, bytes, key);
    t.equal(received.get(key)?.length, String(bytes.length));
  }
  t.match(received.get('order')?.type, strictly('application/json'));
  t.match(received.get('typed'), strictly({ bytes: Buffer.from('<a/>'), type: 'application/xml' }));
  t.match(received.get('absent'), strictly({ bytes: Buffer.alloc(0), type: undefined }));
});

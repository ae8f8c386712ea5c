/** What an earlier release has accepted is recognised, although that release rounded numbers. New requests are exact. */
import t from 'tap';
import type { BatchAnswer, VerdictItem } from '../../../support/client.ts';
import { type Intake, useIntake } from '../../../support/intake.ts';

/** Computed by `readSubmission` and `readLine` of the commits 0b6f7a3 and 95eb092, which agree, for `batchOf` and `lineOf`. */
const earlier = [
  {
    body: '{"b":10.10,"a":"\\u00fc","2":[1E2,-0]}',
    item: '403e082759048937005f2a61fca10a7ec213883b0a4aa100b9992cc9ed8895ee',
    batch: 'c5d640ed9576ab37a495a68a86a03f8ffcd366067c08a201ec500a13772f7a91',
    line: 'e3a389d81268b6d5dae2626ad84882b819a95e62533bcca380d27995a10e0683',
  },
  {
    body: '{"eth":1.123456789012345678}',
    item: '56d670d99f233b9eab9ec96d3a110691a4f8cb718fa88e9ec590ed1a40e98f75',
    batch: 'cf75d58a7b98146a121dbbdf9b1298d78804729a34a54c14d1ea01a2dfd0231c',
    line: 'cdc9cd82725b00dbe81c28a2ede44612bc9bbee5c76c17b33d530042bce32406',
  },
  {
    body: '[1e-400,0.10000000000000000001]',
    item: '20920b8fe346f2e4d3abdcddc596747da09d1e7e72c611d4e54b93bd0b017b70',
    batch: '07282784be5a9317bec934a9afe8f3d2a1383f0deff7e7538dd76bf0b96abf57',
    line: 'c8f62b114c11c3dc326aa787e05defa6da12dd6262dcb2a945281ae146ad03fc',
  },
  {
    body: '[1.2345678901234567891e19,1e300]',
    item: '5b12b6a3da7afa9006fe864947574a95945fd7e221a309092f1e3cb87c633d3e',
    batch: '04dab1bd5b310ada797a52aa3a25f67a8350f7e88f0f59e50bf08f7c465265b9',
    line: '1552527de608ab04b0e3cb5c515a6cbca35c21aa5292bbb9320bdb0aef5df5d5',
  },
  {
    body: '{"a":12345678901234567890,"a":1}',
    item: 'c5e0b3ec59cccbdeb00d2da074d5921e228257cb94d9365d2d0382ac248c2f5e',
    batch: 'cfc270a0c5b50f26b33ae93625f718c0026d645d2f86a8826159faa0f054c8a2',
    line: 'e095f80de0f0dfcb0a813022d164996c4886c210f16d63366d08a2ee24269c4f',
  },
];

const lineOf = (body: string, key?: string) => `{${key ? `"idempotency_key":"${key}",` : ''}"body":${body}}`;
const batchOf = (...lines: string[]) =>
  `{"derive_keys":true,"defaults":{"upstream":"api","path":"/charges"},"items":[${lines}]}`;
const verdictsOf = async ({ post }: Intake, ...lines: string[]) =>
  (await post(batchOf(...lines))).body.items.map(({ verdict }) => verdict);

async function stream({ app }: Intake, line: string, key: string): Promise<VerdictItem & { error?: object }> {
  const { body } = await app.app.inject({
    method: 'POST',
    url: '/v1/batches?upstream=api&path=/charges&derive_keys=true',
    headers: { 'content-type': 'application/x-ndjson', 'idempotency-key': key },
    payload: line,
  });
  return JSON.parse(body.split('\n')[0]!);
}

/** Gives a stored key the form that an earlier release has written. */
async function makeEarlier({ database }: Intake, { job_id }: VerdictItem, fingerprint: string) {
  await database.query(
    `update sluice.idempotency_keys set fingerprint = decode($2, 'hex'), exact_numbers = default where job_id = $1`,
    [job_id, fingerprint],
  );
}

t.test('an item of an earlier release is a duplicate, with a given or a derived key', async (t) => {
  const intake = await useIntake(t);
  for (const [at, { body, item }] of earlier.entries()) {
    for (const given of [`given-${at}`, undefined]) {
      const key = given ?? `sluice-${item}`;
      const [stored] = await intake.submit([{ idempotency_key: key }]);
      await makeEarlier(intake, stored!, item);
      const expected = { verdict: 'duplicate', job_id: stored!.job_id, idempotency_key: key };
      const line = lineOf(body, given);
      t.has((await intake.post(batchOf(line))).body.items[0], expected, line);
      t.has(await stream(intake, line, key), expected);
      const dry = await intake.app.app.inject({
        method: 'POST',
        url: '/v1/batches?dry_run=true',
        headers: { 'content-type': 'application/json' },
        payload: batchOf(line),
      });
      t.has(dry.json<BatchAnswer>().items[0], expected);
    }
  }
  t.same(await verdictsOf(intake, lineOf('{"eth":1.223456789012345678}', 'given-1')), ['conflict']);
  t.equal(await intake.count('jobs'), 2 * earlier.length);
});

t.test('with_partition does not give all accounts the derived key of an earlier release', async (t) => {
  const intake = await useIntake(t);
  const { body, item } = earlier[1]!;
  const [stored] = await intake.submit([{ idempotency_key: `sluice-${item}` }]);
  await makeEarlier(intake, stored!, item);
  const batch = batchOf(`{"partition_key":"a","body":${body}}`, lineOf(body)).replace('true', '"with_partition"');
  t.same(
    (await intake.post(batch)).body.items.map(({ verdict }) => verdict),
    ['accepted', 'duplicate'],
  );
});

t.test('a batch and a stream of an earlier release are replayed under their request key', async (t) => {
  for (const { body, item, batch, line } of earlier) {
    const intake = await useIntake(t);
    const post = () => intake.post(batchOf(lineOf(body)), { 'idempotency-key': 'batch' });
    const { body: first } = await post();
    await stream(intake, lineOf(body), 'stream');
    await makeEarlier(intake, first.items[0]!, item);
    await intake.database.query(
      `update sluice.batches set request_fingerprint = decode($1, 'hex') where request_key = 'batch'`,
      [batch],
    );
    await intake.database.query(`update sluice.stored_items set line = decode($1, 'hex') where line is not null`, [
      line,
    ]);
    t.has((await post()).body, { batch_id: first.batch_id, replayed: true }, body);
    t.has(await stream(intake, lineOf(body), 'stream'), { replayed: true });
  }
});

t.test('new requests that differ only in digits that a double loses are different', async (t) => {
  const intake = await useIntake(t);
  for (const numbers of [
    ['1.1234567890123457', '1.123456789012345678', '1.123456789012345679'],
    ['1290384756102938400', '1290384756102938477', '1290384756102938478'],
  ]) {
    for (const [at, number] of numbers.entries()) {
      const key = `key-${numbers[0]}`;
      t.same(await verdictsOf(intake, lineOf(number, key), lineOf(number)), [
        at === 0 ? 'accepted' : 'conflict',
        'accepted',
      ]);
      t.same(await verdictsOf(intake, lineOf(` ${number}e0`)), ['duplicate']);
      const { status } = await intake.post(batchOf(lineOf(`[${number}]`)), { 'idempotency-key': `batch-${key}` });
      t.equal(status, at === 0 ? 202 : 422);
      const expected = at === 0 ? { verdict: 'accepted' } : { error: { code: 'resume_mismatch' } };
      t.has(await stream(intake, lineOf(`[[${number}]]`), `stream-${key}`), expected);
    }
  }
});

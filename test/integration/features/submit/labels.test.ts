/** A label is shown with its item and its job, and does not decide whether two requests are the same. */
import t from 'tap';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { readLine } from '../../../../src/features/submit/ndjson/read-line.ts';
import { readSubmission } from '../../../../src/features/submit/read-submission.ts';
import { canonicalJson } from '../../../../src/system/json/canonical-json.ts';
import { sha256 } from '../../../../src/system/sha256.ts';
import { heldUnknown, newWorker, settleRow } from '../../../support/claims.ts';
import { defaults, type Intake, submissionOf, useIntake } from '../../../support/intake.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

async function stream({ app }: Intake, items: readonly object[], key: string) {
  const { body, headers } = await app.app.inject({
    method: 'POST',
    url: '/v1/batches?upstream=api&path=/charges',
    headers: { 'content-type': 'application/x-ndjson', 'idempotency-key': key },
    payload: items.map((item) => JSON.stringify(item)).join('\n'),
  });
  return { id: String(headers['sluice-batch-id']), lines: linesOf(body) };
}

function linesOf(text: string): Json[] {
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

t.test('a label has up to 200 code points that can be stored', async (t) => {
  const issuesOf = (label: unknown, more = {}) =>
    submissionOf([{ idempotency_key: 'a', label, ...more }]).items[0]!.issues.map(
      ({ pointer, message }) => `${pointer} ${message}`,
    );
  for (const more of [{}, { method: 'PUT' }]) {
    for (const label of ['😀'.repeat(200), 'a'.repeat(200), '', null]) t.strictSame(issuesOf(label, more), []);
    for (const label of ['😀'.repeat(201), 'a'.repeat(201)]) {
      t.strictSame(issuesOf(label, more), ['/items/0/label must have at most 200 Unicode code points']);
    }
    t.strictSame(issuesOf('a\0', more), ['/items/0/label must not have the character U+0000']);
    t.strictSame(issuesOf('\ud800', more), ['/items/0/label must not have lone surrogates']);
    t.strictSame(issuesOf(7, more), ['/items/0/label must be a string']);
  }
  t.throws(() => submissionOf([{}], { defaults: { label: 'a' } }), /no field "label"/);
});

t.test('a batch and a line have the hashes that they have without labels, in every spelling', async (t) => {
  const context = { queue: 'default', deriveKeys: true, defaults };
  const forms = [
    (value: object) => JSON.stringify(value),
    (value: object) => JSON.stringify(value, null, 2),
    (value: object) => JSON.stringify(value).replace(/([:,])(?=["{[])/g, '$1 '),
    (value: object) => JSON.stringify(value).replaceAll('"label"', '"l\\u0061bel"'),
  ];
  // Requests with these numbers are compared by value, by exact digits, and by their text.
  for (const number of ['5', '1.123456789012345678', '12345678901234567890']) {
    for (const form of forms) {
      const write = (value: object) => form(value).replaceAll('"N"', number);
      const hashesOf = (item: object, only: object) => {
        const read = readSubmission(write({ derive_keys: true, defaults, items: [item, only, item] }));
        const { fingerprint, roundedFingerprint } = read.fingerprint();
        const line = readLine({ kind: 'line', bytes: Buffer.from(write(item)) }, 0, context);
        const keys = [read.submission.items[0]!.key, line.item.key];
        return [fingerprint, roundedFingerprint, line.sha256, line.roundedSha256, ...keys];
      };
      const [method, body] = ['PUT', { n: 'N', label: 'of the body' }];
      const plain = hashesOf({ method, body }, {});
      for (const label of ['a "}" b', null]) {
        for (const item of [
          { label, method, body },
          { method, label, body },
          { method, body, label },
        ]) {
          t.strictSame(hashesOf(item, { label }), plain, write(item));
        }
      }
      t.not(hashesOf({ method, body: { ...body, label: 'other' } }, {})[0], plain[0], 'the body counts');
    }
  }
});

t.test('labels in the service', async (t) => {
  const intake = await useIntake(t);
  const { database, post } = intake;
  const get = async (path: string): Promise<Json> => (await intake.get(path)).body;
  const labelsOf = async (path: string) => (await get(path)).items.map(({ label }: Json) => label);
  const worker = await newWorker(database);
  const odd = 'row 5: "{NULL}", \\ \n 😀';
  const itemsOf = (prefix: string) => [
    { idempotency_key: `${prefix}-failed`, label: 'row 2' },
    { idempotency_key: `${prefix}-failed`, label: 'row 3' },
    { idempotency_key: `${prefix}-failed`, body: 1, label: 'row 4' },
    { idempotency_key: `${prefix}-bad`, method: 'FETCH', label: odd },
    { idempotency_key: `${prefix}-fine` },
    { idempotency_key: `${prefix}-held`, label: 'row 7' },
    { idempotency_key: `${prefix}-suspect`, label: 'row 8' },
  ];
  const first = (await post({ defaults, items: itemsOf('json') }, { 'idempotency-key': 'json' })).body;
  const streamed = await stream(intake, itemsOf('stream'), 'stream');
  const { jobs } = await claimJobs(database, { workerId: worker, slots: 10 });
  const ends: Json = {
    failed: { next: { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'response' } },
    held: heldUnknown,
  };
  const rows = [];
  for (const job of jobs) {
    const { idempotency_key: key } = await get(`/v1/jobs/${job.jobId}`);
    rows.push(settleRow(job, ends[key.split('-')[1]] ?? {}));
  }
  await settleJobs(database, worker, rows);
  const suspect = { pointer: '/ok', message: 'false', rule: { status: 200, body: { '/ok': false }, then: 'fail' } };
  await database.query(
    `update sluice.done_jobs set suspect = $1 where job_id in (select id from sluice.jobs where label = 'row 8')`,
    [JSON.stringify(suspect)],
  );

  await t.test('each item, job and group shows its label, and a filter selects the failed items', async (t) => {
    const all = ['row 2', 'row 3', 'row 4', odd, null, 'row 7', 'row 8'];
    for (const id of [first.batch_id, streamed.id]) {
      const path = `/v1/batches/${id}`;
      t.strictSame(await labelsOf(`${path}/items`), all);
      const failed = ['row 2', 'row 3', 'row 4', odd, 'row 7'];
      t.strictSame(await labelsOf(`${path}/items?failed=true`), failed);
      t.strictSame(await labelsOf(`${path}/items?failed=true&verdict=accepted`), ['row 2', 'row 7']);
      const headers = { accept: 'application/x-ndjson' };
      const exported = await intake.app.app.inject({ url: `${path}/items?failed=true`, headers });
      t.strictSame(
        linesOf(exported.body).map(({ label }) => label),
        failed,
      );
      t.strictSame((await labelsOf(`${path}/failures`)).sort(), ['row 2', 'row 7']);
      t.strictSame(await labelsOf(`/v1/jobs?batch_id=${id}`), ['row 8', 'row 7', null, 'row 2']);
    }
    t.equal((await get(`/v1/jobs/${first.items[1]!.job_id}`)).label, 'row 2');
    t.strictSame((await labelsOf('/admin/dead-letter/groups')).sort(), ['row 2', 'row 7']);
    t.equal((await get('/admin/dead-letter/groups')).suspects[0].label, 'row 8');
  });

  await t.test('the groups of a later batch show its own labels, and the list marks its suspects', async (t) => {
    const items = ['failed', 'suspect'].map((end) => ({ idempotency_key: `json-${end}`, label: `moved ${end}` }));
    const later = (await post({ defaults, items })).body;
    const groups = await get(`/v1/batches/${later.batch_id}/failures`);
    t.strictSame([groups.items[0].label, groups.suspects[0].label], ['moved failed', 'moved suspect']);
    await post({ defaults, items: [{ idempotency_key: 'json-fine' }] });
    t.strictSame(
      (await get('/v1/batches')).items.map(({ has_suspects }: Json) => has_suspects),
      [false, true, true, true],
    );
  });

  await t.test('with other labels or without them, a batch and a stream are answered again', async (t) => {
    for (const label of ['other', undefined]) {
      const relabelled = (prefix: string) => itemsOf(prefix).map((item) => ({ ...item, label }));
      const { body } = await post({ defaults, items: relabelled('json') }, { 'idempotency-key': 'json' });
      t.strictSame([body.batch_id, body.replayed], [first.batch_id, true]);
      const { lines } = await stream(intake, relabelled('stream'), 'stream');
      t.equal(lines.filter(({ replayed }) => replayed).length, 7);
    }
  });

  await t.test('a request whose labels an earlier release has refused and hashed is answered again', async (t) => {
    const item = { idempotency_key: 'earlier', label: 'a' };
    const batch = { defaults, items: [item] };
    const { batch_id } = (await post(batch, { 'idempotency-key': 'earlier' })).body;
    const { id } = await stream(intake, [item], 'earlier-stream');
    await database.query(`update sluice.batches set request_fingerprint = decode($2, 'hex') where id = $1`, [
      batch_id,
      sha256(canonicalJson(batch)),
    ]);
    await database.query(`update sluice.stored_items set line = decode($2, 'hex') where batch_id = $1`, [
      id,
      sha256(canonicalJson(item)),
    ]);
    t.equal((await post(batch, { 'idempotency-key': 'earlier' })).body.replayed, true);
    t.equal((await stream(intake, [item], 'earlier-stream')).lines[0].replayed, true);
    t.equal((await stream(intake, [{ ...item, body: 1 }], 'earlier-stream')).lines[0].error.code, 'resume_mismatch');
  });
});

/** No rule is skipped for the length of a response: it decides, or the success is suspect. */
import t, { type Test } from 'tap';
import { eventually } from '../../../../../support/eventually.ts';
import { useIntake } from '../../../../../support/intake.ts';
import { strictly } from '../../../../../support/patterns.ts';
import { answer, rawUpstream } from '../../../../../support/raw-upstream.ts';
import { startWorker } from '../../../../../support/worker.ts';

const mebibyte = 1_048_576;
const onErrors = { status: 200, body: { '/results/*/errors': { empty: false } }, then: 'fail' };
const tooLong = { state: 'succeeded', suspect: { message: /answers\.max_bytes/ } };
const failed = { state: 'failed' };
const plain = { state: 'succeeded', suspect: null };

/** JSON of exactly so many bytes, whose last result has these errors. */
function results(bytes: number, errors: readonly string[] = ['refused']): Buffer {
  const text = (rows: string) => JSON.stringify({ results: [{ rows }, { errors }] });
  return answer(200, text('x'.repeat(bytes - text('').length)), ['content-type: application/json']);
}

/** Makes one call for each response, and returns the ended jobs. */
async function run(t: Test, definition: object, responses: readonly Buffer[]) {
  const api = await rawUpstream(t, ({ socket }, request) => {
    socket.on('error', () => undefined).write(responses[Number(/^\w+ \/(\d+)/.exec(request)![1])]!);
  });
  const intake = await useIntake(t);
  await intake.putUpstream('api', { base_url: api.url().href, allow_private_addresses: true, ...definition });
  const worker = await startWorker(t, intake);
  const items = responses.map((_, at) => ({ idempotency_key: `call-${at}`, path: `/${at}` }));
  const { body } = await intake.post({ defaults: { upstream: 'api', method: 'GET' }, items });
  worker.wake();
  const read = async (url: string) => (await intake.app.app.inject({ url })).json();
  const batch = `/v1/batches/${body.batch_id}`;
  await eventually('the batch has ended', async () => (await read(batch)).status === 'completed');
  const jobs = await Promise.all(body.items.map(({ job_id }) => read(`/v1/jobs/${job_id}`)));
  return { jobs, readBatch: (suffix = '') => read(batch + suffix) };
}

t.test('a 2xx that is too long for a rule is suspect, and a file that no rule could match is not', async (t) => {
  const file = answer(200, Buffer.alloc(6 * mebibyte, '%PDF'), ['content-type: application/pdf']);
  const { jobs, readBatch } = await run(t, { rules: [onErrors] }, [
    results(4 * mebibyte),
    results(4 * mebibyte + 1),
    results(4.5 * mebibyte),
    results(9 * mebibyte),
    file,
  ]);
  t.match(jobs, strictly([failed, tooLong, tooLong, tooLong, plain]));
  t.not((await readBatch()).conclusion, 'success');
  t.match(
    (await readBatch('/failures')).suspects,
    strictly([{ jobs: 3, rule: { body: onErrors.body }, rules_at: null }]),
  );
});

for (const keep of ['full', 'excerpt', 'none']) {
  t.test(`rules read up to answers.max_bytes with "keep": "${keep}"`, async (t) => {
    const { jobs } = await run(t, { rules: [onErrors], answers: { keep, max_bytes: 6 * mebibyte } }, [
      results(2 * mebibyte),
      results(6 * mebibyte),
      results(6 * mebibyte, []),
      results(6 * mebibyte + 1),
    ]);
    t.match(jobs, strictly([failed, failed, plain, tooLong]));
  });
}

t.test('rules read 4 MiB, however little is stored', async (t) => {
  const { jobs } = await run(t, { rules: [onErrors], answers: { max_bytes: 100 } }, [results(4 * mebibyte)]);
  t.match(jobs, strictly([failed]));
});

t.test(
  'no later rule makes a plain success or a failure of a response that an earlier rule could not read',
  async (t) => {
    const onId = { body: { '/results/0/rows': { empty: false } }, then: 'success' };
    for (const rules of [
      [onErrors, { status: 200, then: 'success' }],
      [onId, { status: 200, then: 'fail' }],
    ]) {
      const { jobs, readBatch } = await run(t, { rules }, [results(6 * mebibyte)]);
      t.match(jobs, strictly([tooLong]));
      t.equal((await readBatch('/failures')).suspects.length, 1);
    }
  },
);

t.test('a 2xx that breaks off before a rule can read it is suspect, also if only its start is stored', async (t) => {
  const broken = Buffer.from('HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nc\r\n{"results":[\r\nno chunk\r\n');
  const { jobs } = await run(t, { rules: [onErrors], answers: { keep: 'excerpt' } }, [broken]);
  t.match(jobs, strictly([{ state: 'succeeded', suspect: { message: /broke off/ } }]));
});

t.test('a stream that is not read to its end is suspect, unless a rule has found its event', async (t) => {
  const filler = `data: "${'x'.repeat(1000)}"\n\n`.repeat(6_000);
  const refusal = 'data: {"results":[{"errors":["refused"]}]}\n\n';
  const stream = (text: string) => answer(200, text, ['content-type: text/event-stream']);
  const rules = [{ body: { '/spent': true }, then: 'stop', probe_s: 300 }, onErrors];
  const { jobs, readBatch } = await run(t, { rules }, [stream(filler + refusal), stream(refusal + filler)]);
  t.match(jobs, strictly([tooLong, failed]));
  t.match((await readBatch('/failures')).suspects, strictly([{ pointer: '/spent' }]));
});

/** A proxy loses a part of a stream: the client ends with an error, and gives no line the verdict of another. */
import t, { type Test } from 'tap';
import {
  type Line,
  type LineSubmission,
  type LineVerdict,
  SluiceClient,
  type SluiceError,
  SluiceLostLinesError,
} from '../../../../src/clients/library/index.ts';
import { droppingProxy, type Loss } from '../../../support/dropping-proxy.ts';
import { eventually } from '../../../support/eventually.ts';
import { useIntake } from '../../../support/intake.ts';

const defaults = { upstream: 'api', path: '/charges' } as const;
const intake = await useIntake(t);
const baseUrl = await intake.app.app.listen({ host: '127.0.0.1', port: 0 });
t.teardown(() => intake.app.app.server.closeAllConnections());
const direct = new SluiceClient({ baseUrl });

function linesOf(prefix: string, more: object = {}) {
  return Array.from({ length: 10 }, (_, n) => ({ idempotency_key: `${prefix}-${n}`, body: { n }, ...more }));
}

async function behind(t: Test, loss: Loss): Promise<SluiceClient> {
  return new SluiceClient({ baseUrl: (await droppingProxy(t, baseUrl, loss)).url });
}

async function outcomeOf(submission: LineSubmission): Promise<{ verdicts: LineVerdict[]; error?: unknown }> {
  const verdicts: LineVerdict[] = [];
  try {
    for await (const verdict of submission) verdicts.push(verdict);
    return { verdicts };
  } catch (error) {
    return { verdicts, error };
  }
}

t.test('the verdicts end at the gap, and a new key stores each missing line once', async (t) => {
  const cases: Array<[string, Loss, number, number]> = [
    ['middle', { lines: [4, 5, 6] }, 3, 7],
    ['head', { lines: [0] }, -1, 9],
    ['tail', { lines: [8, 9] }, 7, 8],
    ['all', { lines: () => true }, -1, 0],
    ['joined', { join: { from: 2, to: 6, at: '"body"' } }, 2, 6],
  ];
  for (const [name, loss, lastGoodIndex, storedLines] of cases) {
    const client = await behind(t, loss);
    const lines = linesOf(name);
    const submission = client.submitLines(lines, { defaults });
    const { verdicts, error } = await outcomeOf(submission);
    t.ok(error instanceof SluiceLostLinesError, name);
    t.hasStrict(error, { batchId: submission.batchId, sentLines: 10, storedLines, lastGoodIndex, isOrdered: false });
    t.match(String(error), /proxy.*new Idempotency-Key/);
    t.same(
      verdicts.map((verdict) => verdict.idempotency_key),
      lines.slice(0, lastGoodIndex + 1).map((line) => line.idempotency_key),
    );
    t.equal((await client.submitLines(lines, { defaults }).end()).counts.accepted, 10 - storedLines);
  }
});

t.test('a rejection behind the gap is not given to a missing line', async (t) => {
  const client = await behind(t, { lines: [1] });
  const [a, b, c] = linesOf('rejected');
  const { verdicts, error } = await outcomeOf(client.submitLines([a!, b!, '{ no json', c!], { defaults }));
  t.hasStrict(error, { lastGoodIndex: 0, isPlaceKnown: true });
  t.equal(verdicts.length, 1);
});

t.test('with derived keys, the place is unknown and no verdict is given', async (t) => {
  const client = await behind(t, { lines: [4] });
  const lines = linesOf('', { idempotency_key: null });
  const options = { defaults: { ...defaults, derive_keys: true } };
  const { verdicts, error } = await outcomeOf(client.submitLines(lines, options));
  t.hasStrict(error, { sentLines: 10, storedLines: 9, lastGoodIndex: -1 });
  t.match(String(error), /place of the gap is unknown/);
  t.same(verdicts, []);
  t.equal((await outcomeOf(client.submitLines(lines, options))).verdicts.length, 10);
});

t.test('a source may wait for each verdict, also with derived keys and rejections', async (t) => {
  let answered: () => void = () => undefined;
  async function* lines(): AsyncGenerator<Line> {
    for (const line of [{ body: 'turn 1' }, 'no json', { body: 'turn 2' }]) {
      const verdict = new Promise<void>((resolve) => {
        answered = resolve;
      });
      yield line;
      await verdict;
    }
  }
  const submission = direct.submitLines(lines, { defaults: { ...defaults, derive_keys: true } });
  for await (const _verdict of submission) answered();
  t.equal(submission.summary?.counts.total, 3);
});

t.test('the error warns of the order for ordering keys and FIFO queues', async (t) => {
  await direct.admin.queues.put('in-order', { ordering: 'fifo' });
  const client = await behind(t, { lines: [4], when: 'always' });
  for (const submission of [
    client.submitLines(linesOf('keyed', { ordering_key: 'a' }), { defaults }),
    client.submitLines(linesOf('own-queue', { queue: 'in-order' }), { defaults }),
    client.submitLines(linesOf('queue'), { defaults: { ...defaults, queue: 'in-order' } }),
  ]) {
    await t.rejects(submission.end(), { isOrdered: true, message: /after later ones, so check those first/ });
  }
});

t.test('no form of a line looks like a loss', async (t) => {
  const bytes = (text: string) => new TextEncoder().encode(text);
  const lines: Line[] = [
    '\n \t\r\n',
    bytes('\ufeff{"idempotency_key":"bom"}\r\n\r\n'),
    '{"idempotency_key":"two-1"}\n{"body":{"idempotency_key":"inner"},"idempotency_key":"two-2"}',
    '{"idempotency_key":"first","idempotency_key":"last"}',
    '{"idempotency_key":"open","idempotency\\u005fkey":"hidden"}',
    '{"idempotency_key":"\\u00e4\\"\\\\\\/"}',
    '{"idempotency_key":"unset","idempotency_key":null}',
    '{"body":{"idempotency_key":"only inner"}}',
    '{"idempotency_key":"lone \ud800"}',
    ...Array.from(bytes('{ "idempotency_key" : "😀" }\n'), (byte) => Uint8Array.of(byte)),
    bytes('{"idempotency_key":'),
    '"begun as bytes"}',
    '',
    '\ufeff',
    '\u00a0',
    'null',
    '{"idempotency_key":7}',
    '{"idempotency_key":" edge "}',
    Uint8Array.of(0x22, 0xf0, 0x9f, 0x0a),
    ' '.repeat(16 * 2 ** 20),
    ' '.repeat(16 * 2 ** 20 + 1),
    bytes('{"idempotency_key":"no line feed"}'),
  ];
  let sent = 0;
  const onUpload = (count: number) => {
    sent = count;
  };
  const submission = direct.submitLines(lines, { defaults: { ...defaults, derive_keys: true }, onUpload });
  const { verdicts, error } = await outcomeOf(submission);
  t.equal(error, undefined);
  t.hasStrict(submission.summary?.counts, { total: 19, accepted: 12, rejected: 7 });
  t.same([verdicts.length, sent], [19, 19]);
});

t.test('only a list, or the option, asks for a response that waits', async (t) => {
  const proxy = await droppingProxy(t, baseUrl, {});
  const client = new SluiceClient({ baseUrl: proxy.url });
  const lines = linesOf('prefer');
  await client.submitLines(lines, { defaults }).end();
  await client.submitLines(() => lines, { defaults }).end();
  await client.submitLines(lines, { defaults, respondAfterRequest: false }).end();
  await client.submitLines(() => lines, { defaults, respondAfterRequest: true }).end();
  t.same(
    proxy.submissions.map(({ prefer }) => prefer),
    ['respond-after-request', undefined, undefined, 'respond-after-request'],
  );
});

t.test('a gap in an attempt whose response was lost is found by the next attempt', async (t) => {
  const proxy = await droppingProxy(t, baseUrl, { lines: [4] });
  const client = new SluiceClient({
    baseUrl: proxy.url,
    async fetch(url, init) {
      const response = await fetch(url, init);
      if (init?.method !== 'POST' || proxy.submissions.length > 1) return response;
      await response.text();
      throw new Error('cut');
    },
  });
  const options = { defaults, idempotencyKey: 'earlier' };
  const { verdicts, error } = await outcomeOf(client.submitLines(linesOf('earlier'), options));
  const { name, lastGoodIndex, cause } = error as SluiceLostLinesError;
  t.same([name, lastGoodIndex, (cause as SluiceError).code], ['SluiceLostLinesError', 3, 'resume_mismatch']);
  t.equal(verdicts.length, 4);
  // Another run cannot know whether its lines are the same.
  await t.rejects(direct.submitLines(linesOf('earlier'), options).end(), { code: 'resume_mismatch', message: /proxy/ });
});

t.test('after an abort, the batch is found by its key', async (t) => {
  const stop = new AbortController();
  const named: string[] = [];
  async function* lines(): AsyncGenerator<Line> {
    yield* linesOf('aborted');
    await eventually('a line is stored', () => direct.getReceipt('aborted-9').then(Boolean, () => false));
    stop.abort(new Error('enough'));
  }
  const onBatch = (id: string) => named.push(id);
  const submission = direct.submitLines(lines, { defaults, respondAfterRequest: true, signal: stop.signal, onBatch });
  t.equal(await submission.findBatch(), undefined);
  await t.rejects(submission.end(), new Error('enough'));
  const batchId = await submission.findBatch();
  t.same([named, submission.batchId], [[batchId], batchId]);
  t.equal((await direct.getBatch(batchId!)).counts.total, 10);
  const held = 'select from sluice.batch_streams where held_until > clock_timestamp()';
  await eventually('the stream is released', async () => (await intake.database.query(held)).length === 0);
});

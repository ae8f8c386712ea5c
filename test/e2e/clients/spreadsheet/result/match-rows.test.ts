/** The entries of a batch that has fewer items than its file has rows. */
import t from 'tap';
import { SluiceClient } from '../../../../../src/clients/library/index.ts';
import { type EntryText, entriesOf } from '../../../../../src/clients/spreadsheet/result/entries.ts';
import { type Input, rowsByKey, rowsByLabel } from '../../../../../src/clients/spreadsheet/result/match-rows.ts';
import { keyNotSent, withKey } from '../../../../../src/clients/spreadsheet/submission/item-keys.ts';
import { useIntake } from '../../../../support/intake.ts';
import { plan } from '../../../../support/table-plan.ts';
import { all } from '../../../../support/table-samples.ts';
import { thisFile } from '../../../../support/this-file.ts';

const intake = await useIntake(thisFile);
const client = new SluiceClient({ baseUrl: await intake.app.app.listen({ host: '127.0.0.1', port: 0 }) });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const defaults = { upstream: 'api' };
let tables = 0;

/** The calls are in rows 2, 3, 5, 6 and 7. */
async function newTable() {
  const { calls, texts, keys } = await plan('name\nAda\nBob\n\nCyd\nDee\nEve\n', { path: `/people/${tables++}` });
  const lines = await all(calls.labelledItems!());
  const ways = { label: () => rowsByLabel(calls.table!), key: () => rowsByKey(lines, calls) };
  return { lines, unlabelled: texts, keys, ways };
}

async function ended(lines: string[]): Promise<string> {
  return (await client.submitLines(lines, { defaults }).end()).batch_id;
}

async function interrupted(lines: string[]): Promise<string> {
  const stop = new AbortController();
  async function* source() {
    yield* lines;
    await new Promise((resolve) => stop.signal.addEventListener('abort', resolve));
  }
  const submission = client.submitLines(source(), { defaults });
  for await (const { index } of submission) if (index === lines.length - 1) break;
  stop.abort();
  return submission.batchId!;
}

const entries = (batchId: string, rows?: Input['rows']) => entriesOf(client, batchId, 5, { rows });
const keysOf = async (from: AsyncIterable<EntryText>) => (await all(from)).map(({ answer }) => answer.idempotency_key);

for (const way of ['label', 'key'] as const) {
  t.test(`by ${way}, a gap fails before the first entry, and names the row before it`, async (t) => {
    for (const store of [ended, interrupted]) {
      const { lines, ways } = await newTable();
      const batchId = await store([lines[0]!, lines[1]!, lines[4]!]);
      await t.rejects(entries(batchId, ways[way]).next(), { message: /lacks rows after row 3,.*proxy/ }, store.name);
    }
    const { lines, keys, ways } = await newTable();
    await t.rejects(entries(await ended(lines.slice(1)), ways[way]).next(), { message: /lacks rows at its start/ });
    const kept = keyNotSent('kept', keys[4]!);
    const planned = await ended([lines[0]!, withKey(lines[4]!, kept, { replaces: kept })]);
    await t.rejects(entries(planned, ways[way]).next(), { message: /after row 2,/ }, 'a success without a call');
  });

  t.test(`by ${way}, the first rows keep their entries, also after the batch was closed`, async (t) => {
    const { lines, keys, ways } = await newTable();
    const batchId = await interrupted([lines[0]!, '{"cut', lines[2]!]);
    const expected = [keys[0], null, keys[2], null, null];
    t.strictSame(await keysOf(entries(batchId, ways[way])), expected);
    await client.closeBatch(batchId);
    t.strictSame(await keysOf(entries(batchId, ways[way])), expected);
  });
}

t.test('without keys and labels, a stream that has ended must have all rows', async (t) => {
  const { unlabelled, keys, ways } = await newTable();
  const short = await ended([unlabelled[0]!, unlabelled[4]!]);
  for (const rows of [undefined, ways.label]) {
    await t.rejects(entries(short, rows).next(), { message: /only 2 of the 5 rows/ });
  }
  t.strictSame(await keysOf(entries(await ended(unlabelled), ways.label)), keys);
  const first = await interrupted(unlabelled.slice(0, 1));
  t.strictSame(await keysOf(entries(first, ways.label)), [keys[0], null, null, null, null]);
});

/** The search for undone rows against a list of calls in memory: which values are ids, and how many requests it takes. */
import t from 'tap';
import { keyedItems } from '../../../../../src/clients/in-process/items.ts';
import type { SluiceClient } from '../../../../../src/clients/library/index.ts';
import { planSubmission } from '../../../../../src/clients/spreadsheet/submission/plan-submission.ts';
import {
  collectionOf,
  parseAsTexts,
  recordOf,
  valuesIn,
} from '../../../../../src/clients/spreadsheet/submission/record-ids.ts';
import { plan } from '../../../../support/table-plan.ts';

t.test('a record and its collection differ only by the last segment', async (t) => {
  t.same(recordOf('/c/a%40b/?v=2'), { collection: collectionOf('/c/?v=2'), id: 'a@b' });
  t.same(recordOf('/7'), { collection: collectionOf('/'), id: '7' });
});

t.test('only a member that is named like the id of the record is its own id', async (t) => {
  const json = '{"data":{"ID":9007199254740993},"order_no":2,"quantity":3,"customer_id":4,"customer":{"id":5}}';
  const ids = [...valuesIn(parseAsTexts(json), '/v1/orders')].flatMap(([value, isId]) => (isId ? [value] : []));
  t.same(ids, ['9007199254740993', '2']);
});

t.test('the answers take one request, none without a DELETE, and a second parse only for a long id', async (t) => {
  const idOf = (n: number) => (n === 1 ? '9007199254740993' : `${n}`);
  const numbers = Array.from({ length: 500 }, (_, at) => at);
  const { calls, items } = await plan(`n,quantity\n${numbers.map((n) => `x${n},1\n`).join('')}`, { path: '/c' });
  const listed = (method: string, path: string, n: number, time: string) => ({
    ...{ method, path, job_id: `${method}${n}`.padEnd(36), batch_id: method, state: 'succeeded', key_state: 'kept' },
    ...{ started_at: time, submitted_at: time, called_at: time },
    ...{ attempts: 1, body_json: null, idempotency_key: `other-${n}` },
  });
  const posts = items.map(({ idempotency_key, body }, n) => ({
    ...listed('POST', '/c', n, '2026-01-01'),
    ...{ idempotency_key, body_json: JSON.stringify(body) },
  }));
  for (const deleted of [[], numbers.filter((n) => n % 2 === 1)]) {
    const deletes = deleted.map((n) => listed('DELETE', `/c/${idOf(n)}`, n, '2026-01-02'));
    let exports = 0;
    const client = {
      getBatch: async () => ({}),
      listCalls: (filter: { method: string; others_since?: string }) =>
        filter.others_since ? [] : filter.method === 'POST' ? posts : deletes,
      async *answerLines() {
        exports += 1;
        for (const [n, { job_id }] of posts.entries()) {
          const text = `{"body":{"id":${idOf(n)}}}`;
          yield { answer: { job_id, headers: {}, ...JSON.parse(text) }, text };
        }
      },
    } as unknown as SluiceClient;
    const parses = t.capture(JSON, 'parse', JSON.parse);
    const { objections } = await planSubmission(
      { client, calls, defaults: { upstream: 'api' }, signal: new AbortController().signal },
      { items: () => keyedItems(calls.items(), {}), changed: 'none' },
      { path: '/c', mergeEqual: true },
    );
    const again = parses.args().filter(([text]) => text.startsWith('{"body":{"id":"')).length;
    parses.restore();
    t.same([objections[0]?.count ?? 0, exports, again], [deleted.length, ...Array(2).fill(Math.sign(deleted.length))]);
  }
});

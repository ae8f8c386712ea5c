/** Names of batches, and the filters of the lists of batches, jobs and dead letters. */

import t from 'tap';
import type { BatchListOptions } from '../../../../../src/clients/library/client.ts';
import type { BatchSummary, JobSummary } from '../../../../../src/clients/library/generated/api-types.ts';
import { SluiceClient } from '../../../../../src/clients/library/index.ts';
import { headerKey } from '../../../../../src/clients/library/request-key.ts';
import { batchName } from '../../../../../src/clients/spreadsheet/commands/submission-options.ts';
import { listBatches } from '../../../../../src/features/batches/lists/list-batches.ts';
import type { BatchFilter } from '../../../../../src/features/batches/lists/list-matches.ts';
import { workerByHand } from '../../../../support/claims.ts';
import { useIntake } from '../../../../support/intake.ts';
import { refused } from '../../../../support/ordered-jobs.ts';
import { strictly } from '../../../../support/patterns.ts';
import { thisFile } from '../../../../support/this-file.ts';

const {
  app: { app },
  database,
  get,
  post,
  putUpstream,
} = await useIntake(thisFile);
await putUpstream('crm');
const baseUrl = await app.listen({ host: '127.0.0.1', port: 0 });
const { work } = await workerByHand(database);
const item = (key: string, upstream = 'api') => ({ idempotency_key: key, upstream, path: '/' });
const batch = async (name: string, ...items: object[]) => (await post({ name, items })).body.batch_id;

const good = await batch('Orders 100%.csv', item('a'));
await work(10);
const bad = await batch('contacts.xlsx', item('b', 'crm'));
await work(10, refused);
const open = await batch('orders-new.csv', item('c'), item('d', 'crm'), item('e', 'unknown'));
const cancelled = await batch('dropped', item('f'));
await app.inject({ method: 'POST', url: `/v1/batches/${cancelled}/cancel` });

const cases: Array<[BatchFilter & BatchListOptions, string[]]> = [
  [{ search: 'ORDERS' }, [open, good]],
  [{ search: '%' }, [good]],
  [{ search: `#${bad.slice(-8)}` }, [bad]],
  [{ search: bad.slice(-8).toUpperCase() }, [bad]],
  [{ search: good }, [good]],
  [{ upstream: 'crm' }, [open, bad]],
  [{ upstream: 'unknown' }, []],
  [{ state: 'unfinished' }, [open]],
  [{ state: 'with_failures' }, [bad]],
  [{ state: 'completed' }, [bad, good]],
  [{ state: 'cancelled' }, [cancelled]],
  [{ state: 'completed', upstream: 'api', search: 'csv' }, [good]],
];

t.test('each filter finds its batches, and none of another tenant', async (t) => {
  for (const [filter, expected] of cases) {
    const ids: string[] = [];
    for await (const each of new SluiceClient({ baseUrl }).listBatches(filter)) ids.push(each.batch_id);
    t.same(ids, expected, JSON.stringify(filter));
    t.same((await listBatches(database, { tenant: 'other', filter, before: null, limit: 9 })).items, []);
  }
  t.equal((await get('/v1/batches?state=nice')).status, 400);
  t.equal((await get('/v1/batches?search=%00')).status, 400);
});

t.test('pages with a small budget find the same batches', async (t) => {
  const { tenant } = (await database.query<{ tenant: string }>('select tenant from sluice.batches'))[0]!;
  for (const maxLookedAt of [1, 3]) {
    for (const [filter, expected] of cases) {
      const ids: string[] = [];
      let before: string | null = null;
      do {
        const page = await listBatches(
          database,
          { tenant, filter, before, limit: 1 },
          { maxUnfinished: 0, maxItems: 1, maxLookedAt },
        );
        ids.push(...page.items.map(({ batchId }) => batchId));
        before = page.next;
      } while (before !== null);
      t.same(ids, expected, JSON.stringify(filter));
    }
  }
});

t.test('a batch of an earlier release has the upstreams of its first items', async (t) => {
  await database.query('update sluice.batches set upstreams = null where id = $1', [bad]);
  const { body } = await get<{ items: BatchSummary[] }>('/v1/batches?upstream=crm&state=completed');
  t.match(body.items, strictly([{ batch_id: bad, name: 'contacts.xlsx', upstreams: ['crm'] }]));
});

t.test('a job is found by its short id, and a dead letter by its status', async (t) => {
  const keys = async (path: string) =>
    (await get<{ items: JobSummary[] }>(path)).body.items.map((job) => job.idempotency_key);
  const [job] = (await get<{ items: JobSummary[] }>('/v1/jobs?idempotency_key=b')).body.items;
  t.same(await keys(`/v1/jobs?short_id=%23${job!.job_id.slice(-8).toUpperCase()}`), ['b']);
  t.same(await keys('/admin/dead-letter?status=422'), ['b']);
  t.same(await keys('/admin/dead-letter?status=404'), []);
});

t.test('a stream that is sent again under another name is the same batch, with its first name', async (t) => {
  const client = new SluiceClient({ baseUrl });
  const lines = [...Array.from({ length: 1_000 }, (_, nth) => item(`s${nth}`)), item('last', 'crm')];
  const first = await client.submitLines(lines, { idempotencyKey: 'k', name: 'ü 😀.csv' }).end();
  t.same([first.name, first.upstreams], ['ü 😀.csv', ['api', 'crm']]);
  for (const name of ['renamed.csv', undefined]) {
    t.match(
      await client.submitLines(lines, { idempotencyKey: 'k', name }).end(),
      strictly({
        batch_id: first.batch_id,
        name: first.name,
      }),
    );
  }
  await t.rejects(client.submitLines(lines, { name: 'a\nb' }).end(), { name: 'SluiceError', status: 400 });
});

t.test('the key of a request finds its batch, however old, and only in its tenant', async (t) => {
  const find = async (key: string, more = '') => {
    const path = `/v1/batches?idempotency_key=${encodeURIComponent(key)}${more}`;
    const { body } = await get<{ items: BatchSummary[]; next_cursor: string | null }>(path);
    return [body.items.map((each) => each.batch_id), body.next_cursor];
  };
  const ids: string[] = [];
  for (const key of ['import', '"import"', 'a+b &ü😀\\%']) {
    const { body } = await post({ items: [item('import-1')] }, { 'idempotency-key': headerKey(key) });
    ids.push(body.batch_id);
    t.same(await find(key, '&limit=1'), [[body.batch_id], null], key);
  }
  for (const key of ['Import', 'import-1', '']) t.same(await find(key), [[], null], key);
  t.same(await find('import', '&state=cancelled'), [[], null]);
  t.equal((await get('/v1/batches?idempotency_key=%00')).status, 400);

  const walk = { filter: { requestKey: 'import', withoutCallbacks: true }, before: null, limit: 9 };
  const budget = { maxUnfinished: 0, maxItems: 1, maxLookedAt: 1 };
  const page = await listBatches(database, { ...walk, tenant: 'default' }, budget);
  t.same([page.items.map(({ batchId }) => batchId), page.next], [[ids[0]], null]);
  t.same((await listBatches(database, { ...walk, tenant: 'other' })).items, []);
});

t.test('the name of any file is a legal name of a batch, and a pipe has none', async (t) => {
  t.same(['data/a.csv', ' a\nb.csv', '-', '/dev/fd/63', ' '].map(batchName), [
    'a.csv',
    'a b.csv',
    undefined,
    undefined,
    undefined,
  ]);
  t.equal(batchName('😀'.repeat(300)), '😀'.repeat(255));
});

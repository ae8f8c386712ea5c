/** The answer of a table's row whose job was replaced. */
import t from 'tap';
import { addedCells, addedColumn } from '../../../../src/clients/spreadsheet/result/added-cells.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { order } from '../../../support/looked-up-jobs.ts';
import { response } from '../../../support/packed-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const row = `row-${'0'.repeat(32)}`;

t.test('a row has the answer of its last replacement, and any other item has its own', async (t) => {
  const store = await useAdvisedJobs(t);
  const pathOf = async (name: string) => `/v1/batches/${(await store.job(name)).batch_id}/answers`;
  const csv = async (name: string, query = '') =>
    (
      await store.inject('GET', `${await pathOf(name)}?fields=state,status,/id${query}`, undefined, {
        accept: 'text/csv',
      })
    ).body;
  for (const first of [row, 'item']) {
    await store.add(order(first));
    await store.work(response(422, { message: 'no' }));
    await store.add(order(`b-${first}`, { replaces: first }));
    if (first === row) t.match(await store.poll(row, '/answers?follow=true'), strictly({ state: 'ready' }));
    await store.work(response(422, { message: 'no' }));
    await store.add(order(`c-${first}`, { replaces: `b-${first}` }));
    await store.work(response(201, { id: 7 }));
  }
  for (const name of [row, `b-${row}`]) t.equal(await csv(name), 'state,status,/id\nsucceeded,201,7\n', name);
  t.equal(await csv(row, '&state=failed'), 'state,status,/id\n');
  const { body: text } = await store.inject('GET', await pathOf(row));
  t.strictSame(addedCells({ answer: JSON.parse(text), text }, [addedColumn('id=/id', [])]), [
    'succeeded',
    '201',
    '',
    '7',
  ]);
  const job_id = store.ids.get(`c-${row}`);
  t.match(await store.poll(row, '/answers'), strictly({ idempotency_key: row, job_id, last_replacement: { job_id } }));
  for (const name of ['item', 'b-item']) t.equal(await csv(name), 'state,status,/id\nfailed,422,\n', name);
});

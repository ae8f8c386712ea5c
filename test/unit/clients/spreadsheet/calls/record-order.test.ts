/** The ordering key of a row, and when the user must name its record. */
import t from 'tap';
import type { PlanOptions } from '../../../../../src/clients/spreadsheet/calls/plan-calls.ts';
import { orderingKeyOf } from '../../../../../src/clients/spreadsheet/calls/record-order.ts';
import { strictly } from '../../../../support/patterns.ts';
import { plan, refusal } from '../../../../support/table-plan.ts';

type Options = Partial<PlanOptions>;
const patch = { method: 'PATCH', path: '/products/{id}' };

async function orderOf(table: string, options: Options = {}) {
  const { order } = (await plan(table, { ...patch, ...options })).calls;
  const items = order === undefined ? [] : await Array.fromAsync(order.items());
  return { keys: items.map((item) => JSON.parse(item).ordering_key), asks: order?.doubt !== undefined };
}

t.test('a plain path keeps the key that stored jobs have, also if it is stated', async (t) => {
  const keys = ['record-0a0f79fe2fed71715ee37bf10d6c3c46', 'record-bf3be1812021912d3f872af32bfb4419'];
  for (const options of [{}, { keyColumn: 'id' }, { orderingKey: '/products/{id}' }]) {
    t.same(await orderOf('id,price\n7,10\na/b c,10\n', options), { keys, asks: false }, JSON.stringify(options));
  }
});

t.test('the command and the row name the record', async (t) => {
  const cases: Array<[Options, string | undefined]> = [
    [{ path: '/products/{id}?tier={tier}' }, '/products/7?tier=gold'],
    [{ path: '/products/{id}?tier={tier}', keyColumn: 'id' }, '/products/7'],
    [{ path: '/products/{id}.json', keyColumn: 'store' }, '/products/7.json'],
    [{ path: '/prices', keyColumn: 'id' }, '/prices 7'],
    [{ path: '/{store}/prices', keyColumn: ['id', 'store'] }, '/eu/prices 7'],
    [{ path: '/prices', keyColumn: ['store', 'id'] }, '/prices ["7","eu"]'],
    [{ orderingKey: '{store}/products/{id}' }, 'eu/products/7'],
    [{ orderingKey: 'none' }, undefined],
    [{ method: 'GET' }, undefined],
    [{ method: 'POST' }, undefined],
    [{ method: 'POST', updates: true }, '/products/7'],
    [{ method: 'POST', orderingKey: '/products/{id}' }, '/products/7'],
  ];
  for (const [options, record] of cases) {
    for (const otherRows of ['', '8,us,gold\n']) {
      const { keys } = await orderOf(`id,store,tier\n7,eu,gold\n${otherRows}`, options);
      t.equal(keys[0], record && orderingKeyOf(record), JSON.stringify(options));
    }
  }
});

t.test('the record must be named if a header has a cell, or if different rows get one key', async (t) => {
  const header = { path: '/{store}/{id}', headers: ['If-Match: {note}'] };
  const cases: Array<[Options, boolean]> = [
    [header, true],
    [{ ...header, orderingKey: '/{store}/{id}' }, false],
    [{ ...header, headers: ['X-Store: eu'] }, false],
    [{}, true],
    [{ keyColumn: 'store' }, true],
    [{ orderingKey: 'none' }, false],
    [{ sameUrl: 'send' }, false],
    [{ sameUrl: 'send', keyColumn: 'store' }, true],
  ];
  for (const [options, asks] of cases) {
    t.equal((await orderOf('id,store,note\n7,eu,a\n7,us,b\n', options)).asks, asks, JSON.stringify(options));
  }
  t.notOk((await orderOf('id,note\n7,a\n7,a\n')).asks, 'equal rows are one call');
});

t.test('a wrong --ordering-key, and a placeholder in --partition-key, are refused', async (t) => {
  const cases: Array<[Options, RegExp]> = [
    [{ orderingKey: ' ' }, /^--ordering-key is empty/],
    [{ orderingKey: 'id' }, /^--ordering-key is a template.*\{id\}/],
    [{ orderingKey: '{shop}/{id}' }, /"shop"/],
    [{ partitionKey: '{id}' }, /^--partition-key takes no placeholder/],
  ];
  for (const [options, message] of cases)
    t.match(await refusal('id,price\n7,10\n', { ...patch, ...options }), strictly(message));
});

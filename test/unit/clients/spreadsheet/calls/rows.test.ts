/** Rows become requests: templates, types, keys, and the check before anything is sent. */
import * as fc from 'fast-check';
import t from 'tap';
import { FirstIndexes } from '../../../../../src/clients/spreadsheet/calls/first-indexes.ts';
import { itemFields } from '../../../../../src/clients/spreadsheet/json/json-object.ts';
import { encodeForm } from '../../../../../src/engine/decisions/requests/request-body/form.ts';
import { readItem } from '../../../../../src/features/submit/read-item.ts';
import { itemSchema } from '../../../../../src/features/submit/schemas.ts';
import { FileError } from '../../../../../src/system/text-file/file-error.ts';
import { strictly } from '../../../../support/patterns.ts';
import { plan, refusal } from '../../../../support/table-plan.ts';

const members =
  '\ufeffnumber;name;fee\r\n00042;Renée Test;2500,10\r\n;;\r\n00043;"Left; Right";0,5\r\n00044;"Up\r\nDown";7\r\n';

t.test('a spreadsheet export gives one call for each row, with its zeros and digits', async (t) => {
  const typed = await plan(members, { method: 'PATCH', path: '/m/{number}', body: '{"fee": "{fee:number}"}' });
  t.same(
    typed.items.map(({ method, path }) => `${method} ${path}`),
    ['PATCH /m/00042', 'PATCH /m/00043', 'PATCH /m/00044'],
  );
  t.same(typed.bodies, ['{"fee":2500.10}', '{"fee":0.5}', '{"fee":7}']);
  t.same(typed.numbers, [2, 4, 5]);
  t.equal((await plan(members, { path: '/m/{number}' })).bodies[0], '{"name":"Renée Test","fee":"2500,10"}');
  t.equal((await plan(members, { method: 'DELETE', path: '/m/{number}' })).bodies[0], undefined);
  t.equal((await plan('id,__proto__\n1,x\n', { path: '/{id}' })).bodies[0], '{"__proto__":"x"}');
});

t.test('below a title, a slash stays in its segment, and a parent segment is refused with its row', async (t) => {
  const table = 'Members of the club,\n,\n ID ,Team\n9007199254740993123,Red/Blue Two\n';
  const { items, bodies } = await plan(table, { path: '/m/{id}/{ team }', body: '["{id:number}"]' });
  t.same([items[0]!.path, bodies[0]], ['/m/9007199254740993123/Red%2FBlue%20Two', '[9007199254740993123]']);
  for (const cell of ['..', '.', '', ' ', 'a/../b', '%2e%2e', 'x'.repeat(9_000)]) {
    t.match(
      await refusal(`${table}2,${cell}\n`, { path: '/m/{id}/{team}' }),
      /^row 5, column "team": /,
      cell.slice(0, 9),
    );
  }
  t.equal((await plan(`${table}2,..\n`, { path: '/m?t={team}' })).items[1]!.path, '/m?t=..');
});

t.test('no cell changes the host, another segment, another parameter, another header or another member', async (t) => {
  const marks = [...'/?#%&=.\\"\',:{}[] \t\r\n\0+;@é💥\ud800', '..', '%2e', '{b}', '${HOME}', '","x":"', '1', 'null'];
  const cell = fc.array(fc.constantFrom(...marks), { maxLength: 5 }).map((parts) => parts.join(''));
  const places = {
    path: { path: '/x/{a}/y' },
    query: { path: '/x?a={a}&b={b}' },
    header: { path: '/x', headers: ['X-A: <{a}>', 'X-B: {b}'] },
    body: { path: '/x', body: '{"a":"{a}","in":["<{a}>"],"b":"{b}"}' },
    json: { path: '/x', body: '{"a":"{a:json}","b":"{b}"}' },
  };
  const sent = new Set<string>();
  const property = fc.property(cell, fc.constantFrom(...Object.entries(places)), async (a, [place, options]) => {
    const table = `a,b\n"${a.replaceAll('"', '""')}",other\n`;
    const isObject = /[\0\ud800]/.test(a) && place !== 'json';
    const planned = await plan(isObject ? JSON.stringify({ a, b: 'other' }) : table, options).catch((error) => {
      if (error instanceof FileError) return undefined;
      throw error;
    });
    if (planned === undefined) return place !== 'body';
    sent.add(place);
    const item = planned.items[0]!;
    const context = { queue: 'default', deriveKeys: false, defaults: { upstream: 'api' } };
    if (readItem(item, undefined, 0, context).issues.length > 0) return false;
    const url = new URL(item.path, 'https://api.example.com');
    const equal = (one: unknown, other: unknown) => JSON.stringify(one) === JSON.stringify(other);
    const segments = url.pathname.split('/').map(decodeURIComponent);
    return (
      equal([url.host, url.hash], ['api.example.com', '']) &&
      equal(segments, place === 'path' ? ['', 'x', a, 'y'] : ['', 'x']) &&
      equal([...url.searchParams].flat(), place === 'query' ? ['a', a, 'b', 'other'] : []) &&
      equal(item.headers, place === 'header' ? { 'x-a': `<${a}>`, 'x-b': 'other' } : undefined) &&
      (place !== 'body' || equal(item.body, { a, in: [`<${a}>`], b: 'other' })) &&
      (place !== 'json' || equal(Object.entries(item.body as object).slice(1), [['b', 'other']]))
    );
  });
  await t.resolves(fc.assert(property, { numRuns: 300 }));
  t.same([...sent].sort(), Object.keys(places).sort(), 'each place has carried a cell');
});

t.test('with the content type of a form, a cell stays one field', async (t) => {
  const headers = ['Content-Type: application/x-www-form-urlencoded'];
  const { items, bodies } = await plan('id,note\n1,a&admin=1\n', { path: '/{id}', headers });
  t.same(items[0]!.headers, { 'content-type': 'application/x-www-form-urlencoded' });
  t.same([...new URLSearchParams(encodeForm(bodies[0]!))], [['note', 'a&admin=1']]);
});

t.test('a wrong template is refused with its cause', async (t) => {
  for (const [options, message] of [
    [
      { path: '/{nmae}' },
      /no column "nmae" \(did you mean "name"\?\)\nthe columns in row 1 are "number", "name", "fee"/,
    ],
    [{ path: '/{fee:int}' }, /The types are :number/],
    [{ path: '/x?key=${TOKEN}' }, /A secret works only in a header/],
    [{ path: '/{name' }, /"\{", which is no placeholder/],
    [{ path: '/{{name}}' }, /For the cell, write \{name\}/],
    [{ path: '{name}' }, /must start with \//],
    [{ path: undefined }, /need a path/],
    [{ body: '{"fee": {fee:number}}' }, /needs quotes/],
    [{ body: '{"{name}": 1}' }, /in the name of a member/],
    [{ body: '"a={name}&b=1"' }, /Write an object/],
    [{ headers: ['Host: {name}'] }, /belongs to the connection/],
    [{ headers: ['Authorization: ${TOKEN}'] }, /would be stored/],
    [
      { headers: ['X-Name: {name}'] },
      /^row 2, column "name": the header "x-name" has .* other than visible ASCII.*\nrow 5/,
    ],
  ] as const) {
    t.match(await refusal(members, { path: '/m', ...options }), strictly(message));
  }
});

t.test('doubled braces are text, and a type gives one value', async (t) => {
  const body =
    '{"q":"{{ a {{ ${n:number} }} }}","e":"\\u007bn\\u007d","n":"{n:number}","b":"{b:boolean}","j":"{j:json}"}';
  const { bodies } = await plan('n,b,j\n007,YES,"{ ""z"": 1.0 }"\n,false,\n', { path: '/', body });
  t.same(bodies, [
    '{"q":"{ a { $7 } }","e":"\\u007bn\\u007d","n":7,"b":true,"j":{"z":1.0}}',
    '{"q":"{ a { $ } }","e":"\\u007bn\\u007d","n":null,"b":false,"j":null}',
  ]);
  const problems = await refusal('n,b,j\n1 €,no,1\n1,maybe,1\n1,no,"1,""x"":2"\n', { path: '/', body });
  t.match(
    problems,
    /^row 2, column "n": .* not a number\nrow 3, column "b": .*\nrow 4, column "j": .* not valid JSON at character 2: this character is not expected here$/,
  );
});

t.test('the decimal mark is decided for the whole column, and never guessed', async (t) => {
  const options = { method: 'PUT', path: '/', body: '"{n:number}"' };
  const table = (cells: string) => `n;other\n${cells.replaceAll('|', ';x\n')};x\n`;
  for (const [cells, numbers] of [
    ['1,234|0,5', '1.234|0.5'],
    ['1,234|2.50', '1234|2.50'],
    ['1.234|1.234.567,00', '1234|1234567.00'],
    ["1 234,5|−3|+4|1'000", '1234.5|-3|4|1000'],
    ['0.125|.5|1.234E+5|12,34,567', '0.125|0.5|1.234E+5|1234567'],
  ]) {
    t.equal((await plan(table(cells!), options)).bodies.join('|'), numbers);
  }
  t.match(await refusal(table('5|1,234'), options), /^row 3, column "n": "1,234" is ambiguous.* --decimal point/);
  t.match(await refusal(table('1,5|2.5'), options), /two decimal marks: "2.5" in row 3 and "1,5" in row 2/);
  t.same((await plan(table('1,234'), { ...options, decimal: ',' })).bodies, ['1.234']);
  t.match(await refusal(table('1,5'), { ...options, decimal: '.' }), /not a number with the decimal mark "\."/);
  for (const cell of ['1,23,4', '1.2.3', '-', '12%', '0x10', '1 2'])
    t.match(await refusal(table(cell), options), /not a number/);
  t.same((await plan('{"n":1.234}', options)).bodies, ['1.234'], 'a JSON number is exact');
});

t.test('a key depends on the request and the scope, but not on positions or constant headers', async (t) => {
  const options = { path: '/m/{id}', headers: ['X-Team: {team}'] };
  const keyOf = async (table: string, more = {}) => (await plan(table, { ...options, ...more })).keys.at(-1);
  const table = 'id,team,fee\n1,red,5\n';
  const key = await keyOf(table);
  t.equal(await keyOf('fee;id;team\r\n9;2;blue\r\n5;1;red\r\n'), key);
  t.equal(await keyOf(table, { path: '/m/{ID}', mergeEqual: true, headers: ['A: 1', 'X-Team: v2 {team}'] }), key);
  const changes = [
    { scope: 'b' },
    { method: 'PUT' },
    { path: '/n/{id}' },
    { headers: ['X-Team: {id}'] },
    { body: '1' },
    { keyColumn: 'id' },
  ];
  t.equal(new Set([key, ...(await Promise.all(changes.map((more) => keyOf(table, more))))]).size, changes.length + 1);
  const [before, edited] = [
    await keyOf(table, { keyColumn: 'id' }),
    await keyOf('id,team,fee\n1,red,6\n', { keyColumn: 'id' }),
  ];
  t.not(before, edited);
  t.equal(before!.split('#')[0], edited!.split('#')[0], 'an edited row is found by the start of its key');
});

t.test('rows that are equal in all columns are asked for an id', async (t) => {
  for (const body of [undefined, '{"fee":"{fee}"}']) {
    for (const file of ['ref,fee\na,5\na,5\n', '{"ref":"a","fee":5}\n{"ref":"a","fee":5}\n'])
      t.match(
        await refusal(file, { path: '/pay', body }),
        /give each an id.*--key-column.*--merge-equal.*skips a new payment/,
      );
  }
  const mixed = await refusal('ref,fee\na,5\nb,5\na,5\n', { path: '/pay', body: '{"fee":"{fee}"}' });
  t.match(mixed, /^row 2 and row 3 make the same POST.*\nrow 2 and row 4 make the same POST/);
});

t.test('equal POSTs are an error that names both rows, unless an option decides', async (t) => {
  const table = 'ref,fee\na,5\nb,6\nc,5\n';
  const options = { path: '/pay', body: '{"fee":"{fee}"}' };
  t.match(await refusal(table, options), /^row 2 and row 4 make the same POST.*--key-column.*--merge-equal/);
  for (const [more, distinct] of [
    [{ keyColumn: 'Ref' }, 3],
    [{ mergeEqual: true }, 2],
    [{ method: 'PUT' }, 2],
  ] as const) {
    const { calls, keys } = await plan(table, { ...options, ...more });
    t.same([calls.total, calls.distinct, new Set(keys).size], [3, distinct, distinct]);
  }
  const problems = await refusal(`${table}a,7\n,8\n`, { ...options, keyColumn: 'ref', mergeEqual: true });
  t.match(problems, /^row 2 and row 5 both have "a" in column "ref".*\nrow 6, column "ref": is empty/);
});

t.test('of many problems, ten are listed and the others counted', async (t) => {
  const lines = (await refusal(`id,n\n${'..,1\n'.repeat(25)}`, { path: '/{id}' })).split('\n');
  t.same([lines.length, lines.at(-1)], [11, '… and 15 more']);
});

t.test('the table of first indexes finds each text after it has grown', async (t) => {
  const indexes = new FirstIndexes();
  const all = Array.from({ length: 50_000 }, (_, n) => n);
  t.ok(all.every((n) => indexes.add(`id-${n}`, n) === undefined));
  t.ok(all.every((n) => indexes.add(`id-${n}`, 0) === n));
  t.equal(indexes.get('other'), undefined);
});

t.test('the reader knows the fields of an item as the service does', async (t) => {
  t.same([...itemFields].sort(), Object.keys(itemSchema.shape).sort());
});

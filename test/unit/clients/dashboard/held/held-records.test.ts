import t from 'tap';
import { readAnswer } from '../../../../../src/clients/dashboard/held/answer.ts';
import { addFile, answerFor, choose, noEvidence } from '../../../../../src/clients/dashboard/held/evidence.ts';
import { listFields } from '../../../../../src/clients/dashboard/held/matchings.ts';
import { listAsCsv } from '../../../../../src/clients/dashboard/held/own-list.ts';
import { readExport } from '../../../../../src/clients/dashboard/held/read-export.ts';
import { listCells } from '../../../../../src/clients/dashboard/held/table-row.ts';
import { plan } from '../../../../support/table-plan.ts';

// cspell:ignore müller mueller ller
const job = (job_id, ref, more = {}) => ({
  job_id,
  idempotency_key: `key-${job_id}`,
  upstream: 'shop',
  method: 'POST',
  path: '/orders',
  metadata: ref ? { ref } : null,
  first_sent_at: '2026-05-04T12:00:00.000Z',
  ...more,
});
const of = (partition_key) => ({ partition_key });
const read = (file, options?) => readExport(new Blob([file]), options);

/** @param by `column = field`. The person chooses the first field that begins or ends so */
function chooseBy(evidence, by = 'ref = .ref,') {
  const [column, name] = by.split(' = ');
  return choose(evidence, {
    column,
    field: [...listFields([...evidence.jobs.values()]).keys()].find((each) => each.includes(name)),
  });
}

async function give(jobs, files, others = []) {
  let evidence = noEvidence;
  for (const file of [files].flat()) evidence = addFile(evidence, jobs, await read(file), [], others);
  return evidence;
}

/** The answers, after a person has given the files, chosen the matching `by`, and called the files complete. */
async function decide(jobs, files, { by, isComplete = true, others } = {}) {
  const given = await give(jobs, files, others);
  const evidence = given.records.length > 0 && by !== null ? chooseBy(given, by) : given;
  return jobs.map((each) => answerFor({ ...evidence, isComplete }, each));
}
const doubtOf = async (jobs, file, by?) => chooseBy(await give(jobs, file), by).chosen.doubt;
const byRef = { by: 'ref = metadata.ref' };
const two = [job('a', 'R7'), job('b', 'R8')];
const record = '{"id":"x","ref":"R7"}';

t.test('an answer is an id or JSON, and nothing that only looks like one', async (t) => {
  t.strictSame(readAnswer(' ord_1 '), { is: 'given', body: '{"id":"ord_1"}' });
  t.strictSame(readAnswer('{"id":9007199254740993}'), { is: 'given', body: '{"id":9007199254740993}' });
  for (const text of ['no', 'not found', '#REF!', '0', '1.23457E+15', '{"id":', `["${'é'.repeat(40_000)}"]`]) {
    t.equal(readAnswer(text).is, 'wrong', text.slice(0, 20));
  }
  for (const text of ['"ord_1"', "'0012", 'ord_1,', '70,001', '70001.0', 'NA', 'NaN', '—', '\\N']) {
    t.equal(readAnswer(text).is, 'wrong', text);
  }
});

t.test('a call that a file lacks is undecided until the file is called complete', async (t) => {
  t.strictSame(await decide(two, 'id,ref\nx,R7', { isComplete: false }), [record, '?']);
  t.strictSame(await decide(two, 'id,ref\nx,R7'), [record, '']);
  t.strictSame(await decide(two, 'job_id,answer\na,x\nb,#N/A', { isComplete: false }), ['x', '?']);
  t.strictSame(await decide(two, 'id,ref\nx,R7', { by: null }), ['?', '?'], 'until a matching is chosen');
  t.strictSame(await decide(two, 'id,ref\nx,R1', byRef), ['', '']);
});

/** The held calls of a table run, with the cells that the page has read. */
async function rowsOf(table: string, options: object) {
  const { calls } = await plan(table, { path: '/orders', ...options });
  return (await Array.fromAsync(calls.labelledItems())).map((text) => {
    const item = JSON.parse(text);
    return job(item.idempotency_key, null, { ...item, cells: listCells(item.body, item.path) });
  });
}

t.test('an export decides the rows of a table by their key column', async (t) => {
  const table = 'ref,name\nR7,Ada\nR8,Grace\n';
  t.strictSame(await decide(await rowsOf(table, { keyColumn: 'ref' }), 'id,ref\nx,R7'), [record, '']);
  const renamed = await rowsOf(table.replace('ref', 'no'), { keyColumn: 'no', body: '{"order":{"ref":"{no}"}}' });
  t.strictSame(await decide(renamed, 'id,ref\nx,R7'), [record, ''], 'by the name that the API got');
  const long = `R  ${'x'.repeat(100)}`;
  const [answer] = await decide(await rowsOf(`ref\n${long}\n`, { keyColumn: 'ref' }), `id,ref\nx,${long}`);
  t.equal(JSON.parse(answer).id, 'x', 'a key that the label cuts');
});

t.test('a person can match by any cell that a row has sent, if no other row has its value', async (t) => {
  const table = 'ref,name\nR7,Ada\nR8,Grace\nR9,Grace\nR5,Alan\nR4,ALAN\n';
  const rows = await rowsOf(table, {});
  const [held, others] = [rows.slice(0, 4), rows];
  const file = 'id,name\nx,Ada\ny,Grace\nz,Alan';
  const ada = '{"id":"x","name":"Ada"}';
  t.strictSame(await decide(held, file, { by: 'name = body.name', others }), [ada, '?', '?', '?']);
  t.strictSame(await decide(held, 'id,name\nx,Bo', { by: 'name = body.name', others }), ['', '?', '?', '?']);
  const inText = await rowsOf('ref\nR7\nR8\n', { keyColumn: 'ref', body: '{"note":"Order {ref}"}' });
  t.strictSame(await decide(inText, 'id,ref\nx,R7', { by: 'ref = key column' }), [record, '']);
  const inQuery = await rowsOf('ref\nR7\nR8\n', { path: '/orders?ref={ref}' });
  t.strictSame(await decide(inQuery, 'id,ref\nx,R7', { by: 'ref = query.ref' }), [record, '']);
});

t.test('a field that matches nothing proves no absence, unless the column has its name', async (t) => {
  const rows = await rowsOf('email\nada@example.com\n', {});
  t.strictSame(await decide(rows, 'id,email\nx,ada@example.com', { by: 'email = label' }), ['?']);
});

t.test('a held row of another kind has a claim to its value too, but only in the same batch', async (t) => {
  const jobs = [job('a', 'R7'), job('b', 'R7', { path: '/refunds' })];
  t.strictSame(await decide(jobs, 'id,ref\nx,R7', { others: jobs }), ['?', '?']);
  const others = [jobs[0], { ...jobs[1], batch_id: 'other' }];
  t.strictSame(await decide(others, 'id,ref\nx,R7', { others }), [record, '?']);
  t.strictSame(await decide([job('a', '007'), job('b', '007'), job('c', '7')], 'id,ref\nx,7'), ['?', '?', '?']);
});

t.test('the file that was sent is no export, unless it lacks a call or has something new', async (t) => {
  const table = 'ref,due,token\nR7,2027-01-31,abc\n008,2027-02-01,def\n';
  const rows = await rowsOf(table, { keyColumn: 'ref' });
  const savedAgain = 'Token;Ref;Due;Checked\ndef;8;2/1/2027;\nabc;R7;1/31/2027;\n';
  for (const file of [table, savedAgain, ['ref,due,token\nR1,,', table]]) {
    await t.rejects(decide(rows, file), /file that was sent/, String(file));
  }
  await t.rejects(decide([...rows, { ...rows[0], ...job('c', ''), batch_id: 'other' }], table), /file that was sent/);
  await t.rejects(
    decide(await rowsOf(table, { path: '/orders?notify=no' }), table),
    /file that was sent/,
    'without a key column',
  );
  const renamed = await rowsOf(table, { keyColumn: 'ref', body: '{"no":"{ref}","on":"{due}"}' });
  await t.rejects(decide(renamed, table), /file that was sent/);
  const item = '{"idempotency_key":"key-a","path":"/orders","body":{"n":1},"metadata":{"ref":"R7"}}';
  await t.rejects(decide([two[0]], item), /file that was sent/);

  t.strictSame(await decide(rows, 'ref,due\nR7,2027-01-31'), ['{"ref":"R7","due":"2027-01-31"}', '']);
  t.strictSame(await decide([rows[0]], 'ref,status\nR7,200'), ['{"ref":"R7","status":"200"}']);
  t.strictSame(await decide([two[0]], 'idempotency_key\nkey-a', { by: 'idempotency_key = idempotency_key' }), [
    '{"idempotency_key":"key-a"}',
  ]);
  t.match((await decide([rows[0]], 'ref,state,status,message\nR7,succeeded,paid,Thanks'))[0], /paid/);
});

t.test('a reference is not near another one with the same beginning', async (t) => {
  for (const [ref, ...others] of [
    ['ORDER-2027-0005', 'ORDER-2027-0001'],
    ['INVOICE-0012', 'INVOICE-0001'],
    ['customer12', 'customer1', 'customer13'],
    ['christopher.b@example.com', 'christopher.a@example.com'],
  ]) {
    t.strictSame(await decide([job('a', ref)], `id,ref\nx,${others.join('\ny,')}`, byRef), [''], ref);
  }
  t.strictSame(await decide([job('a', 'ORDER-2027-0005')], 'id,ref\nx,SO ORDER-2027-00', byRef), ['?'], 'cut');
});

t.test('a record says nothing about an update', async (t) => {
  for (const more of [
    ...['PATCH', 'PUT', 'DELETE'].map((method) => ({ method })),
    ...['/orders/R7', '/orders/17.json', '/orders/R7/cancel', '/orders/x/cancel'].map((path) => ({ path })),
    { supersede: true },
  ]) {
    t.strictSame(await decide([job('a', 'R7', more)], 'id,ref\nx,R7', byRef), ['?'], JSON.stringify(more));
  }
  t.strictSame(await decide([two[0], job('b', 'R8', { method: 'PATCH' })], 'id,ref\nx,R7'), [record, '?']);
});

t.test('an export decides only the kind of call that the person chooses', async (t) => {
  for (const more of [{ path: '/refunds' }, { path: '/orders?operation=update' }, { upstream: 'other' }]) {
    const jobs = [...two, job('c', 'R1', more), job('d', 'R2', more)];
    const file = 'id,ref\nx,R7\ny,R1';
    t.strictSame(await decide(jobs, file, { by: `${byRef.by}, for POST /orders at shop` }), [record, '', '?', '?']);
  }
});

t.test('a weak matching gets a warning', async (t) => {
  const metadata = { ref: 'cus_1' };
  for (const [more, file, doubt, by] of [
    [{ metadata, ordering_key: 'cus_1' }, 'id,ref\nx,cus_1', /also the ordering key/],
    [{ metadata }, 'id,ref,Created at\nx,cus_1,2026-04-04', /older than its call/],
    [{ metadata }, 'id,ref\nx,cus_1\ny,cus_2\nz,cus_2', /Several records/],
    [{ metadata }, 'id,no\nx,cus_1', /another name/, 'no = .ref'],
    [{ metadata, ...of('s1') }, 'id,ref,shop\nx,cus_1,s2', /do not name the accounts/],
    [{ metadata, path: '/orders/batchUpdate' }, 'id,ref\nx,cus_1', /may change/],
    [{ metadata: { ref: 17 } }, 'id,ref\nx,17', /by chance/],
  ]) {
    t.match(await doubtOf([job('a', '', more)], file, by), new RegExp(doubt));
  }
  t.equal(await doubtOf(two, 'id,ref\nx,R7'), null);
});

t.test('a missing request id proves nothing, because a job can have several', async (t) => {
  const jobs = ['a', 'b'].map((id) => job(id, '', { last_call: { request_id: `req_${id}` } }));
  t.strictSame(await decide(jobs, '[{"by":"req_a"}]', { by: 'by = request_id' }), ['{"by":"req_a"}', '?']);
});

t.test('a record answers a call only if nothing else fits', async (t) => {
  const jobs = [job('a', '7', of('s1')), job('b', '7', of('s2')), job('c', '8', of('s1')), job('d', '', of('s1'))];
  const own = '{"id":"x","shop":"s1","ref":"7"}';
  t.strictSame(await decide(jobs, 'id;shop;ref\nx;s1;7\ny;s1;8\nz;s1;8', byRef), [own, '', '?', '?']);
  t.strictSame(await decide(jobs, 'id;shop;ref\nx;s1;7\ny;;8', byRef), [own, '', '?', '?']);
  t.strictSame(await decide(jobs, '{"data":[{"ref":7},{"ref":8}]}', byRef), ['?', '?', '{"ref":8}', '?']);
  t.strictSame(await decide([job('a', '7'), job('b', '007')], 'id,ref\nx,7', byRef), ['?', '?']);
  const numbered = [job('a', 'R7', of('1')), job('b', 'R8', of('2')), job('c', 'R9', of('2'))];
  t.strictSame(
    await decide(numbered, 'id,ref,quantity\nx,R7,1\ny,R8,1'),
    ['{"id":"x","ref":"R7","quantity":"1"}', '?', ''],
    'a column only looks like accounts',
  );
});

t.test('a near match stays undecided in a complete export', async (t) => {
  for (const [ref, ...cells] of [
    ['1000', '1,000', '1.000,00', "1'000", '1 000', '1000.0', '1.00E+03', '#1000', '="1000"', 'SO-1000', '1000-2'],
    ['008', '8'],
    ['A & B', '<b>A & B</b>&nbsp;', 'A &amp; B', '\x1b[32mA & B\x1b[0m'],
    ['r-9', 'R-9', 'r–9', '9', 'Order r-9 of 2026'],
    ['Müller GmbH', 'MÃ¼ller GmbH', 'M?ller GmbH', 'Muller  GmbH', 'MUELLER GMBH', 'Müller Gm'],
    ['3-12', '12-Mar', '03/12/2026'],
    [JSON.parse('9007199254740993'), '9007199254740993'],
  ]) {
    for (const cell of cells) {
      const file = `id,ref\nx,R7\ny,"${cell.replaceAll('"', '""')}"`;
      t.strictSame(await decide([...two.slice(0, 1), job('b', ref), job('c', 'R5')], file), [record, '?', ''], cell);
    }
  }
  t.strictSame(await decide(two, 'id,ref\nx,R7\nR8'), [record, '?'], 'a row has slipped');
});

t.test('a record without a value may belong to any call of its account', async (t) => {
  const jobs = [job('a', 'R7', of('s1')), job('b', 'R8', of('s2'))];
  t.strictSame(await decide(jobs, 'id,shop,ref\nx,s1,R1\ny,s1,', byRef), ['?', '']);
  t.strictSame(await decide(two, `[${record},{"id":"y"}]`), [record, '?']);
});

t.test('an export is read as people save it', async (t) => {
  const jobs = [...two, job('c', 'Müller GmbH')];
  const clean = 'id,ref\nx,R7\ny,Müller GmbH\n';
  const other = '{"id":"y","ref":"Müller GmbH"}';
  for (const [name, file] of Object.entries({
    title: `Orders\n\n${clean}`,
    'sep=': `sep=;\n${clean.replaceAll(',', ';')}`,
    'mixed line ends': clean.replace('\n', '\r\n'),
    'UTF-16': Buffer.from(`\ufeff${clean}`, 'utf16le'),
    'JSON lines': `${record}\n${other}`,
    response: `{\n"items": [${record},\n${other}],\n"errors": []\n}`,
  })) {
    await t.test(name, async (t) => t.strictSame(await decide(jobs, file), [record, '', other]));
  }
  const western = Buffer.from(clean, 'latin1');
  await t.rejects(read(western), /line 3 is not UTF-8.*--encoding/);
  t.strictSame(await read(western, { encoding: 'windows-1252' }), await read(clean));
  const nested = '{"id":9007199254740993,"metadata":{"ref":"R7"},"lines":[{"n":1}]}';
  t.strictSame(await decide(two, `[${nested}]`, { by: 'metadata.ref = .ref' }), [nested, '']);
});

t.test('a file that cannot be used says why', async (t) => {
  for (const [file, why] of [
    ['ord_1,R7\nord_2,R8', /row 1 looks like data/],
    ['', /empty/],
    ['id,ref', /no records/],
    ['PK\x03\x04\0', /damaged|zip/],
    ['id,ref\n"x,7', /row 2.*quote/],
    ['id;ref\n1,23457E+15;7', /row 2.*rounded/],
    ['id,ref\nx,#REF!', /row 2.*error value/],
    [`[${record},1]`, /object/],
    [`${record}\n{"id":"y","ref`, /line 2/],
    ['{"x":[{}],"y":[{}]}', /several lists/],
    ['ref,state,status,message\nR7,held,,no response', /own states/],
    ['ref,state,status,message\nR7,arrived,502,\nR8,held,502,', /own states/],
    ['status,ref,state\n502,R7,held', /own states/],
    ['{"index":0,"idempotency_key":"key-a","job_id":"a","state":"held"}', /comes from Sluice/],
    ['job_id,id\na,1', /“job_id” and “answer”/],
    ['metadata.ref,answer\n7,', /“job_id” and “answer”/],
    ['call,idempotency_key\nPOST /orders,key-a', /“job_id” and “answer”/],
    [['id,ref\nx,R7', 'id,ref,refunded\ny,R8,5'], /other columns/],
  ]) {
    await t.rejects(decide(two, file), why, String(why));
  }
  t.equal((await read('ref,2026\nR7,5', { headerRow: 1 })).length, 1);
});

t.test('the list has no formula, and its answers come back', async (t) => {
  const jobs = [job('a', '=1+1', { label: '@x, "y"' }), job('b'), job('c')];
  const list = listAsCsv(jobs.slice(0, 2), { a: '{"id":1,"n":2}', b: '#N/A' });
  const [{ cells }] = await read(list);
  t.strictSame([cells.get('label'), cells.get('metadata.ref')], [`'@x, "y"`, "'=1+1"]);
  t.strictSame(await decide(jobs, list), ['{"id":1,"n":2}', '', '?']);
  t.strictSame(await decide(jobs, 'job_id\tanswer\na\t1\na\t2\nb\t3'), ['?', '3', '?']);
  const answers = { a: '-Nx7', b: '{"note":"a;-b"}' };
  t.strictSame(await decide(two, listAsCsv(two, answers)), Object.values(answers));
});

t.test('the list has the time at which the first call began', async (t) => {
  t.match(listAsCsv([job('a', 'R7', { last_call: { ended_at: '2026-05-04T12:00:39.000Z' } })], {}), /T12:00:00/);
});

t.test('a second export keeps the answers and the doubts of the first, and the list replaces them', async (t) => {
  const jobs = [...two, job('c', 'R9'), job('d', 'R5')];
  const pages = ['id,ref\nx,R7\nz,r9', 'id,ref\ny,R8'];
  t.strictSame(await decide(jobs, pages), [record, '{"id":"y","ref":"R8"}', '?', '']);
  t.strictSame(await decide(two, [pages[0], pages[0]]), [record, '']);
  t.strictSame(await decide(two, [pages[0], 'job_id,answer\na,']), ['', '?']);
});

t.test('an export says nothing about a later call', async (t) => {
  const evidence = { ...chooseBy(await give(two, 'id,ref\nx,R7')), isComplete: true };
  const heldAgain = { ...two[1], last_call: { ended_at: '2026-05-04T13:00:00.000Z' } };
  t.strictSame(
    [two[1], heldAgain, job('c', 'R9')].map((each) => answerFor(evidence, each)),
    ['', '?', '?'],
  );
  const after = async (file) => {
    const next = addFile(evidence, [two[0], heldAgain], await read(file));
    return answerFor({ ...chooseBy(next), isComplete: true }, heldAgain);
  };
  t.equal(await after('id,ref\ny,R8'), '{"id":"y","ref":"R8"}', 'a further page has its record');
  t.equal(await after('id,ref\ny,R1'), '?', 'the first page is older than the call');
  t.equal(await after('id,ref\nx,R7\ny,R1'), '', 'a newer export has all records');
});

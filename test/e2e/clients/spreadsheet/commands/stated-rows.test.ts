/** The user states what the rows of a table are, and Sluice guesses nothing from a file's name, its other rows or the time. */
import t, { type Test } from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { strictly } from '../../../../support/patterns.ts';
import { startRecordingApi } from '../../../../support/recording-api.ts';
import { localRuns, type Sending, startTableService } from '../../../../support/tables/senders.ts';
import { uploadHere } from '../../../../support/tables/upload-here.ts';

const addUpstream = await startTableService();

type Command = 'submit' | 'run' | 'beginRun';

/** `applied` has the store, the URL and the values of each call that took effect. A call with `lost` gets no response. */
async function setup(t: Test, method: string, path: string, options: readonly string[] = []) {
  const applied: string[] = [];
  const faults = new Map([['bad', 422]]);
  const api = await startRecordingApi(t, (response, { url, headers, body }) => {
    const call = [headers['x-store'] ?? [], url, Object.values(JSON.parse(body || '{}'))].flat().join(' ');
    const status = [...faults].find(([text]) => call.includes(text))?.[1];
    if (status !== undefined) return response.writeHead(status).end('{}');
    applied.push(call);
    return call.includes('lost') ? response.destroy() : response.end('{}');
  });
  const upstream = await addUpstream(t, api.url, method === 'POST' ? { on_unknown: 'hold' } : {});
  const sending = (csv: string, ...more: string[]): Sending => ({ csv, method, path, options: [...options, ...more] });
  const send = (command: Command, csv: string, ...more: string[]) => upstream[command](sending(csv, ...more));
  /** Adds the option only if a refusal names it. */
  async function sendAsAsked(command: Command, csv: string, option: string, value: string) {
    const first = await send(command, csv);
    return first.code === 2 && first.said.includes(option) ? send(command, csv, option, value) : first;
  }
  /** Lets all calls end, and returns those that took effect since the last time. */
  async function arrived() {
    await upstream.drain();
    return applied.splice(0);
  }
  const retry = (jobId: string) => upstream.client.retryJob(jobId).then(() => 'accepted', codeOf);
  return { ...upstream, api, applied, faults, sending, send, sendAsAsked, arrived, retry };
}

const codeOf = ({ code }: { code: string }) => code;

t.test("Tuesday's file cancels no waiting note of Monday's file with the same name", async (t) => {
  const { pause, send, arrived } = await setup(t, 'PUT', '/tickets/{id}');
  await pause();
  await send('beginRun', 'id,note\n1,monday');
  t.match((await send('beginRun', 'id,note\n1,tuesday')).said, /--replace/);
  t.same(await arrived(), ['/tickets/1 monday', '/tickets/1 tuesday']);
});

t.test('without a service, such a row is reported, and only --replace cancels the waiting call', async (t) => {
  const { api, applied, faults, sending } = await setup(t, 'PUT', '/tickets/{id}');
  const run = await localRuns(t, api.url);
  const stop = new AbortController();
  faults.set('monday', 500);
  const monday = run(sending('id,note\n1,monday'), stop.signal);
  await eventually('the first call', () => api.seen.length > 0);
  stop.abort();
  await monday;
  t.match(await run(sending('id,note\n1,tuesday')), strictly({ code: 1, said: /row 2.*--replace/s }));
  t.same(applied, []);
  t.equal((await run(sending('id,note\n1,tuesday', '--replace'))).code, 0);
  t.same(applied, ['/tickets/1 tuesday']);
});

for (const more of [[], ['--replace']]) {
  t.test(`run ${more} cancels no call that a file with the same name has made to another store`, async (t) => {
    const { pause, send, arrived } = await setup(t, 'PATCH', '/products/{id}');
    await pause();
    await send('beginRun', 'id,price\n1,10', '--header', 'X-Store: eu');
    await send('beginRun', 'id,price\n1,12', '--header', 'X-Store: us', ...more);
    t.same((await arrived()).sort(), ['eu /products/1 10', 'us /products/1 12']);
  });
}

t.test('a failed value in the query cannot be retried after a newer one', async (t) => {
  const { faults, jobs, send, arrived, retry } = await setup(t, 'PATCH', '/{id}?tier={tier}', ['--key-column', 'id']);
  faults.set('gold', 422);
  await send('submit', 'id,tier,note\n1,gold,x');
  await arrived();
  const [gold] = await jobs('failed');
  await send('submit', 'id,tier,note\n1,silver,x');
  t.same(await arrived(), ['/1?tier=silver x']);
  faults.clear();
  t.equal(await retry(gold!.job_id), 'overtaken');
  t.same(await arrived(), []);
});

t.test('a failed value does not land last if only its file has several rows for the URL', async (t) => {
  const test = await setup(t, 'PATCH', '/shops/{shop}', ['--key-column', 'sku', '--yes']);
  const { faults, jobs, send, sendAsAsked, arrived, retry } = test;
  const order = ['--ordering-key', '/shops/{shop}/{sku}'] as const;
  faults.set('gold', 422);
  await sendAsAsked('submit', 'shop,sku,tier\na,1,gold\na,2,iron', ...order);
  await arrived();
  const [gold] = await jobs('failed');
  const silver = 'shop,sku,tier\na,1,silver';
  const { code } = await send('submit', silver);
  t.equal(code, 1, 'a row that would get another ordering key is reported');
  if (code !== 0) await send('submit', silver, ...order);
  t.same(await arrived(), ['/shops/a 1 silver']);
  faults.clear();
  t.equal(await retry(gold!.job_id), 'overtaken');
  t.same(await arrived(), []);
});

const byStore = ['--header', 'X-Store: {store}', '--body', '{"price":"{price}"}'];
const storeOrder = ['--ordering-key', '{store}/products/{id}'] as const;
const threeStores = 'store,id,price\neu,1,10\nus,1,11\nuk,1,12';

t.test('a store that answers 500 delays no other store of its table', async (t) => {
  const { applied, faults, jobs, sendAsAsked, pause, resume } = await setup(t, 'PATCH', '/products/{id}', byStore);
  faults.set('eu', 500);
  await pause();
  await sendAsAsked('submit', threeStores, ...storeOrder);
  const keys = (await jobs('ready', 'scheduled')).map(({ ordering_key }) => ordering_key);
  if (!t.equal(new Set(keys).size, 3, 'each store has its own ordering key')) return;
  await resume();
  await eventually('the other stores have their prices', () => applied.length === 2);
  await pause();
  t.same(applied.sort(), ['uk /products/1 12', 'us /products/1 11']);
});

t.test("a store's refused call can be retried after the calls to the other stores", async (t) => {
  const { faults, jobs, sendAsAsked, arrived, retry } = await setup(t, 'PATCH', '/products/{id}', byStore);
  faults.set('eu', 403);
  await sendAsAsked('submit', threeStores, ...storeOrder);
  t.equal((await arrived()).length, 2);
  faults.clear();
  t.equal(await retry((await jobs('failed'))[0]!.job_id), 'accepted');
  t.same(await arrived(), ['eu /products/1 10']);
});

t.test('the advice for an overtaken row is a table with only that row, which brings no old price back', async (t) => {
  const { client, faults, newestBatch, send, arrived } = await setup(t, 'PATCH', '/products/{id}');
  faults.set('/products/1', 422);
  await send('submit', 'id,price\n1,10\n2,20\n3,30');
  const monday = (await newestBatch())!;
  await arrived();
  faults.clear();
  await send('submit', 'id,stock\n1,5');
  await send('submit', 'id,price\n2,21\n3,31');
  await arrived();
  const advice = (await client.getBatch(monday)).problems!.map(({ advice }) => advice).join();
  t.match(advice, /table with only/);
  t.notMatch(advice, /table again/);
  t.equal((await send('submit', 'id,price\n1,10')).code, 0);
  t.same(await arrived(), ['/products/1 10']);
});

for (const command of ['submit', 'run'] as const) {
  t.test(
    `with --same-url send, ${command} sends overtaken notes once, from a table with only those rows`,
    async (t) => {
      const { faults, send, arrived } = await setup(t, 'PUT', '/tickets/{id}', ['--same-url', 'send']);
      const monday = 'id,note\n1,refused 1\n1,refused 2\n1,taken';
      faults.set('refused', 422);
      await send('submit', monday);
      t.same(await arrived(), ['/tickets/1 taken']);
      faults.clear();
      await send('submit', 'id,note\n1,later');
      await arrived();
      t.equal((await send(command, 'id,note\n1,refused 1\n1,refused 2')).code, 0);
      t.same(await arrived(), ['/tickets/1 refused 1', '/tickets/1 refused 2']);
      await send(command, monday);
      t.same(await arrived(), []);
    },
  );

  t.test(`${command} refuses a POST table without an id, and lists the unique columns`, async (t) => {
    const { send, arrived } = await setup(t, 'POST', '/payments');
    const { code, said } = await send(command, 'receipt,amount\nr1,400\nr2,400');
    t.same([code, await arrived()], [2, []]);
    for (const words of ['--key-column', '--merge-equal', 'receipt']) t.ok(said.includes(words), words);
  });

  for (const [edit, before, after] of [
    ['a held row', 'r1,lost\nr2,61', 'r1,400\nr2,61'],
    ['every row', 'r1,400\nr2,61', 'r1,401\nr2,62'],
  ]) {
    t.test(`${command} doubles no POST after an edit of ${edit}`, async (t) => {
      const { sendAsAsked, arrived } = await setup(t, 'POST', '/payments', ['--yes']);
      const send = (rows?: string) => sendAsAsked(command, `receipt,amount\n${rows}`, '--key-column', 'receipt');
      await send(before);
      t.equal((await arrived()).length, 2);
      const { code, reported } = await send(after);
      t.same([code !== 0, reported.includes(0), await arrived()], [true, true, []]);
    });
  }

  for (const [file, rows] of [
    ['contains the whole earlier one', ['rent,400', 'gas,61', 'tax,9']],
    ['equals the earlier one', ['rent,400', 'gas,61']],
  ] as const) {
    t.test(`${command} skips no POST in silence if a new file ${file}`, async (t) => {
      const body = ['--body', '{"for":"{for}","amount":"{amount}"}'];
      const { send, sendAsAsked, arrived } = await setup(t, 'POST', '/payments', body);
      const table = (day: string, rows: readonly string[]) =>
        ['receipt,for,amount', ...rows.map((row, nth) => `${day}-${nth},${row}`)].join('\n');
      await sendAsAsked(command, table('mon', rows.slice(0, 2)), '--key-column', 'receipt');
      await arrived();
      const { code, said } = await sendAsAsked(command, table('tue', rows), '--key-column', 'receipt');
      t.not(code, 0);
      if (said.includes('--columns new'))
        await send(command, table('tue', rows), '--key-column', 'receipt', '--columns', 'new');
      t.same((await arrived()).sort(), rows.map((row) => `/payments ${row.replace(',', ' ')}`).sort());
    });
  }
}

t.test('an id that has gained a column is no other spelling, but one with a respelled cell is', async (t) => {
  const body = ['--body', '{"for":"{for}","amount":"{amount}"}'];
  const { send, arrived } = await setup(t, 'POST', '/payments', body);
  const both = ['--key-column', 'month', '--key-column', 'for'];
  await send('submit', 'month,for,amount\n01,rent,400', '--key-column', 'for');
  await arrived();
  const next = await send('submit', 'month,for,amount\n02,rent,400', ...both, '--columns', 'new');
  t.same([next.code, await arrived()], [0, ['/payments rent 400']]);
  const respelled = await send('submit', 'month,for,amount\n2,rent,400', ...both, '--columns', 'new');
  t.match(respelled.said, /"2" for "02"/);
  t.same(await arrived(), []);
});

t.test('submit reports an edited POST that has succeeded', async (t) => {
  const { send, arrived } = await setup(t, 'POST', '/payments', ['--key-column', 'id']);
  await send('submit', 'id,amount\n1,400\n2,61');
  await arrived();
  const { code, said, reported } = await send('submit', 'id,amount\n1,400\n2,62\n3,9');
  t.same([code, reported, await arrived()], [1, [1], ['/payments 3 9']]);
  t.match(said, /row 3 /);
});

for (const [options, settings] of [
  [['--key-column', 'id'], { keyColumn: ['id'] }],
  [['--merge-equal'], { mergeEqual: true }],
] as const) {
  t.test(`with ${options[0]}, no client doubles a row that a person has corrected with Replace`, async (t) => {
    const { client, name, jobs, replaceByHand, send, arrived } = await setup(t, 'POST', '/payments', options);
    const upload = (csv: string) =>
      uploadHere(client, new File([csv], 'in.csv'), { upstream: name, path: '/payments', ...settings });
    await upload('id,amount\n1,bad\n2,61');
    await arrived();
    await replaceByHand((await jobs('failed'))[0]!.job_id, (request) => request.replace('bad', '400'));
    t.same(await arrived(), ['/payments 1 400']);
    const corrected = 'id,amount\n1,400\n2,61';
    t.match(await upload(corrected), strictly({ newCalls: 0, knownRows: 2 }));
    for (const command of ['submit', 'run'] as const) t.equal((await send(command, corrected)).code, 0, command);
    t.same(await arrived(), []);
  });
}

t.test('without a service, no row waits behind a call that the run does not send', async (t) => {
  const { api, applied, faults, sending } = await setup(t, 'POST', '/messages', ['--key-column', 'id']);
  const [run, stop, order] = [await localRuns(t, api.url), new AbortController(), ['--ordering-key', 'room']];
  faults.set('one', 429);
  const begun = run(sending('id,text\n1,one\n2,two', ...order), stop.signal);
  await eventually('the first call', () => api.seen.length > 0);
  stop.abort();
  await begun;
  faults.clear();
  const plan = async (csv: string, ...more: string[]) => {
    const { said } = await run(sending(csv, ...more, '--dry-run'));
    return /; (\d+) calls?/.exec(said)?.[1];
  };
  t.equal(await plan('id,text\n0,zero\n1,one\n2,two', ...order, '--first', '1'), '0', 'a new row, with --first');
  t.equal(await plan('id,text\n1,one\n2,two', ...order, '--first', '1'), '1', 'the first waiting row can leave');
  t.equal(await plan('id,text\n1,uno\n2,two'), '0', 'the waiting calls keep their key without the option');
  t.equal((await run(sending('id,text\n1,uno\n2,two', '--replace'))).code, 0);
  t.same(applied.toSorted(), ['/messages 1 uno', '/messages 2 two']);
});

for (const [title, first] of [
  ['another id', ['--key-column', 'id']],
  ['no id', ['--merge-equal']],
] as const) {
  t.test(`--columns same does not skip a POST that equals one with ${title}`, async (t) => {
    const { send, arrived } = await setup(t, 'POST', '/payments', ['--body', '{"for":"{for}"}']);
    await send('submit', 'id,for\nr1,rent', ...first);
    await arrived();
    const { code, reported } = await send('submit', 'id,for\nr2,rent', '--key-column', 'id', '--columns', 'same');
    t.same([code, reported], [1, [0]]);
  });
}

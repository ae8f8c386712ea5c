/**
 * 4.1.0 sent POST tables without an id, and gave some updates other ordering keys. After the upgrade, no such table
 * repeats a POST, whichever id the user then states, and no row overtakes an update that still waits.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { runHere } from '../../support/player/in-process.ts';
import { startNode } from '../../support/program.ts';
import { startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { Stage } from '../../support/stage.ts';
import { submitHere } from '../../support/tables/submit-here.ts';
import { uploadHere } from '../../support/tables/upload-here.ts';

const release = '6744ab916';

const payments = 'for,amount\nrent,400\ngas,61\n';
const withReceipts = 'receipt,for,amount\nr1,rent,400\nr2,gas,61\n';
const sameBody = '{"for":"{for}","amount":"{amount}"}';

interface Statement {
  readonly csv: string;
  readonly name: string;
  readonly keyColumn?: string;
  readonly body?: string;
}

/** What a user can state about the table `in.csv`, which 4.1.0 has sent. Without a key column, that is `--merge-equal`. */
const statements: readonly Statement[] = ['in.csv', 'other.csv'].flatMap((name) => [
  { name, csv: payments },
  { name, csv: payments, keyColumn: 'for' },
  { name, csv: withReceipts, keyColumn: 'receipt' },
  { name, csv: withReceipts, keyColumn: 'receipt', body: sameBody },
]);

function optionsOf({ keyColumn, body }: Statement): string[] {
  return [...(keyColumn ? ['--key-column', keyColumn] : ['--merge-equal']), ...(body ? ['--body', body] : [])];
}

function titleOf(statement: Statement): string {
  return [statement.name, ...optionsOf(statement)].join(' ');
}

async function setup(t: Test) {
  const api = await startRecordingApi(t);
  const cwd = t.testdir();
  let folders = 0;
  /** Returns the arguments for the file and its output. Each file has its own folder, so no earlier output can help. */
  function write(csv: string, name = 'in.csv') {
    const folder = join(cwd, String(folders++));
    mkdirSync(folder);
    writeFileSync(join(folder, name), csv);
    return { file: join(folder, name), out: ['--out', join(folder, 'out.csv')] };
  }
  async function old(...args: string[]) {
    const { code, stderr } = await startNode(t, [releaseFile(release, 'dist/main.js'), ...args], { cwd }).ended;
    t.equal(code, 0, `${args[0]} of 4.1.0`, { stderr });
  }
  const sent = () => api.seen.splice(0).map(({ url, body }) => [url, ...Object.values(JSON.parse(body))].join(' '));
  return { api, write, old, sent };
}

/** Starts the service of 4.1.0. `upgrade` replaces it by this version. */
async function startOldService(t: Test) {
  const stage = new Stage(t, await createEmptyDatabase(t));
  const first = await stage.add({ dist: releaseFile(release, 'dist') });
  return {
    stage,
    at: (upstream: string) => ['--upstream', upstream, '--url', stage.client.baseUrl],
    async upgrade() {
      await stage.stop(first);
      await stage.add();
    },
    drain: () => eventually('no call waits', async () => (await stage.firstOpenJob()) === undefined),
  };
}

t.test('a local run repeats no POST of 4.1.0', needsCommit(release), async (t) => {
  const { api, write, old, sent } = await setup(t);
  const { connectionString } = await createEmptyDatabase(t);
  const target = ['--to', `POST ${api.url}/payments`, '--database', connectionString];
  const first = write(payments);
  await old('run', first.file, ...first.out, ...target);
  t.equal(sent().length, 2);
  for (const statement of statements) {
    const { file, out } = write(statement.csv, statement.name);
    const { stderr } = await runHere([file, ...out, ...target, ...optionsOf(statement), '--yes']);
    t.same(sent(), [], titleOf(statement), { stderr });
  }
  const { file, out } = write(`${withReceipts}r3,tax,9\n`);
  const { code } = await runHere([file, ...out, ...target, '--key-column', 'receipt']);
  t.same([code, sent()], [1, ['/payments r3 tax 9']], 'a new row is sent, and the old ones are reported');
});

t.test('no client repeats a POST of 4.1.0 at a service', needsCommit(release), async (t) => {
  const { api, write, old, sent } = await setup(t);
  const { stage, at, upgrade, drain } = await startOldService(t);
  const path = '/payments';
  // Each upstream has another history. The calls of `waiting` are made only after the upgrade.
  const histories = { run: [], submit: [], keyed: ['--key-column', 'amount'], waiting: [] };
  for (const [upstream, options] of Object.entries(histories)) {
    await stage.client.putUpstream(upstream, api.url, { paused: upstream === 'waiting' });
    const { file, out } = write(payments);
    const command = upstream === 'run' ? ['run', file, ...out] : ['submit', file];
    await old(...command, ...at(upstream), '--path', path, ...options);
  }
  await eventually('the calls of three upstreams', () => api.seen.length === 6);
  await upgrade();

  const client = new SluiceClient({ baseUrl: stage.client.baseUrl });
  const countJobs = async () => (await stage.query('select count(*)::int as jobs from sluice.jobs'))[0].jobs;
  for (const upstream of Object.keys(histories)) {
    for (const statement of statements) {
      const { csv, name, keyColumn, body = '' } = statement;
      const { file, out } = write(csv, name);
      const args = [file, ...at(upstream), '--path', path, ...optionsOf(statement), '--yes'];
      const form = { upstream, path, body, keyColumn: keyColumn ? [keyColumn] : [], mergeEqual: !keyColumn };
      const stop = new AbortController();
      const clients = {
        run: () => runHere([...args, ...out], stop.signal, () => stop.abort()),
        submit: () => submitHere(args),
        dashboard: () => uploadHere(client, new File([csv], name), form),
      };
      for (const [kind, send] of Object.entries(clients)) {
        const before = await countJobs();
        const result = await send();
        t.equal(await countJobs(), before, `${upstream}: ${kind} ${titleOf(statement)}`, { result });
      }
    }
  }
  await stage.client.admin.upstreams.resume('waiting');
  await drain();
  t.equal(sent().length, 8, 'each upstream has got each payment once');

  const longer = write(`${withReceipts}r3,tax,9\n`).file;
  const { code } = await submitHere([
    longer,
    ...at('run'),
    '--path',
    path,
    '--key-column',
    'receipt',
    '--columns',
    'same',
  ]);
  await drain();
  t.same([code, sent()], [1, ['/payments r3 tax 9']], 'a new row is sent, and the old ones are reported');
});

/** Tables whose ordering keys differ in this version, if the user adds the option `order` that a refusal asks for. */
const updates = [
  { path: '/{id}?tier={tier}', options: ['--key-column', 'id'], order: [] },
  { path: '/shops/{shop}', options: ['--key-column', 'id'], order: ['--ordering-key', '/shops/{shop}/{id}'] },
  { path: '/{id}', options: ['--header', 'X-Shop: {shop}'], order: ['--ordering-key', '{shop}/{id}'] },
  { path: '/items?shop={shop}', options: ['--key-column', 'id'], order: [] },
];

t.test('no row overtakes an update of 4.1.0 that waits under another ordering key', needsCommit(release), async (t) => {
  const { api, write, old } = await setup(t);
  const { stage, at, upgrade, drain } = await startOldService(t);
  const table = (tier: string) => `shop,id,tier\na,1,${tier}\na,2,${tier}\n`;
  const argsOf = (nth: number) => {
    const { path, options } = updates[nth]!;
    return [...at(`api${nth}`), '--method', 'PATCH', '--path', path, ...options, '--yes'];
  };
  // Only the old calls are in the paused queue, so nothing but their ordering keys could hold a new call back.
  await stage.client.call('PUT', '/admin/queues/late', { body: { paused: true } });
  for (const nth of updates.keys()) {
    await stage.client.putUpstream(`api${nth}`, `${api.url}/api${nth}`);
    await old('submit', write(table('gold')).file, ...argsOf(nth), '--queue', 'late');
  }
  await upgrade();

  const keysOf = async (nth: number): Promise<unknown[]> =>
    (await stage.query('select ordering_key from sluice.jobs where upstream = $1', [`api${nth}`])).map(
      ({ ordering_key }) => ordering_key,
    );
  for (const [nth, { path, order }] of updates.entries()) {
    const oldKeys = await keysOf(nth);
    const { file, out } = write(table('silver'), 'tuesday.csv');
    const stop = new AbortController();
    await runHere([file, ...out, ...argsOf(nth), ...order], stop.signal, () => stop.abort());
    const { code, said } = await submitHere([file, ...argsOf(nth), ...order]);
    const keys = await keysOf(nth);
    t.same(new Set(keys), new Set(oldKeys), `${path}: no call has another ordering key`);
    t.equal(code, keys.length === oldKeys.length ? 1 : 0, `${path}: a row is reported, or waits`, { said });
  }
  await stage.client.call('POST', '/admin/queues/late/resume');
  await drain();
  for (const [nth, { path, order }] of updates.entries()) {
    t.equal((await submitHere([write(table('silver')).file, ...argsOf(nth), ...order])).code, 0);
    await drain();
    const calls = api.seen.filter(({ url }) => url.startsWith(`/api${nth}/`));
    const tiers = calls.map(({ url, body }) => /gold|silver/.exec(url + body)![0]);
    t.same([tiers.toSorted(), tiers.at(-1)], [['gold', 'gold', 'silver', 'silver'], 'silver'], path);
  }
});

/**
 * Several files write to the same records, through `submit` and `run`, while earlier calls wait, run, fail or lose
 * their responses. The API's records judge: they end as if each file had been applied in order. A row is excused only
 * if the API refuses it, or if its command has named it and exited with an error.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../src/clients/library/index.ts';
import { eventually } from '../support/eventually.ts';
import { useIntake } from '../support/intake.ts';
import { runHere } from '../support/player/in-process.ts';
import { startProgram } from '../support/program.ts';
import { startRecordingApi } from '../support/recording-api.ts';
import { seed as fuzzSeed } from '../support/seed.ts';
import { bySize } from '../support/size.ts';
import { thisFile } from '../support/this-file.ts';
import { startWorker } from '../support/worker.ts';

const intake = await useIntake(thisFile);
const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const worker = await startWorker(thisFile, { ...intake, awake: true });
const client = new SluiceClient({ baseUrl: url });

type Fields = Record<string, string>;

const effects = {
  replaces: (_record: Fields, body: Fields) => body,
  merges: (record: Fields, body: Fields) => ({ ...record, ...body }),
  appends: (record: Fields, body: Fields) => ({ log: `${record.log ?? ''}${JSON.stringify(body)}` }),
};
const apis = [
  { effect: 'replaces', method: 'PUT' },
  { effect: 'merges', method: 'PUT' },
  { effect: 'merges', method: 'PATCH' },
  { effect: 'appends', method: 'PUT' },
  { effect: 'appends', method: 'PATCH' },
] as const;
const forms = [
  ['--path', '/records/{id}'],
  ['--path', '/records/{id}', '--key-column', 'id'],
  ['--path', '/records?id={id}'],
  ['--path', '/records', '--key-column', 'id'],
];

const rowCases = fc.record({
  id: fc.constantFrom('1', '2', '3', '4', '5', '6'),
  value: fc.constantFrom('a', 'a', 'a', 'b', 'b', 'b', 'refused'),
});
const fileCases = fc.record({
  command: fc.constantFrom('submit', 'submit', 'run'),
  columns: fc.constantFrom(['price'], ['price'], ['stock'], ['price', 'stock'], []),
  rows: fc.uniqueArray(rowCases, { selector: ({ id }) => id, minLength: 3, maxLength: 6 }),
  backlog: fc.constantFrom('waits', 'waits', 'is sent', 'has ended'),
});
const cases = fc.record({
  form: fc.constantFrom(...forms),
  files: fc.array(fileCases, { minLength: 4, maxLength: 4 }),
  faults: fc.array(fc.constantFrom('none', 'none', 'error', 'lost'), { minLength: 7, maxLength: 7 }),
});

// The seeds from 19 on find both a lost write and an older value that lands last.
const firstSeed = 19 * fuzzSeed;
const seeds = bySize({ small: apis.length, full: 60 });
for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
  const { effect, method } = apis[seed % apis.length]!;
  t.test(`seed ${seed}: a ${method} ${effect}`, (t) => play(t, seed, effect, method));
}

async function play(t: Test, seed: number, effect: keyof typeof effects, method: string) {
  const [{ form, files, faults }] = await fc.sample(cases, { seed, numRuns: 1, unbiased: true });
  const apply = (records: Record<string, Fields>, id: string, body: Fields | undefined) => {
    if (body === undefined) delete records[id];
    else records[id] = effects[effect](records[id] ?? {}, body);
  };
  const [records, expected, arrived] = [{}, {}, new Set<string>()];
  const [seenKeys, appliedKeys] = [new Set<unknown>(), new Set<unknown>()];
  const api = await startRecordingApi(t, (response, request) => {
    const key = request.headers['idempotency-key'];
    const fault = seenKeys.has(key) ? 'none' : faults[seenKeys.add(key).size % faults.length];
    if (fault === 'error') return response.writeHead(500).end('{}');
    if (request.body.includes('refused')) return response.writeHead(422).end('{}');
    const { id = request.url.at(-1)!, ...body } = JSON.parse(request.body || '{}');
    if (!appliedKeys.has(key)) apply(records, id, request.method === 'DELETE' ? undefined : body);
    appliedKeys.add(key);
    arrived.add(JSON.stringify([id, body]));
    return fault === 'lost' ? response.destroy() : response.end('{}');
  });
  const upstream = `files${seed}`;
  await intake.putUpstream(upstream, {
    base_url: api.url,
    allow_private_addresses: true,
    idempotency_header: 'Idempotency-Key',
    retry: { base_ms: 200, cap_ms: 200 },
  });
  const control = (verb: string) => intake.request('POST', `/admin/upstreams/${upstream}/${verb}`);
  async function drain() {
    await control('resume');
    await eventually('no call waits', async () => {
      worker.wake();
      const jobs = await Array.fromAsync(client.listJobs({ upstream }));
      return !jobs.some(({ state }) => ['scheduled', 'ready', 'running'].includes(state));
    });
  }

  const folder = t.testdir();
  const writesOfFile = new Map<string, string[]>();
  for (const [nth, { command, rows, backlog, ...drawn }] of files.entries()) {
    // Without columns, the file deletes its records. A DELETE has no body in which to name one.
    const columns = drawn.columns.length > 0 || form[1] !== '/records' ? drawn.columns : ['price'];
    // An equal note in a later file is a duplicate, so each file has its own.
    const cellOf = (value: string) => (effect === 'appends' ? `${value}${nth}` : value);
    const name = `${upstream}-${nth}.csv`;
    const lines = [['id', ...columns], ...rows.map(({ id, value }) => [id, ...columns.map(() => cellOf(value))])];
    await writeFile(join(folder, name), lines.join('\n'));
    await (backlog === 'has ended' ? drain() : control(backlog === 'waits' ? 'pause' : 'resume'));
    const target = ['--url', url, '--upstream', upstream, '--method', columns.length > 0 ? method : 'DELETE', ...form];
    const named = await (command === 'run' ? run : submit)(t, [join(folder, name), ...target]);
    const writes = rows.flatMap(({ id, value }, index) => {
      if (named.includes(index)) return [];
      const body = Object.fromEntries(columns.map((column) => [column, cellOf(value)]));
      if (columns.length === 0) apply(expected, id, undefined);
      else if (value !== 'refused') apply(expected, id, body);
      return JSON.stringify([id, body]);
    });
    writesOfFile.set(name, writes);
  }
  await drain();

  t.strictSame(records, expected, 'the records', { form, files });
  const { body } = await intake.get<{ items: Array<{ batch_id: string; name: string }> }>('/v1/batches?limit=4');
  for (const { batch_id, name } of body.items) {
    const missing = writesOfFile.get(name)?.filter((write) => !arrived.has(write)) ?? [];
    if (missing.length > 0) t.not((await client.getBatch(batch_id)).conclusion, 'success', `${name} lacks ${missing}`);
  }
}

/** Returns the indexes of the rows that it has named. */
async function submit(t: Test, args: string[]): Promise<number[]> {
  const { code, stdout } = await startProgram(t, ['submit', ...args, '--json']).ended;
  return code === 0 ? [] : JSON.parse(stdout).not_taken.map(({ index }: { index: number }) => index);
}

/** Interrupts the run once its rows are stored. If it asks, the user wants both calls. */
async function run(t: Test, args: string[]): Promise<number[]> {
  const [stop, out] = [new AbortController(), `${args[0]}.out.csv`];
  const { code, stderr } = await runHere([...args, '--out', out], stop.signal, () => setImmediate(() => stop.abort()));
  if (code === null && /--same-url send/.test(stderr) && !args.includes('send'))
    return run(t, [...args, '--same-url', 'send']);
  const rows = (await readFile(out, 'utf8')).trim().split('\n').slice(1);
  return code === 0 ? [] : rows.flatMap((row, index) => (/,(rejected|held),/.test(row) ? index : []));
}

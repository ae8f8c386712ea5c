/** `submit`, `run` and the client warn of what a duplicate leaves undone, and can derive a key for each account. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../../../src/clients/library/index.ts';
import { runFile } from '../../../../../src/clients/spreadsheet/commands/run.ts';
import { defaults, useIntake } from '../../../../support/intake.ts';
import { containing } from '../../../../support/patterns.ts';
import { startProgram } from '../../../../support/program.ts';
import { useUpstream } from '../../../../support/upstream.ts';
import { startWorker } from '../../../../support/worker.ts';

const items = ['a', 'b', 'c'].map((partition_key) => ({ partition_key, body: 1 }));

async function setup(t: Test) {
  const intake = await useIntake(t);
  const upstream = await useUpstream(t);
  await intake.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
  t.teardown(() => intake.app.app.server.closeAllConnections());
  await startWorker(t, { ...intake, awake: true });
  const folder = t.testdir({ calls: items.map((item) => JSON.stringify(item)).join('\n') });
  const file = join(folder, 'calls');
  async function run(more: object) {
    const said: string[] = [];
    const view = { show() {}, end() {}, say: (text: string) => void said.push(text) };
    const options = { ...defaults, url, out: join(folder, 'out'), ...more };
    const { result } = await runFile(file, options, view, new AbortController().signal);
    return [...said, ...result].join('\n');
  }
  return { intake, url, file, run };
}

t.test('submit warns of accounts that share a derived key, and its remedy works', async (t) => {
  const { url, file } = await setup(t);
  const submit = (option: string) =>
    startProgram(t, ['submit', option, file, '--upstream', 'api', '--path', '/charges'], { env: { SLUICE_URL: url } })
      .ended;
  const shared = await submit('--derive-keys');
  t.equal(shared.code, 0);
  t.match(
    shared.stderr,
    /line 2 \S+ duplicate, with ignored partition_key\..*--derive-keys-with-partition.*\n… and 1 more line alike\n/,
  );
  t.match(shared.stderr, /Warning: .*"with_partition"/);
  const apart = await submit('--derive-keys-with-partition');
  t.match(apart.stdout, /^3 lines: accepted 3,/);
  t.notMatch(apart.stderr, /ignored|Warning/);
});

t.test('run warns too, also in a dry run', async (t) => {
  const { run } = await setup(t);
  t.match(await run({ deriveKeys: true, dryRun: true }), /Warning: .*"with_partition"/);
  t.match(await run({ deriveKeys: true }), /line 2 \S+ duplicate, with ignored partition_key\..*\n.*\nWarning: /);
});

t.test('run finds the calls of each account again, with the option or the setting in the file', async (t) => {
  const { run, file } = await setup(t);
  t.match(await run({ deriveKeysWithPartition: true }), containing('This run sent 3 calls'));
  await writeFile(file, JSON.stringify({ derive_keys: 'with_partition', items: [{ body: 1 }] }));
  const known = await run({ partitionKey: 'b' });
  t.match(known, containing('This run sent nothing (0 calls); 1 answer came from earlier runs'));
  t.notMatch(known, /ignored(?!\.test)|Warning/);
  t.match(await run({ partitionKey: 'd' }), containing('This run sent 1 call'));
});

t.test('run of the client has process warnings', async (t) => {
  const client = new SluiceClient({ baseUrl: (await setup(t)).url });
  const warnings = t.capture(process, 'emitWarning');
  const run = async (derive_keys: true | 'with_partition') => {
    for await (const _answer of client.run(items, { defaults: { ...defaults, derive_keys } }));
    return warnings.args().map(([text]) => String(text));
  };
  t.match((await run(true)).join('\n'), /^Item 1 is a duplicate, .* partition_key\..*\n.*"with_partition".*$/);
  t.strictSame(await run('with_partition'), []);
});

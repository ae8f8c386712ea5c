/** `sluice submit` and `sluice watch` as processes, against a service of this process: what they say, and their exit codes. */
import { randomUUID } from 'node:crypto';
import { appendFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { createTestApp } from '../../../support/app.ts';
import { jobIds } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { useIntake } from '../../../support/intake.ts';
import { listen } from '../../../support/listen.ts';
import { prolongFailures } from '../../../support/long-failures.ts';
import { containing, strictly } from '../../../support/patterns.ts';
import { startProgram } from '../../../support/program.ts';
import { stopLaneOf } from '../../../support/stops.ts';
import { useUpstream } from '../../../support/upstream.ts';
import { startWorker } from '../../../support/worker.ts';

async function useService(t: Test, upstreamOptions: Parameters<typeof useUpstream>[1] = {}) {
  const intake = await useIntake(t);
  const upstream = await useUpstream(t, upstreamOptions);
  await intake.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true, retry: { base_ms: 10 } });
  const url = await intake.app.app.listen({ host: '127.0.0.1', port: 0 });
  t.teardown(() => intake.app.app.server.closeAllConnections());
  const folder = await mkdtemp(join(tmpdir(), 'sluice-submit-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const run = (...args: string[]) => startProgram(t, args, { env: { SLUICE_URL: url } });
  const file = async (name: string, text: string) => {
    const path = join(folder, name);
    await writeFile(path, text);
    return path;
  };
  return { intake, url, run, file, folder, upstream };
}

const lineOf = (n: number, path = '/charges') =>
  `${JSON.stringify({ idempotency_key: `k-${n}`, path, body: { n } })}\n`;

t.test('a file is submitted and followed; the same command again is the same batch', async (t) => {
  const { intake, run, file } = await useService(t);
  await startWorker(t, { ...intake, awake: true });
  const path = await file('calls.ndjson', Array.from({ length: 50 }, (_, n) => lineOf(n)).join(''));
  const first = await run('submit', path, '--upstream', 'api', '--wait').ended;
  t.equal(first.code, 0, first.stderr);
  t.match(
    first.stdout,
    /^50 lines: accepted 50, duplicate 0, conflict 0, rejected 0\nbatch \S+ completed: 50 succeeded\n$/,
  );
  const again = await run('submit', path, '--upstream', 'api', '--json').ended;
  t.equal(again.code, 0);
  const result = JSON.parse(again.stdout) as { batch_id: string; replayed: number };
  t.match(result, strictly({ replayed: 50, counts: { total: 50, accepted: 50 }, status: 'completed', exit_code: 0 }));
  t.equal(await intake.count('batches'), 1);
  const watched = await run('watch', result.batch_id).ended;
  t.same([watched.code, watched.stdout], [0, `batch ${result.batch_id} completed: 50 succeeded\n`]);
});

t.test('submit --wait and watch end when only failing jobs are left', async (t) => {
  const { intake, run, file } = await useService(t);
  const api = createServer((_request, response) => response.writeHead(500).end());
  await intake.putUpstream('api', {
    base_url: `http://127.0.0.1:${await listen(t, api)}`,
    allow_private_addresses: true,
    retry: { base_ms: 3_600_000, cap_ms: 3_600_000 },
  });
  await startWorker(t, { ...intake, awake: true });
  const submitting = run('submit', await file('calls.ndjson', lineOf(1)), '--upstream', 'api', '--wait');
  await eventually('a failed call', async () => (await intake.count('attempts')) === 1);
  await prolongFailures(intake.database);
  const submitted = await submitting.ended;
  t.match(
    submitted,
    strictly({ code: 5, stdout: /^The calls for "k-1" keep failing with 500\n {2}\S.*\n {4}If no longer wanted/m }),
  );
  t.equal((await run('watch', /batch (\S+)/.exec(submitted.stdout)![1]!).ended).code, 5);
});

t.test('watch ends when the remaining jobs wait behind a held job, also of another batch', async (t) => {
  const { intake, run } = await useService(t);
  const dropping = createServer(({ socket }) => socket.destroy());
  await new Promise<void>((resolve) => dropping.listen(0, '127.0.0.1', resolve));
  t.teardown(() => dropping.close());
  const { port } = dropping.address() as { port: number };
  await intake.putUpstream('plain', {
    base_url: `http://127.0.0.1:${port}`,
    allow_private_addresses: true,
    idempotency_header: null,
  });
  await startWorker(t, { ...intake, awake: true });
  for (const keys of [['a', 'b'], ['c']]) {
    const items = keys.map((key) => ({ idempotency_key: key, upstream: 'plain', path: '/x', ordering_key: 'k' }));
    const { batch_id } = (
      await intake.app.app.inject({ method: 'POST', url: '/v1/batches', payload: { items } })
    ).json();
    t.match(await run('watch', batch_id).ended, strictly({ code: 5, stdout: /held/ }));
  }
});

t.test('submit --wait and watch exit with 1 after a 200 that looks like an error', async (t) => {
  const { intake, run, file } = await useService(t);
  const api = createServer((_request, response) => response.end('{"ok":false}'));
  await intake.putUpstream('api', {
    base_url: `http://127.0.0.1:${await listen(t, api)}`,
    allow_private_addresses: true,
  });
  await startWorker(t, { ...intake, awake: true });
  const path = await file('calls.ndjson', lineOf(1));
  const submitted = await run('submit', path, '--upstream', 'api', '--wait', '--json').ended;
  t.match(submitted, strictly({ code: 1, stderr: containing('1 suspect success') }));
  const watched = await run('watch', JSON.parse(submitted.stdout).batch_id).ended;
  t.match(watched, strictly({ code: 1, stdout: /suspect successes: sluice failures \S+/ }));
});

t.test('watch lists each problem with its step, the largest first, and the text of the API stays text', async (t) => {
  const body = JSON.stringify({ message: 'The postcode is \u202eunknown\u009b' });
  const { intake, run, file } = await useService(t, { rules: [{ path: '/bad', answer: { status: 422, body } }] });
  await startWorker(t, { ...intake, awake: true });
  const lines = [0, 1, 2].map((at) => lineOf(at, '/bad'));
  const late = [3, 4].map((at) => lineOf(at).replace('{', '{"run_at":"soon",'));
  const submitted = await run(
    'submit',
    await file('a.ndjson', [...late, ...lines].join('')),
    '--upstream',
    'api',
    '--wait',
  ).ended;
  const watched = await run('watch', /batch (\S+)/.exec(submitted.stdout)![1]!).ended;
  const list =
    /^3 jobs failed with 422: "The postcode is \\u202eunknown\\u009b"\n {2}\S.*\n {4}Once the cause is fixed: sluice retry .*\n2 items were rejected for run_at: .*\n {2}\S/m;
  for (const { stdout } of [submitted, watched]) t.match(stdout, strictly(list));
});

t.test('a table is submitted with its templates, and a dry run before it stores nothing', async (t) => {
  const { intake, run, file } = await useService(t);
  const table = await file('table.csv', 'ID;Amount\r\n007;1.234,50\r\na/b;2\r\n');
  const body = await file('body.json', '{\n "amount": "{amount:number}"\n}\n');
  const args = ['submit', table, '--upstream', 'api', '--method', 'PUT', '--path', '/c/{id}', '--body', `@${body}`];
  args.push('--header', 'X-Token: t-{id}', '--ordering-key', '/c/{id}');
  const dry = await run(...args, '--dry-run').ended;
  t.match(
    dry,
    strictly({
      code: 0,
      stdout: containing('row 2: PUT /c/007 (upstream api)\n  x-token: ***\n  {"amount":1234.50}\n'),
    }),
  );
  t.match(dry.stdout, /2 calls; .* Nothing was sent/);
  t.equal(await intake.count('batches'), 0);
  t.match(await run(...args).ended, strictly({ code: 0, stdout: containing('2 rows: accepted 2,') }));
  const { items } = (await intake.app.app.inject('/v1/jobs')).json<{ items: Array<{ path: string }> }>();
  t.same(items.map(({ path }) => path).sort(), ['/c/007', '/c/a%2Fb']);
});

t.test('a server that is not Sluice and answers 200 is named, and a dry run does without it', async (t) => {
  const { run, file } = await useService(t);
  const page = '<html><title>My shop</title></html>';
  const server = createServer(({ url }, response) => response.end(url!.startsWith('/json') ? '{}' : page));
  const url = `http://127.0.0.1:${await listen(t, server)}`;
  const args = [await file('table.csv', 'id\n1\n'), '--upstream', 'api', '--path', '/c', '--key-column', 'id'];
  const dry = await run('submit', ...args, '--dry-run', '--url', `${url}/json`).ended;
  t.match(dry, strictly({ code: 0, stdout: containing('the expected time is unknown') }));
  const sync = ['sync', ...args, '--state', `${args[0]}.sync`, '--new'];
  t.match(
    await run(...sync, '--url', url).ended,
    strictly({ code: 4, stderr: containing('a web page from a proxy or another server (My shop)') }),
  );
  for (const command of [sync, ['run', ...args, '--out', `${args[0]}.out.csv`], ['watch', randomUUID()]]) {
    const ended = await run(...command, '--url', `${url}/json`).ended;
    t.match(ended, strictly({ code: 2, stderr: containing(`the server at ${url}/json is not Sluice`) }), command[0]);
  }
});

t.test('lines that are not taken are told with their number in the file, and the exit code says so', async (t) => {
  const { run, file } = await useService(t);
  const text = `\n${lineOf(0)}  \n{ no json\n${lineOf(0, '/other')}${lineOf(0)}${lineOf(1).trimEnd()}`;
  const { code, stdout, stderr } = await run('submit', await file('a.ndjson', text), '--upstream', 'api').ended;
  t.equal(code, 1);
  t.match(stdout, /^5 lines: accepted 2, duplicate 1, conflict 1, rejected 1\n/);
  t.match(stderr, /^line 4 rejected: malformed_json/m);
  t.match(stderr, /^line 5 \(k-0\) conflict: idempotency_key_reused: idempotency_key: the key was already used/m);
});

t.test('failures are shown in the words of the upstream, explained, and retried; also from a pipe', async (t) => {
  const body = JSON.stringify({ error: { message: 'VAT id\u001b[2J BAD3 is\nnot valid' } });
  const { intake, run } = await useService(t, { rules: [{ path: '/bad', answer: { status: 422, body } }] });
  await startWorker(t, { ...intake, awake: true });
  const { child, ended } = run('submit', '-', '--upstream', 'api', '--wait', '--key', 'pipe-1');
  child.stdin?.end(lineOf(0) + lineOf(1, '/bad'));
  const { code, stdout, stderr } = await ended;
  t.equal(code, 1, stderr);
  t.match(stdout, /completed: 1 succeeded, 1 failed\n1 job failed with 422: "VAT id\\u001b\[2J BAD3 is\\nnot valid"\n/);
  const [, batchId = ''] =
    /"replaces":"k-1".*\n.*: sluice job retry \S+\nTo list the failed jobs: sluice answers (\S+)/.exec(stdout) ?? [];
  const [failures, explained, counted] = await Promise.all([
    run('failures', batchId).ended,
    run('explain', 'k-1').ended,
    run('retry', batchId, '--status', '422', '--dry-run').ended,
  ]);
  t.match(failures, strictly({ code: 1, stdout: /^1 × api answered 422: VAT id/ }));
  t.match(
    explained,
    strictly({
      code: 0,
      stdout: /^k-1: failed, rejected_by_upstream\n.*\ncall 1 at \S+: rejected, 422 VAT id/,
    }),
  );
  t.match(counted, strictly({ code: 0, stdout: '1 job to retry\n' }));
  t.match(await run('retry', batchId).ended, strictly({ code: 0, stdout: /^1 job retried\n/ }));
  await eventually('the second call', async () => (await intake.count('attempts')) === 3);
});

t.test('a stopped lane is told with what to do, and has its own exit code, once nothing else goes on', async (t) => {
  const { intake, run, file } = await useService(t);
  const { database } = intake;
  const path = await file(
    'a.ndjson',
    ['shop', 'other'].map((key, at) => lineOf(at).replace('{', `{"partition_key":"${key}",`)).join(''),
  );
  const submitting = run('submit', path, '--upstream', 'api', '--wait').ended;
  await eventually('the jobs', async () => (await intake.count('ready_jobs')) === 2);
  const [first] = await jobIds({ database });
  await stopLaneOf(database, { jobId: first! });
  await startWorker(t, { ...intake, awake: true });
  const { code, stdout } = await submitting;
  t.equal(code, 5, stdout);
  t.match(stdout, /1 succeeded/);
  t.match(
    stdout,
    /^api refuses all calls for shop \(401: bad key\).*\n.*\n {4}Once the cause is fixed: sluice resume \S+$/m,
  );

  t.match(stdout, /PATCH \/admin\/upstreams\/api\/accounts\/shop\n.*PATCH \/v1\/upstreams\/api\/accounts\/shop/);

  const unread = run('answers', /sluice resume (\S+)/.exec(stdout)![1]!, '--follow');
  unread.child.stdout!.destroy();
  t.match(await unread.ended, strictly({ code: 141, stderr: '' }), 'a reader that closes the pipe ends the command');
});

t.test('an interrupted submission says how to go on, and goes on', async (t) => {
  const { intake, run, file } = await useService(t);
  const piped = run('submit', '-', '--upstream', 'api', '--key', 'night-1');
  let told = '';
  piped.child.stderr?.on('data', (piece: Buffer) => {
    told += piece;
  });
  // The command tells the conflict in the last line. Then it has all verdicts, and knows its batch.
  const start = lineOf(0) + lineOf(1) + lineOf(1, '/other');
  piped.child.stdin?.write(start);
  await eventually('the last verdict', () => told.includes('line 3 '));
  piped.child.kill('SIGINT');
  const { code, stderr } = await piped.ended;
  t.equal(code, 130);
  t.match(stderr, /batch \S+ is incomplete\. To continue with -, pipe the same lines again with --key 'night-1'/);
  const path = await file('a.ndjson', start + lineOf(2));
  const rest = await run('submit', path, '--upstream', 'api', '--key', 'night-1', '--json').ended;
  t.match(JSON.parse(rest.stdout), strictly({ replayed: 3, counts: { accepted: 3 }, status: 'processing' }));
  t.equal(await intake.count('batches'), 1);
  const other = await file('b.ndjson', lineOf(7));
  const refused = await run('submit', other, '--upstream', 'api', '--key', 'night-1').ended;
  t.equal(refused.code, 4);
  t.match(refused.stderr, /resume_mismatch|is not the one that is stored/);
});

t.test(
  'rejected lines keep their verdict under the same key, which is told; under a new one they are judged anew',
  async (t) => {
    const { intake, run, file } = await useService(t);
    const later = (n: number) => lineOf(n).replace('{', '{"upstream":"later",');
    const path = await file('a.ndjson', lineOf(0) + later(1) + later(2) + later(3));
    const submit = (...more: string[]) => run('submit', path, '--upstream', 'api', ...more).ended;
    const first = await submit();
    t.match(first, strictly({ code: 1, stdout: /accepted 1, duplicate 0, conflict 0, rejected 3\n/ }));
    // After two seconds, a line of progress can come in between.
    const notes = first.stderr.replace(/^ +\d+ +of \d+ .*\n/gm, '');
    t.match(notes, /^line 2 \(k-1\) rejected: unknown_upstream: upstream: .*\n… and 2 more lines alike\n/);
    t.notMatch(first.stderr, /first submission/);
    await intake.putUpstream('later');
    const again = await submit();
    t.match(again, strictly({ code: 1, stdout: /rejected 3\n/ }));
    t.match(
      again.stderr,
      /^3 of the rejected lines keep their verdicts from the first submission.* pass --key NEW .*duplicate/m,
    );
    t.match(
      await submit('--key', 'second'),
      strictly({ code: 0, stdout: /accepted 3, duplicate 1, conflict 0, rejected 0\n/ }),
    );
  },
);

t.test(
  'without a key it is told which variable to set; a key that only submits cannot follow, but all is stored',
  async (t) => {
    const { intake, file } = await useService(t);
    const adminKey = 'bootstrap-key-of-the-tests';
    const guarded = await createTestApp(t, intake.database, { adminKey });
    const url = await guarded.app.listen({ host: '127.0.0.1', port: 0 });
    t.teardown(() => guarded.app.server.closeAllConnections());
    const { key } = await new SluiceClient({ baseUrl: url, apiKey: adminKey }).admin.apiKeys.create({
      name: 'shop',
      scopes: ['submit'],
    });
    const path = await file('a.ndjson', lineOf(0) + lineOf(1));
    const submit = (env: Record<string, string>, ...more: string[]) =>
      startProgram(t, ['submit', path, '--upstream', 'api', ...more], { env: { SLUICE_URL: url, ...env } }).ended;
    const [none, follows, asJson] = await Promise.all([
      submit({}),
      submit({ SLUICE_API_KEY: key }, '--wait', '--key', 'one'),
      submit({ SLUICE_API_KEY: key }, '--wait', '--key', 'two', '--json'),
    ]);
    t.match(none, strictly({ code: 4, stdout: '', stderr: /401.*\nsluice: set SLUICE_API_KEY to a key/ }));
    t.match(
      follows,
      strictly({ code: 4, stdout: /^2 lines: accepted \d, duplicate \d, conflict 0, rejected 0\nbatch / }),
    );
    t.match(follows.stderr, /every line is stored in batch \S+; only following it \(--wait\) was refused: .* may read/);
    t.notMatch(follows.stderr, /To continue/);
    t.match(
      JSON.parse(asJson.stdout),
      strictly({
        counts: { total: 2 },
        status: 'processing',
        error: { code: 'forbidden' },
        exit_code: 4,
      }),
    );
  },
);

t.test('usage, an unreachable service and an unknown batch have codes of their own', async (t) => {
  const { intake, run, file, folder } = await useService(t);
  const table = await file('table.csv', 'id,name\n1,a\n..,b\n');
  const [wrongOption, noFile, noLines, isFolder, badRow, unknown, away] = await Promise.all([
    run('submit', 'x', '--nonsense').ended,
    run('submit', '/nowhere/x.ndjson').ended,
    run('submit', await file('empty.ndjson', '')).ended,
    run('submit', folder).ended,
    run('submit', table, '--upstream', 'api', '--path', '/c/{id}').ended,
    run('watch', 'nonsense').ended,
    startProgram(t, ['watch', 'x'], { env: { SLUICE_URL: 'http://127.0.0.1:9999' } }).ended,
  ]);
  t.equal(wrongOption?.code, 2);
  t.same([noFile?.code, /cannot read \/nowhere/.test(noFile?.stderr ?? '')], [2, true]);
  t.match(
    noLines,
    strictly({ code: 2, stdout: '', stderr: /^sluice: .*empty\.ndjson was not sent: it has no lines: .*\n$/ }),
  );
  t.match(isFolder, strictly({ code: 2, stdout: '', stderr: /^sluice: cannot read .*: it is a directory\n$/ }));
  t.match(badRow, strictly({ code: 2, stdout: '', stderr: /^sluice: .*was not sent: row 3, column "id": / }));
  t.equal(await intake.count('batches'), 0, 'nothing of it was sent');
  t.same([unknown?.code, /404/.test(unknown?.stderr ?? '')], [4, true]);
  t.same([away?.code, /no answer from/.test(away?.stderr ?? '')], [3, true]);
});

t.test('run writes each answer as it arrives; killed and started again, it sends nothing twice', async (t) => {
  const { intake, run, file, folder, upstream } = await useService(t, {
    rules: [
      { path: '/bad', answer: { status: 422, body: '{"message":"VAT id BAD3 is not valid"}' } },
      { path: '/last', answer: { gate: 'last' } },
    ],
  });
  await startWorker(t, { ...intake, awake: true });
  const lines = [lineOf(0), lineOf(1), lineOf(0), lineOf(2, '/bad'), lineOf(3, '/last')];
  const path = await file('calls.ndjson', lines.join(''));
  const out = join(folder, 'answers.ndjson');
  const answers = async () =>
    (await readFile(out, 'utf8').catch(() => ''))
      .split('\n')
      .filter(Boolean)
      .map((line) => JSON.parse(line) as { index: number; body: { key: string } });
  const killed = run('run', path, '--upstream', 'api', '--out', out);
  await eventually('four answers are in the file', async () => (await answers()).length === 4);
  killed.child.kill('SIGKILL');
  await killed.ended;
  await appendFile(out, '{"index":4,"idemp');
  upstream.release('last');
  const { code, stdout, stderr } = await run('run', path, '--upstream', 'api', '--out', out).ended;
  t.equal(code, 1, stderr);
  t.match(
    stdout,
    /^1 job failed with 422: "VAT id BAD3 is not valid".*\n(.*\n)*4 complete answers in .*; 1 call has no successful, complete answer\nThis run sent .*\n$/m,
  );
  const found = await answers();
  t.same(found.map(({ index }) => index).sort(), [0, 1, 2, 3, 4]);
  t.equal(found.find(({ index }) => index === 4)?.body.key, 'k-3');
  t.equal(upstream.log.requests.length, 4, 'each call was made once');
  const other = await run('run', path, '--upstream', 'api', '--out', path).ended;
  t.match(other, strictly({ code: 2, stderr: /is not a file of answers/ }));
});

t.test("run reads and writes the lines of OpenAI's batches; answers prints a table", async (t) => {
  const { intake, run, file, folder } = await useService(t);
  await startWorker(t, { ...intake, awake: true });
  const lines = ['a', 'b'].map(
    (id) => `${JSON.stringify({ custom_id: id, method: 'POST', url: '/chat', body: { id } })}\n`,
  );
  const out = join(folder, 'answers.ndjson');
  const path = await file('batch.jsonl', lines.join(''));
  const { code, stderr } = await run('run', path, '--upstream', 'api', '--format', 'openai', '--out', out).ended;
  t.equal(code, 0, stderr);
  const found = (await readFile(out, 'utf8')).trim().split('\n');
  const first = found
    .map((line) => JSON.parse(line) as Record<string, unknown>)
    .find(({ custom_id }) => custom_id === 'a');
  t.match(first, strictly({ response: { status_code: 200, body: { key: /^a#/ } }, error: null }));
  const [batch] = await intake.database.query<{ id: string }>('select id from sluice.batches');
  const table = await run('answers', batch!.id, '--csv', '--fields', 'state,status,/effect').ended;
  t.match(table, strictly({ code: 0, stdout: /^state,status,\/effect\nsucceeded,200,\d\nsucceeded,200,\d\n$/ }));
});

t.test('a second submission gets the step of the poll', async (t) => {
  const { intake, run, file } = await useService(t, { rules: [{ path: '/bad', answer: { status: 422 } }] });
  const submit = async (text, ...flags) =>
    (await run('submit', await file('calls.ndjson', text), '--upstream', 'api', ...flags).ended).stdout;
  const { batch_id } = JSON.parse(await submit(lineOf(0), '--json', '--key', 'cancelled'));
  await intake.app.app.inject({ method: 'POST', url: `/v1/batches/${batch_id}/cancel` });
  await startWorker(t, { ...intake, awake: true });
  const both = lineOf(0) + lineOf(1, '/bad');
  t.match(await submit(both, '--wait', '--key', 'failed'), /If still wanted: sluice job retry \S+\n/);
  const again = await submit(both, '--key', 'again');
  t.match(
    again,
    /^1 job failed with 422.*\n.*\n +Once the cause is fixed: sluice job retry \S+\n1 job was cancelled\n/m,
  );
  t.notMatch(again, /sluice retry/);
});

/** Sends tables to one API, with `submit` and `run` at a service or with a local `run`, all in the process of the test. */
import { randomUUID } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { type Job, SluiceClient } from '../../../src/clients/library/index.ts';
import { createTestDatabase } from '../database.ts';
import { eventually } from '../eventually.ts';
import { useIntake } from '../intake.ts';
import { runHere } from '../player/in-process.ts';
import { thisFile } from '../this-file.ts';
import { startWorker } from '../worker.ts';
import { submitHere } from './submit-here.ts';

export interface Sending {
  readonly csv: string;
  /** Of the file. */
  readonly name?: string;
  readonly method: string;
  readonly path: string;
  readonly options?: readonly string[];
}

export interface Result {
  readonly code: number;
  readonly said: string;
  /** The indexes of the rows that the command has reported. */
  readonly reported: readonly number[];
  /** For `run`: the column `state` of the output. */
  readonly states: readonly string[];
}

export type Upstream = Awaited<ReturnType<Awaited<ReturnType<typeof startTableService>>>>;

const openJob = `select from sluice.jobs j
  where j.upstream = $1
    and not exists (select from sluice.done_jobs d where d.job_id = j.id)
    and not exists (select from sluice.parked_jobs p where p.job_id = j.id and p.state = 'held')
  limit 1`;

/** Starts one service for the test file. Returns the function that gives a test its own upstream. */
export async function startTableService() {
  const intake = await useIntake(thisFile);
  const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
  thisFile.teardown(() => intake.app.app.server.closeAllConnections());
  const worker = await startWorker(thisFile, { ...intake, awake: true });
  const client = new SluiceClient({ baseUrl: url });
  let upstreams = 0;

  return async (t: Test, apiUrl: string, definition: object = {}) => {
    const upstream = `tables${upstreams++}`;
    await intake.putUpstream(upstream, { base_url: apiUrl, allow_private_addresses: true, ...definition });
    const folder = t.testdir();
    const argsOf = async (sending: Sending) => [
      ...(await fileArguments(folder, sending)),
      ...['--url', url, '--upstream', upstream, '--method', sending.method, '--path', sending.path],
    ];
    const control = (verb: string) => intake.request('POST', `/admin/upstreams/${upstream}/${verb}`);
    const jobs = async (...states: string[]) =>
      (await Array.fromAsync(client.listJobs({ upstream }))).filter(({ state }) => states.includes(state)).reverse();
    return {
      client,
      name: upstream,
      /** The oldest first. */
      jobs,
      pause: () => control('pause'),
      resume: () => control('resume'),
      /** Sends all calls that can be sent. */
      async drain() {
        await control('resume');
        await eventually('no call waits', async () => {
          worker.wake();
          return (await intake.database.query(openJob, [upstream])).length === 0;
        });
      },
      async submit(sending: Sending): Promise<Result> {
        const { code, said } = await submitHere([...(await argsOf(sending)), '--json']);
        const { not_taken = [] } = JSON.parse(/^\{.*/m.exec(said)?.[0] ?? '{}');
        return { code, said, reported: not_taken.map(({ index }: { index: number }) => index), states: [] };
      },
      run: async (sending: Sending) => run(folder, await argsOf(sending), undefined, () => worker.wake()),
      /** A run that is interrupted once its rows are stored. */
      async beginRun(sending: Sending) {
        const stop = new AbortController();
        return run(folder, await argsOf(sending), stop.signal, () => stop.abort());
      },
      /** Does what Replace does on the page of a job. Returns whether the service has accepted the new job. */
      async replaceByHand(jobId: string, correct: (request: string) => string) {
        const { method, path, headers, body, idempotency_key }: Job = await client.getJob(jobId);
        const request = JSON.parse(correct(JSON.stringify({ method, path, headers: headers ?? {}, body })));
        const item = { ...request, upstream, idempotency_key: randomUUID(), replaces: idempotency_key };
        return (await intake.submit([item]))[0]!.verdict === 'accepted';
      },
      async newestBatch() {
        const statement = 'select id from sluice.batches where $1 = any (upstreams) order by created_at desc limit 1';
        return (await intake.database.query<{ id: string }>(statement, [upstream]))[0]?.id;
      },
    };
  };
}

/** Returns the function that runs a table without a service. It sends one call at a time, so a signal leaves the other rows waiting. */
export async function localRuns(t: Test, apiUrl: string) {
  const { connectionString } = await createTestDatabase(t, { fresh: true });
  const folder = t.testdir();
  return async (sending: Sending, signal?: AbortSignal) => {
    const target = ['--to', `${sending.method} ${apiUrl}${sending.path}`, '--database', connectionString];
    const limits = ['--rate', '1000/s', '--concurrency', '1', '--keep-going'];
    return run(folder, [...(await fileArguments(folder, sending)), ...target, ...limits], signal);
  };
}

async function fileArguments(folder: string, { csv, name = 'in.csv', options = [] }: Sending): Promise<string[]> {
  await writeFile(join(folder, name), csv);
  return [join(folder, name), ...options];
}

async function run(folder: string, args: string[], signal?: AbortSignal, onProgress?: () => void): Promise<Result> {
  const out = join(folder, 'out.csv');
  await rm(out, { force: true });
  const { code, stdout, stderr } = await runHere([...args, '--out', out], signal, onProgress);
  if (code === null) return { code: 2, said: stderr.replace(/\n +at .*/g, ''), reported: [], states: [] };
  if (args.includes('--dry-run')) return { code, said: `${stderr}\n${stdout}`, reported: [], states: [] };
  const [header, ...rows] = (await readFile(out, 'utf8')).trim().split(/\r?\n/);
  const states = rows.map((row) => row.split(',')[header!.split(',').indexOf('state')]!);
  const reported = states.flatMap((state, index) => (['rejected', 'conflict', 'held'].includes(state) ? index : []));
  return { code, said: `${stderr}\n${stdout}`, reported, states };
}

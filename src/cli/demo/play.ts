/**
 * The steps of the demo: start the processes, submit a batch with all four verdicts, run the main batch, print the proof. With
 * `--packs`, it runs one batch of records instead. The caller stops the processes.
 */

import {
  type BatchAnswer,
  type BatchInput,
  type BatchItem,
  SluiceClient,
  type UpstreamDefinitionInput,
} from '../../clients/library/index.ts';
import type { Environment } from '../../config/variables.ts';
import { systemClock } from '../../system/clock.ts';
import { counted } from '../../system/counted.ts';
import { print } from '../../system/terminal.ts';
import type { UpstreamOptions } from '../../testing/practice-api/upstream.ts';
import type { UpstreamProcess } from '../../testing/practice-api/upstream-process.ts';
import { bulkUpstream, bulkUpstreamInWords, packEntry, provePacks, recordBatch } from './packs.ts';
import { displayFor, watchBatch } from './progress.ts';
import { prove } from './proof.ts';
import type { Replica } from './replica.ts';
import { packsTable, proofTable, spreadTable, verdictTable } from './report.ts';
import type { Scenario } from './scenario.ts';
import * as scenes from './scenario.ts';
import type { Stage } from './stage.ts';
import type { QuotaTerms } from './starts.ts';

export interface PlayOptions {
  readonly stage: Stage;
  readonly databaseUrl: string | undefined;
  readonly environment: Environment;
  /** Aborts between steps and while waiting. */
  readonly signal: AbortSignal;
}

interface Cast {
  readonly upstream: UpstreamProcess;
  readonly replicas: readonly Replica[];
  /** One client per replica. */
  readonly apis: readonly [SluiceClient, ...SluiceClient[]];
  /** Call it after the last call, because it ends the watch for freezes. */
  quotaTerms(): Promise<QuotaTerms>;
}

/** The simulated upstream. */
interface Api {
  readonly behavior: UpstreamOptions;
  readonly inWords: string;
  readonly packs?: UpstreamDefinitionInput['packs'];
}

/** For each request to a replica, which responds with 503 while the machine is too busy. */
const attempts = 15;

interface JobWithAttempts {
  readonly attempts: ReadonlyArray<{ readonly worker_id: string }>;
}

/** The number of jobs that `callsByWorker` reads in parallel. */
const readsAtOnce = 8;

/** Returns whether the proof holds. Rejects when aborted, or if a process does not start or respond. */
export async function play(scenario: Scenario, options: PlayOptions): Promise<boolean> {
  const { signal } = options;
  const startedMs = systemClock.monotonicMs();

  say(
    `Sluice demo: ${counted(scenario.items, 'call')}, at most ${scenario.limit} a second, ${counted(scenario.replicas, 'replica')}\n`,
  );
  const cast = await setUp(scenario, options, {
    behavior: { faults: scenes.faults, seed: scenes.seed },
    inWords: scenes.faultsInWords,
  });
  const [api] = cast.apis;
  const submit = (batch: BatchInput | string) => api.submitBatch(batch, { signal });
  say(`  ready      after ${secondsSince(startedMs)}\n`);

  say('A batch with all four verdicts');
  const verdicts = await submit(JSON.stringify(scenes.verdictBatch(scenario)));
  say(`${verdictTable(verdicts)}\n`);

  const main = await submit(scenes.mainBatch(scenario));
  say(`The main batch: ${main.counts.accepted} of ${counted(scenario.items, 'item')} accepted`);
  const display = displayFor(scenario.items);
  const mainStartedMs = systemClock.monotonicMs();
  const watch = { limit: scenario.name, signal };
  const last = await watchBatch(api, { ...watch, batchId: main.batch_id, display });
  say(`  ${last.status} after ${secondsSince(mainStartedMs)}\n`);
  await watchBatch(api, { ...watch, batchId: verdicts.batch_id });

  const items = [...(await allItems(api, verdicts, signal)), ...(await allItems(api, main, signal))];
  const log = await cast.upstream.log();
  const proof = prove(items, log, await cast.quotaTerms());
  say("According to the upstream's own records");
  say(proofTable(proof, log));
  if (scenario.replicas > 1) {
    const jobIds = items.filter(({ verdict }) => verdict === 'accepted').map(({ job_id }) => job_id as string);
    say(`\nCalls by worker\n${spreadTable(await callsByWorker(cast.apis, jobIds, signal), cast.replicas)}`);
  }
  say(`\n${proof.passed ? 'Passed' : 'FAILED'} in ${secondsSince(startedMs)}`);
  return proof.passed;
}

/** As `play`, with a bulk endpoint. */
export async function playPacks(scenario: Scenario, options: PlayOptions): Promise<boolean> {
  const { signal } = options;
  const { items, limit, replicas, name } = scenario;
  const startedMs = systemClock.monotonicMs();

  say(
    `Sluice demo: ${counted(items, 'job')} in packs, at most ${counted(limit, 'call')} a second, ${counted(replicas, 'replica')}\n`,
  );
  const cast = await setUp(scenario, options, {
    behavior: bulkUpstream,
    inWords: bulkUpstreamInWords,
    packs: [packEntry],
  });
  const [api] = cast.apis;
  say(`  ready      after ${secondsSince(startedMs)}\n`);

  const { batch_id: batchId, counts } = await api.submitBatch(recordBatch(scenario), { signal });
  say(`The batch: ${counts.accepted} of ${counted(items, 'item')} accepted, each with one record`);
  const batchStartedMs = systemClock.monotonicMs();
  const last = await watchBatch(api, { batchId, limit: name, signal, display: displayFor(items) });
  const single = `${((items / limit) * scenes.periodSeconds).toFixed(0)} s`;
  say(
    `  ${last.status} after ${secondsSince(batchStartedMs)}; with one call for each job, the limit needs ${single}\n`,
  );

  const answers = await Array.fromAsync(api.answers(batchId, { signal }));
  const log = await cast.upstream.log();
  const checks = provePacks(items, answers, log, await cast.quotaTerms());
  const passed = checks.every(({ holds }) => holds);
  say("According to the upstream's own records");
  say(packsTable(checks, items, log));
  say(`\n${passed ? 'Passed' : 'FAILED'} in ${secondsSince(startedMs)}`);
  return passed;
}

async function setUp(scenario: Scenario, options: PlayOptions, { behavior, inWords, packs }: Api): Promise<Cast> {
  const { stage, databaseUrl, environment, signal } = options;
  const [upstream, database] = await Promise.all([stage.startUpstream(behavior), databaseUrl ?? stage.startDatabase()]);
  signal.throwIfAborted();
  say(`  database   ${databaseUrl === undefined ? 'an embedded PostgreSQL, for this run' : 'from DATABASE_URL'}`);
  say(`  upstream   ${upstream.url} with ${inWords}`);

  const replicas = await stage.startReplicas(scenario.replicas, database, environment);
  signal.throwIfAborted();
  say(`  service    ${replicas.map(({ url }) => url).join(', ')}`);

  const [first, ...others] = replicas.map(({ url }) => new SluiceClient({ baseUrl: url, attempts }));
  if (first === undefined) throw new RangeError('a demo needs at least one replica');
  const { name } = scenario;
  await first.admin.upstreams.put(
    name,
    { ...scenes.upstreamDefinition(upstream.url), ...(packs && { packs }) },
    { signal },
  );
  await first.admin.rateLimits.put(name, scenes.rateLimitDefinition(scenario), { signal });
  const endWatch = stage.watchReplicas(upstream);
  const quotaTerms = async () => ({
    limit: scenario.limit,
    periodMs: scenes.periodSeconds * 1000,
    freezes: await endWatch(),
  });
  return { upstream, replicas, apis: [first, ...others], quotaTerms };
}

async function allItems(api: SluiceClient, batch: BatchAnswer, signal: AbortSignal): Promise<BatchItem[]> {
  return Array.fromAsync(api.batchItems(batch.batch_id, {}, { signal }));
}

function say(text: string): void {
  print(text.split('\n'));
}

function secondsSince(startMs: number): string {
  return `${((systemClock.monotonicMs() - startMs) / 1000).toFixed(1)} s`;
}

/** Counts the stored attempts by worker id, including throttled and failed calls. Asks the replicas in turn. */
async function callsByWorker(
  apis: readonly SluiceClient[],
  jobIds: readonly string[],
  signal: AbortSignal,
): Promise<Map<string, number>> {
  const calls = new Map<string, number>();
  const left = jobIds.entries();
  const read = async () => {
    for (const [i, id] of left) {
      const api = apis[i % apis.length] as SluiceClient;
      // `fetch` would leave a listener on the signal for each job, and Node warns about 1,500 of them.
      signal.throwIfAborted();
      const job = await api.call<JobWithAttempts>('GET', `/v1/jobs/${id}`);
      for (const { worker_id } of job.attempts) calls.set(worker_id, (calls.get(worker_id) ?? 0) + 1);
    }
  };
  await Promise.all(Array.from({ length: readsAtOnce }, read));
  return calls;
}

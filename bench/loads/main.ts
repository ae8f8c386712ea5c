/**
 * `npm run bench -- load NAME` measures speed, memory or the share of a quota under one kind of load. It prints each goal with
 * its figure, and exits with 1 if a goal is missed. A table only shows figures.
 * The figures depend on the machine, so CI runs none of these loads.
 */
import { resolve } from 'node:path';
import { Argument, Command } from 'commander';
import { previousVersion, releaseFile } from '../../test/support/releases/previous-version.ts';
import { wholeNumber } from '../plan.ts';
import { load } from '../results.ts';
import { onStage } from '../stage.ts';
import { statementLibrary } from '../statement-costs.ts';
import { callRate } from './call-rate.ts';
import { distantDatabase } from './distant-database.ts';
import { everydayRates } from './everyday-rates.ts';
import { failingCalls } from './failing-calls.ts';
import { idle } from './idle.ts';
import { intake } from './intake.ts';
import { interruptions } from './interruptions.ts';
import { jobActions } from './job-actions.ts';
import { jobSearch } from './job-search.ts';
import { laneSpeed } from './lane-speed.ts';
import { largeRedrive } from './large-redrive.ts';
import { liveBackfill } from './live-backfill.ts';
import { liveLatency } from './live-latency.ts';
import { liveLimit } from './live-limit.ts';
import { liveMemory } from './live-memory.ts';
import { longCalls } from './long-calls.ts';
import { longOutage } from './long-outage.ts';
import { openSnapshot } from './open-snapshot.ts';
import { packs } from './packs.ts';
import { readers } from './readers.ts';
import { runGrowth } from './run-growth.ts';
import { runPace } from './run-pace.ts';
import { type Options, Scene } from './scene.ts';
import { smallBatches } from './small-batches.ts';
import { speed } from './speed.ts';
import { troubledAccounts } from './troubled-accounts.ts';

const loads: Record<string, [measure: (scene: Scene, options: Options) => Promise<void>, summary: string]> = {
  speed: [speed, 'intake, calls and latency, beside the previous release'],
  intake: [intake, 'items per second with each kind of key, beside the previous release'],
  'call-rate': [callRate, 'calls with and without idempotency keys, beside the previous release'],
  'everyday-rates': [everydayRates, 'table: quota used and cost to PostgreSQL at 60 calls a second'],
  idle: [idle, 'table: statements and bytes of an idle replica, beside the previous release; needs pgbouncer'],
  interruptions: [interruptions, 'table: calls after a 429 or a pause, and jobs in doubt after a kill'],
  'long-outage': [longOutage, 'a quiet application through an outage; needs nginx'],
  'failing-calls': [failingCalls, 'calls a second beside random 502s, and beside an API that is down'],
  'job-actions': [jobActions, 'cancel, retry, dismiss and erase by filter, beside the time to store the jobs'],
  'large-redrive': [largeRedrive, 'a redrive of 100,000 ordered jobs while new items arrive'],
  packs: [packs, '100,000 one-item batches in packs of 100, under 10 calls a second; needs couchdb'],
  'lane-speed': [laneSpeed, 'table: drain, FIFO, max_in_flight and time to call; needs pgbouncer'],
  'distant-database': [distantDatabase, 'quota used with a round trip of 100 ms to PostgreSQL'],
  readers: [readers, "memory, and a tenant's waits, while another tenant reads"],
  'job-search': [jobSearch, 'filtered pages among 200,000 jobs, and the cost of their indexes'],
  'small-batches': [smallBatches, 'costs, callbacks and retention with 200,000 one-item batches'],
  'open-snapshot': [openSnapshot, 'blocks of an ordered and a plain event while a snapshot is open'],
  'long-calls': [longCalls, 'use of 1,024 slots, and memory, with calls of 20 s'],
  'troubled-accounts': [troubledAccounts, 'calls of healthy accounts beside failing accounts'],
  'live-latency': [liveLatency, 'the time that the gateway adds to a call'],
  'live-memory': [liveMemory, 'memory for a long response to a slow reader'],
  'live-backfill': [liveBackfill, 'chat calls beside a backfill, with the preset for OpenAI'],
  'live-limit': [liveLimit, 'live calls and a batch under one limit; needs nginx'],
  'run-growth': [runGrowth, 'time and memory of `sluice run` with ten times the rows'],
  'run-pace': [runPace, '`sluice run` beside p-throttle'],
};
/** A run that takes longer is stuck. */
const longestMinutes = 60;

const list = Object.entries(loads).map(([name, [, summary]]) => `  ${name.padEnd(19)}${summary}`);
const command = new Command('npm run bench -- load')
  .addArgument(new Argument('<name>').choices(Object.keys(loads)))
  .option('--dist <path>', 'the dist folder of another build to measure')
  .option('--previous <path>', 'a built checkout to compare with (default: the previous release)')
  .option('--slots <number>', 'slots of each replica', wholeNumber(1))
  .option(
    '--runs <number>',
    'rounds of speed, intake, call-rate and live-latency (default: 3), or of a table',
    wholeNumber(1),
  )
  .option('--beside <path>', 'the dist folder of a build that a table compares with (default: none)')
  .option('--rows <names>', 'rows of a table, with commas between them')
  .option(
    '--seconds <number>',
    'length of a round of everyday-rates (default: 12), lane-speed (1), readers (20), idle (300) or large-redrive (10)',
    wholeNumber(1),
  )
  .option('--replicas <number>', 'replicas of a table (default: 3; lane-speed: 1)', wholeNumber(1))
  .option(
    '--jobs <number>',
    'jobs of intake, call-rate, small-batches, open-snapshot and the smaller run-growth; a fifth of those of packs',
    wholeNumber(1),
    20_000,
  )
  .option('--keys <number>', 'accounts of troubled-accounts, records of open-snapshot', wholeNumber(1), 5_000)
  .option('--waiting <number>', 'jobs that wait in other lanes during speed', wholeNumber(1), 200_000)
  .option('--pinned <seconds>', 'how long speed leaves a transaction open', wholeNumber(0), 180)
  .option('--minutes <number>', 'length of live-backfill and long-outage', wholeNumber(1), 3)
  .addHelpText('after', `\nLoads:\n${list.join('\n')}`)
  .showHelpAfterError()
  .parse(process.argv.slice(3), { from: 'user' });
const { dist, previous, ...sizes } = command.opts<Omit<Options, 'previous'> & { dist?: string; previous?: string }>();
const name = command.args[0]!;
const [measure] = loads[name]!;

await onStage(
  longestMinutes + sizes.minutes,
  async (stage) => {
    if (dist !== undefined) stage.dist = resolve(dist);
    const scene = new Scene(stage);
    console.log(`${name}, ${stage.dist}, load ${load()}`);
    await measure(scene, { ...sizes, previous: () => resolve(previous ?? releaseFile(previousVersion, '.')) });
    process.exitCode = scene.failed ? 1 : 0;
  },
  [everydayRates, smallBatches, jobSearch, openSnapshot].includes(measure) ? { preload: statementLibrary } : {},
);
// A client may still be sending a batch to a service that is gone.
process.exit();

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
import { besideBacklog } from './beside-backlog.ts';
import { disk } from './disk.ts';
import { distantDatabase } from './distant-database.ts';
import { idle } from './idle.ts';
import { idleTenants } from './idle-tenants.ts';
import { largeSubmissions } from './large-submissions.ts';
import { liveLatency } from './live-latency.ts';
import { longCalls } from './long-calls.ts';
import { longResponses } from './long-responses.ts';
import { oneAtATime } from './one-at-a-time.ts';
import { openSnapshot } from './open-snapshot.ts';
import { overview } from './overview.ts';
import { polls } from './polls.ts';
import { type Options, Scene } from './scene.ts';
import { smallBatches } from './small-batches.ts';
import { smallDatabase } from './small-database.ts';
import { sync } from './sync.ts';
import { syncList } from './sync-list.ts';

const loads: Record<string, [measure: (scene: Scene, options: Options) => Promise<void>, summary: string]> = {
  'small-database': [smallDatabase, 'table: memory, sessions and processor time of PostgreSQL; needs pgbouncer'],
  polls: [polls, 'table: cost to PostgreSQL, rate and latency of the polls of many clients'],
  idle: [idle, 'table: statements and bytes of an idle replica, beside the previous release; needs pgbouncer'],
  'idle-tenants': [idleTenants, 'statements that idle tenants and quiet upstreams cause, beside the previous release'],
  'one-at-a-time': [oneAtATime, 'table: calls that share no claim, beside Graphile Worker'],
  'distant-database': [distantDatabase, 'quota used with a round trip of 100 ms to PostgreSQL'],
  'small-batches': [smallBatches, 'costs, callbacks and retention with 200,000 one-item batches'],
  'open-snapshot': [openSnapshot, 'blocks of a single event beside an open snapshot, and without one'],
  overview: [overview, 'blocks that the overview reads with 1,000 tenants, beside the previous release'],
  'beside-backlog': [besideBacklog, 'table: calls a second of two replicas, alone and beside 50,000 waiting jobs'],
  disk: [disk, 'bytes of tables and indexes for each ended job'],
  'long-calls': [longCalls, 'use of 1,024 slots, and memory, with calls of 20 s'],
  'long-responses': [longResponses, 'table: jobs a second and memory with long responses, and live calls beside them'],
  'large-submissions': [largeSubmissions, 'table: memory of a replica to which 40 tenants each submit 12 MiB at once'],
  'live-latency': [liveLatency, 'the time that the gateway adds to a call'],
  sync: [sync, 'calls, time and memory of a sync of 100 changed rows, beside submit --dry-run'],
  'sync-list': [syncList, 'reads, time, memory and disk of a sync with --list in which nothing has changed'],
};
/** A run that takes longer is stuck. */
const longestMinutes = 60;

const list = Object.entries(loads).map(([name, [, summary]]) => `  ${name.padEnd(19)}${summary}`);
const command = new Command('npm run bench -- load')
  .addArgument(new Argument('<name>').choices(Object.keys(loads)))
  .option('--dist <path>', 'the dist folder of another build to measure')
  .option('--previous <path>', 'a built checkout to compare with (default: the previous release)')
  .option('--slots <number>', 'slots of each replica', wholeNumber(1))
  .option('--runs <number>', 'rounds of live-latency (default: 3), or of a table', wholeNumber(1))
  .option('--beside <path>', 'the dist folder of a build that a table compares with (default: none)')
  .option('--rows <names>', 'rows of a table, kinds of open-snapshot or sizes of sync, with commas between them')
  .option(
    '--seconds <number>',
    'length of a round of small-database (default: 30 to 300), polls (10), one-at-a-time (1) or idle (300)',
    wholeNumber(1),
  )
  .option('--replicas <number>', 'replicas of a table (default: 3; one-at-a-time: 1)', wholeNumber(1))
  .option('--jobs <number>', 'jobs of disk, small-batches and open-snapshot', wholeNumber(1), 20_000)
  .option('--keys <number>', 'records of open-snapshot', wholeNumber(1), 5_000)
  .addHelpText('after', `\nLoads:\n${list.join('\n')}`)
  .showHelpAfterError()
  .parse(process.argv.slice(3), { from: 'user' });
const { dist, previous, ...sizes } = command.opts<Omit<Options, 'previous'> & { dist?: string; previous?: string }>();
const name = command.args[0]!;
const [measure] = loads[name]!;

await onStage(
  longestMinutes,
  async (stage) => {
    if (dist !== undefined) stage.dist = resolve(dist);
    const scene = new Scene(stage);
    console.log(`${name}, ${stage.dist}, load ${load()}`);
    await measure(scene, { ...sizes, previous: () => resolve(previous ?? releaseFile(previousVersion, '.')) });
    process.exitCode = scene.failed ? 1 : 0;
  },
  [smallBatches, openSnapshot].includes(measure) ? { preload: statementLibrary } : {},
);
// A client may still be sending a batch to a service that is gone.
process.exit();

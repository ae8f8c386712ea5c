/**
 * Sluice and Bottleneck against real rate limiters on loopback. Each server's own log is the judge. Needs a build, the tools
 * (`node tools/install.js`), and nginx, haproxy, traefik and gunicorn in the PATH: `node --import tsx bench/limiters/main.ts --help`.
 * Exits with 1 if a criterion is missed.
 */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { describeMachine, machineInWords, resultPath } from '../results.ts';
import { onStage } from '../stage.ts';
import { allCases, type Conditions, type Rival } from './cases.ts';
import { heading, markdown, medianRow, medians, plot, type Result, row, traceRows } from './report.ts';
import { type Round, runRound, secondsOf } from './round.ts';
import type { Quota } from './servers.ts';

interface Options extends Conditions {
  readonly servers: readonly string[];
  readonly cases: readonly string[];
  readonly replicas: readonly number[];
  readonly runs: number;
  readonly together: number;
  readonly slots: number;
  readonly dist?: string;
  readonly trace?: boolean;
  readonly markdown?: string;
  readonly svg?: string;
  readonly from?: readonly string[];
  readonly bottleneck?: string;
}

const defaults: Conditions = { quota: { limit: 20, per: 1 }, seconds: 60, busy: false };
const serverNames = [...new Set(allCases(defaults).map(({ server }) => server.name))];
const caseNames = [...new Set(allCases(defaults).map(({ name }) => name))];

const program = new Command('bench/limiters/main.ts')
  .option(
    '--servers <names>',
    'separated by commas; repeat a name for more runs of it',
    someOf(serverNames),
    serverNames,
  )
  .option('--cases <names>', 'separated by commas', someOf(caseNames), caseNames)
  .addOption(
    new Option('--quota <calls/seconds>', 'of each limiter that counts calls')
      .argParser(quotaOf)
      .default(defaults.quota, '20/1'),
  )
  .option('--replicas <counts>', 'separated by commas', (text) => text.split(',').map(count), [1, 3])
  .option('--seconds <n>', 'length of a run; a change of quota takes three times as long', count, defaults.seconds)
  .option('--second-batch <seconds>', 'in `stated` and `even`, send again after three periods without a job', count)
  .option('--runs <n>', 'runs of each case; their medians are judged', count, 1)
  .option('--together <n>', 'runs that go side by side in one fleet', count, 4)
  .option('--busy', 'run a busy loop on each core', defaults.busy)
  .option('--slots <n>', 'worker slots of a case, in all replicas together', count, 32)
  .option('--dist <folder>', "the `dist` folder of the build to measure (default: this checkout's)")
  .option('--bottleneck <file>', "reuse Bottleneck's results in this file, and add those that are missing")
  .option('--trace', 'print the accepted and refused calls of each second')
  .option('--markdown <file>', 'write the table')
  .option('--svg <file>', 'write a plot of each case')
  .option('--from <files...>', 'report the chosen cases of saved results, and run nothing');
const options = program.parse().opts<Options>();
const isChosen = (server: string, name: string) => options.servers.includes(server) && options.cases.includes(name);
if ((options.secondBatch ?? 0) > options.seconds) program.error('--second-batch must be at most --seconds');

// Each server that is a process waits for this one's exit.
process.setMaxListeners(0);

const results: Result[] = [];
await (options.from ? readSaved(options.from) : measure());
await conclude();

async function conclude(): Promise<void> {
  if (results.length === 0) program.error('no chosen case belongs to a chosen server');
  if (options.markdown) await writeFile(options.markdown, markdown(results));
  if (options.svg) await writeFile(options.svg, plot(results));
  const judged = medians(results);
  if (judged.length < results.length) console.log(`\nmedians\n${judged.map(medianRow).join('\n')}`);
  const misses = judged.filter(({ checks }) => checks.some(({ ok }) => !ok)).length;
  console.log(`${judged.length - misses} of ${judged.length} cases pass`);
  process.exitCode = misses > 0 ? 1 : 0;
}

async function readSaved(files: readonly string[]): Promise<void> {
  console.log(heading);
  for (const file of files) {
    const saved = JSON.parse(await readFile(file, 'utf8')) as { results: Result[] };
    for (const result of saved.results) {
      if (isChosen(result.server, result.case) && options.replicas.includes(result.replicas)) record(result);
    }
  }
}

function planRounds(): Round[] {
  const { quota, seconds, busy, slots, together } = options;
  const conditions = `${quota.limit}/${quota.per}, ${seconds} s, ${busy ? 'busy' : 'quiet'}`;
  const chosen = allCases(options).filter(({ name }) => options.cases.includes(name));
  const servers = Array.from({ length: options.runs }, () => options.servers).flat();
  // Cases of one length share a round.
  const cases = servers
    .flatMap((name, i) => {
      const run = servers.slice(0, i + 1).filter((other) => other === name).length;
      const baseline = `${name}, ${conditions}, run ${run}`;
      return chosen.filter(({ server }) => server.name === name).map((each) => ({ ...each, baseline }));
    })
    .sort((a, b) => a.seconds - b.seconds);
  return options.replicas.flatMap((replicas) =>
    Array.from({ length: Math.ceil(cases.length / together) }, (_, i) => ({
      replicas,
      cases: cases.slice(i * together, (i + 1) * together),
      slots,
      busy,
    })),
  );
}

async function measure(): Promise<void> {
  const rounds = planRounds();
  if (rounds.length === 0) return;
  const minutes = rounds.reduce((total, round) => total + secondsOf(round) / 60, 0);
  const at = new Date().toISOString();
  const path = resultPath(`limiters-${at.replace(/\D/g, '')}.json`);
  const baselines = new Map(Object.entries(await savedBaselines()));

  await onStage(Math.ceil(minutes + 2 * rounds.length), async (stage) => {
    if (options.dist !== undefined) stage.dist = resolve(options.dist);
    const machine = await describeMachine((await stage.createEmptyDatabase('machine')).database);
    console.log(`${machineInWords(machine)}\n${rounds.length} rounds, ${minutes.toFixed(1)} minutes of calls`);
    console.log(`results: ${path}\n${heading}`);
    for (const round of rounds) {
      (await runRound(stage, round, baselines)).forEach(record);
      await writeFile(path, JSON.stringify({ at, machine, options, results }));
      if (options.bottleneck) await writeFile(options.bottleneck, JSON.stringify(Object.fromEntries(baselines)));
    }
  });
}

async function savedBaselines(): Promise<Record<string, Rival>> {
  const file = options.bottleneck;
  return file !== undefined && existsSync(file) ? JSON.parse(await readFile(file, 'utf8')) : {};
}

function record(result: Result): void {
  results.push(result);
  console.log(row(result));
  if (options.trace) console.log(traceRows(result));
}

function someOf(known: readonly string[]): (text: string) => string[] {
  return (text) => {
    const names = text.split(',');
    if (names.every((name) => known.includes(name))) return names;
    throw new InvalidArgumentError(`Choose from ${known.join(', ')}.`);
  };
}

function quotaOf(text: string): Quota {
  const [limit, per] = /^([1-9]\d*)\/([1-9]\d*)$/.exec(text)?.slice(1).map(Number) ?? [];
  // The finest unit of nginx is one call per minute.
  if (limit && per && (limit * 60) % per === 0) return { limit, per };
  throw new InvalidArgumentError('Write it like 100/60. It must come to a whole number of calls per minute.');
}

function count(text: string): number {
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Use a whole number above 0.');
}

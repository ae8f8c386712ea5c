/**
 * Sluice and Bottleneck against real rate limiters on loopback. Each server's own log is the judge. Needs a build, the tools
 * (`node tools/install.js`), and nginx, haproxy, traefik and gunicorn in the PATH: `node --import tsx bench/limiters/main.ts --help`.
 * Exits with 1 if a criterion is missed.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { systemClock as clock } from '../../src/system/clock.ts';
import { OwnScope } from '../../test/support/scope.ts';
import { describeMachine, machineInWords, resultPath } from '../results.ts';
import { onStage, type Stage } from '../stage.ts';
import { type Baseline, defaultGaps, tryBottleneck } from './bottleneck.ts';
import { allCases, type Case, quotaAt } from './cases.ts';
import { baselineRow, heading, markdown, medians, plot, type Result, row, traceRows, verdict } from './report.ts';
import { limiters } from './servers.ts';
import { startFleet } from './sluice.ts';

interface Options {
  readonly servers: readonly string[];
  readonly cases: readonly string[];
  readonly replicas: readonly number[];
  readonly seconds: number;
  readonly together: number;
  readonly slots: number;
  readonly dist?: string;
  readonly trace?: boolean;
  readonly markdown?: string;
  readonly svg?: string;
  readonly from?: readonly string[];
  readonly onlyBottleneck?: string;
  readonly bottleneck?: readonly string[];
  readonly gaps: readonly number[];
}

/** Keeps the first calls of the cases apart, and also their later periods. */
const staggerMs = 230;
const serverNames = [...new Set(allCases(60).map(({ server }) => server.name))];
const caseNames = [...new Set(allCases(60).map(({ name }) => name))];

const program = new Command('bench/limiters/main.ts')
  .option('--servers <names>', 'separated by commas', someOf(serverNames), serverNames)
  .option('--cases <names>', 'separated by commas', someOf(caseNames), caseNames)
  .option('--replicas <counts>', 'separated by commas', (text) => text.split(',').map(count), [1, 3])
  .option('--seconds <n>', 'length of a run; a change of quota takes three times as long', count, 60)
  .option('--together <n>', 'cases that run at once', count, 4)
  .option('--slots <n>', 'worker slots of a case, in all replicas together', count, 32)
  .option('--dist <folder>', "the `dist` folder of the build to measure (default: this checkout's)")
  .option('--trace', 'print the accepted and refused calls of each second')
  .option('--markdown <file>', 'write the table')
  .option('--svg <file>', 'write a plot of each case')
  .option(
    '--gaps <factors>',
    "Bottleneck's values of `minTime`, as multiples of the gap at the quota",
    factors,
    defaultGaps,
  )
  .option('--only-bottleneck <file>', 'run only Bottleneck against the servers, and save its results')
  .option('--bottleneck <files...>', "take Bottleneck's results from these files instead of running it beside Sluice")
  .option('--from <files...>', 'report the chosen cases of saved results, and run nothing');
const options = program.parse().opts<Options>();
const isChosen = (server: string, name: string) => options.servers.includes(server) && options.cases.includes(name);

// Each server that is a process waits for this one's exit.
process.setMaxListeners(0);

const results: Result[] = [];
/** By server. Bottleneck runs once, beside the first case that needs it. */
const baselines = new Map<string, Promise<Baseline[]>>();

if (options.onlyBottleneck) await saveBaselines(options.onlyBottleneck);
else {
  for (const file of options.bottleneck ?? []) await readBaselines(file);
  await (options.from ? readSaved(options.from) : measure());
  await conclude();
}

async function conclude(): Promise<void> {
  if (results.length === 0) program.error('no chosen case belongs to a chosen server');
  if (options.markdown) await writeFile(options.markdown, markdown(results));
  if (options.svg) await writeFile(options.svg, plot(results));
  const misses = results.filter(({ checks }) => checks.some(({ ok }) => !ok)).length;
  console.log(`${results.length - misses} of ${results.length} cases pass`);
  const overAll = medians(results);
  for (const check of overAll) console.log(verdict(check));
  process.exitCode = misses > 0 || overAll.some(({ ok }) => !ok) ? 1 : 0;
}

async function saveBaselines(file: string): Promise<void> {
  const servers = limiters.filter(({ name }) => options.servers.includes(name));
  const bottleneck: Record<string, Baseline[]> = {};
  for (let first = 0; first < servers.length; first += options.together) {
    const scope = new OwnScope();
    const round = servers.slice(first, first + options.together).map(async (server) => {
      const tries = await tryBottleneck(scope, server, options.seconds, options.gaps);
      bottleneck[server.name] = tries;
      console.log(baselineRow(server, tries));
    });
    await Promise.all(round).finally(() => scope.close((error) => console.error('while taking down:', error)));
    await writeFile(file, JSON.stringify({ bottleneck }));
  }
}

async function readBaselines(file: string): Promise<void> {
  const { bottleneck } = JSON.parse(await readFile(file, 'utf8')) as { bottleneck: Record<string, Baseline[]> };
  for (const [server, tries] of Object.entries(bottleneck)) {
    const seconds = tries[0]!.trace.accepted.length;
    if (seconds !== options.seconds) program.error(`the runs in ${file} took ${seconds} s; use --seconds ${seconds}`);
    baselines.set(server, Promise.resolve(tries));
  }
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

async function measure(): Promise<void> {
  // Cases of one length share a round.
  const cases = allCases(options.seconds)
    .filter(({ server, name }) => isChosen(server.name, name))
    .sort((a, b) => a.seconds - b.seconds);
  const rounds = options.replicas.flatMap((replicas) =>
    Array.from({ length: Math.ceil(cases.length / options.together) }, (_, i) => ({
      replicas,
      cases: cases.slice(i * options.together, (i + 1) * options.together),
    })),
  );
  if (rounds.length === 0) return;
  const minutes = rounds.reduce((total, round) => total + round.cases.at(-1)!.seconds / 60, 0);
  const at = new Date().toISOString();
  const path = resultPath(`limiters-${at.replace(/\D/g, '').slice(0, 14)}.json`);

  await onStage(Math.ceil(minutes + 2 * rounds.length), async (stage) => {
    if (options.dist !== undefined) stage.dist = resolve(options.dist);
    const machine = await describeMachine((await stage.createEmptyDatabase('machine')).database);
    console.log(`${machineInWords(machine)}\n${rounds.length} rounds, ${minutes.toFixed(1)} minutes of calls`);
    console.log(`results: ${path}\n${heading}`);
    for (const round of rounds) {
      (await runRound(stage, round.cases, round.replicas)).forEach(record);
      const bottleneck = Object.fromEntries(
        await Promise.all([...baselines].map(async ([server, tries]) => [server, await tries])),
      );
      await writeFile(path, JSON.stringify({ at, machine, options, results, bottleneck }));
    }
  });
}

async function runRound(stage: Stage, cases: readonly Case[], replicas: number): Promise<Result[]> {
  const scope = new OwnScope();
  const close = () => scope.close((error) => console.error('while taking down:', error));
  const setups = cases.length + cases.filter(({ against }) => typeof against === 'object').length;
  const fleet = await startFleet(stage, scope, { replicas, setups, slots: options.slots });
  stage.onClose(close);

  const prepared = [];
  for (const each of cases) {
    const { against } = each;
    const other =
      typeof against === 'object'
        ? { name: against.name, run: await fleet.prepare({ ...each, ...against.changes }) }
        : undefined;
    prepared.push({ each, other, run: await fleet.prepare(each) });
  }
  const rivalOf = async ({ server, seconds, against }: Case) => {
    if (against !== 'bottleneck') return null;
    if (!baselines.has(server.name)) baselines.set(server.name, tryBottleneck(scope, server, seconds, options.gaps));
    const { minTime, trace, starved } = (await baselines.get(server.name)!)[0]!;
    if (starved) console.error(`${server.name}: the machine was too busy for Bottleneck; lower --together`);
    return { name: `Bottleneck at ${minTime} ms${starved ? ' (starved)' : ''}`, trace };
  };
  const measured = prepared.map(async ({ each, run, other }, i): Promise<Result> => {
    await clock.sleep(i * staggerMs);
    const [ran, rival] = await Promise.all([
      run(),
      other?.run().then(({ trace }) => ({ name: other.name, trace })) ?? rivalOf(each),
    ]);
    const { server, name, warmUp, unbounded } = each;
    const quota = unbounded ? null : ran.trace.accepted.map((_, second) => quotaAt(each, second));
    const checks = each.judge(ran, rival?.trace);
    return { server: server.name, case: name, replicas, warmUp, ...ran, quota, rival, checks };
  });
  return Promise.all(measured).finally(close);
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

function factors(text: string): number[] {
  const numbers = text.split(',').map(Number);
  if (numbers.every((number) => number > 0)) return numbers;
  throw new InvalidArgumentError('Use numbers above 0, separated by commas.');
}

function count(text: string): number {
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Use a whole number above 0.');
}

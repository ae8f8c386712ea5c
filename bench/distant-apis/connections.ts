/**
 * Counts the calls and connections that reach distant APIs with TLS, from several replicas or for many accounts. Needs a build,
 * and haproxy: `node --import tsx bench/distant-apis/connections.ts --help`. Exits with 1 if a case fails.
 */
import { resolve } from 'node:path';
import { Command } from 'commander';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { Scope } from '../../test/support/scope.ts';
import { inWords } from '../../test/system/sending/cases.ts';
import { meanOfOthers } from '../../test/system/sending/judge.ts';
import { Lane } from '../../test/system/sending/lane.ts';
import { wholeNumber } from '../plan.ts';
import { onStage, type Stage } from '../stage.ts';
import { type ConnectionCase, connectionCases, type Figures } from './connection-cases.ts';
import { startCountingHaproxy } from './haproxy.ts';
import { runInRounds, startReplicas } from './rounds.ts';

/** Keeps the first calls of the cases apart. */
const staggerMs = 1_130;

const program = new Command('bench/distant-apis/connections.ts')
  .option('--dist <folder>', "the `dist` folder of the build to measure (default: this checkout's)")
  .option('--seconds <n>', 'length of a case', wholeNumber(1), 180)
  .option('--cases <texts>', 'parts of names, separated by commas (default: all)', (text) => text.split(','))
  .option('--together <n>', 'cases that run side by side', wholeNumber(1), 4)
  .addHelpText('after', `\nCases:\n${connectionCases.map(({ name, lane }) => `${name}: ${inWords(lane)}`).join('\n')}`);
const { dist, seconds, together, cases } = program
  .parse()
  .opts<{ dist?: string; seconds: number; together: number; cases?: string[] }>();
const chosen = connectionCases.filter(({ name }) => cases?.some((part) => name.includes(part)) ?? true);
if (chosen.length === 0) program.error(`there is no case ${cases}`);

const results = new Map<ConnectionCase, Figures>();
await onStage(Math.ceil(chosen.length / together) * Math.ceil(seconds / 60 + 5), async (stage) => {
  if (dist !== undefined) stage.dist = resolve(dist);
  await runInRounds(stage, chosen, { together, staggerMs }, (scope, each) => prepare(stage, scope, each));
});
console.table(Object.fromEntries(chosen.map((each) => [each.name, toRow(each, results.get(each)!)])));
process.exitCode = chosen.every((each) => each.passes(results.get(each)!)) ? 0 : 1;

async function prepare(stage: Stage, scope: Scope, each: ConnectionCase): Promise<() => Promise<void>> {
  const { limit, per, replicas, accounts } = each.lane;
  const quota = (seconds * limit) / per;
  const haproxy = each.hasHaproxy ? await startCountingHaproxy(scope, each.lane) : undefined;
  const { client } = await startReplicas(stage, scope, each.name.replaceAll('-', '_'), replicas);
  // An account that gets twice its share still has jobs.
  const calls = Math.ceil(2 * quota) + (accounts?.count ?? 1);
  const lane = await new Lane(client, 'api', { ...each.lane, calls }).prepare(scope, haproxy?.url);
  return async () => {
    await Promise.all([lane.resume(), clock.sleep(seconds * 1000)]);
    results.set(each, { quota, ...(haproxy ? await haproxy.stop() : count(lane)) });
  };
}

function count({ case: { accounts }, callers, connections, emptyConnections }: Lane): Omit<Figures, 'quota'> {
  const counts = { accepted: callers.length, refused: 0, connections, empty: emptyConnections };
  if (!accounts) return counts;
  const calls = Array.from({ length: accounts.count }, (_, account) => callers.filter((by) => by === account).length);
  const shares = calls.map((own, account) => own / meanOfOthers(calls, account));
  return { ...counts, firstShare: shares[0]!, leastShare: Math.min(...shares) };
}

function toRow(each: ConnectionCase, figures: Figures): object {
  const { accepted, quota, refused, connections, empty, firstShare, leastShare } = figures;
  const round = (value: number) => Number(value.toFixed(2));
  return {
    passes: each.passes(figures),
    calls: accepted,
    quota: round(quota),
    used: round(accepted / quota),
    refused,
    connections,
    empty,
    'per call': round(connections / (accepted + refused)),
    ...(each.lane.accounts && { 'first account': round(firstShare!), 'least account': round(leastShare!) }),
  };
}

/** The cases of the comparison: how Sluice is set up, against which server, and the criteria that it must meet. */
import {
  distant,
  down,
  limitersWith,
  oneBadJob,
  type Quota,
  randomErrors,
  randomRefusals,
  reportedBucket,
  reportedWindow,
  type Server,
  slow,
  slowWithRefusals,
} from './servers.ts';
import { rateOf, refusedPart, sum, type Trace } from './trace.ts';

/** What the command line chooses for all cases. */
export interface Conditions {
  readonly quota: Quota;
  /** A run of less than a minute only tries the bench. It shortens each phase in proportion. */
  readonly seconds: number;
  /** In seconds. */
  readonly secondBatch?: number;
  readonly busy: boolean;
}

/** One upstream against one instance of a server. */
export interface Setup {
  readonly server: Server;
  readonly seconds: number;
  readonly rateLimit: object | null;
  /** Fields of the upstream beyond its defaults. */
  readonly upstream?: object;
  /** The seconds between which the server's quota is halved. */
  readonly halved?: readonly [from: number, to: number];
  /** The rest of the first batch is canceled, and `afterSeconds` later another one is submitted. */
  readonly secondBatch?: { readonly afterSeconds: number; readonly seconds: number };
  /** Whether only the worker slots bound the rate. */
  readonly unbounded?: boolean;
}

/** A caller whose server is running. */
export interface Prepared<Outcome> {
  run(): Promise<void>;
  /** Stops the server, and reads its log. */
  collect(): Promise<Outcome>;
}

export interface Rival {
  readonly name: string;
  readonly trace: Trace;
}

/** Of one batch. */
export interface Run {
  readonly trace: Trace;
  readonly failedJobs: number;
  /** At the end of the run. */
  readonly showsOutage: boolean;
}

export interface Check {
  readonly criterion: string;
  readonly measured: string;
  /** Puts repeated runs in order. */
  readonly value: number;
  readonly ok: boolean;
}

export interface Case extends Setup {
  readonly name: string;
  /** What gives the `rival` of `judge`: Bottleneck, or Sluice with some changes to this setup. */
  readonly against?: 'bottleneck' | { readonly name: string; readonly changes: Partial<Setup> };
  judge(run: Run, rival: Trace | undefined): Check[];
}

const paceOff = { name: 'pace off', changes: { upstream: { pace: 'off' } } };

export function allCases({ quota, seconds, secondBatch, busy }: Conditions): Case[] {
  const scaled = (ofMinute: number) => Math.max(1, Math.round(ofMinute * Math.min(1, seconds / 60)));
  const likeBottleneck = (warmUp: number, maxRefused: number, minRatio: number, ratioFrom: number) => ({
    against: 'bottleneck' as const,
    judge: (run: Run, rival?: Trace) => [
      failed(run),
      refused(run, warmUp, maxRefused),
      ratio(run, rival!, 'Bottleneck', minRatio, ratioFrom),
    ],
  });
  const known = likeBottleneck(scaled(5), 0.02, 0.95, 0);
  const unknown = likeBottleneck(scaled(15), 0.05, 0.9, scaled(15));

  const judgeEven = ({ perSecond, hasNoBurst }: Server, run: Run, rival: Trace): Check[] => {
    const ofBottleneck = (min: number) => ratio(run, rival, 'Bottleneck', min);
    if (busy) return [ofBottleneck(0.9), refusedCalls(run, sum(rival.refused))];
    if (quota.per >= 60) return [share(run, perSecond, 0.95), refusedCalls(run, 2)];
    return hasNoBurst ? [ofBottleneck(0.95), refused(run, 0, 0.02)] : [ofBottleneck(1), refused(run, 0, 0.01)];
  };

  /** The definitions of the README, with the default pace and with the even one. */
  const asDocumented = (server: Server): Case[] => {
    const retry = { for_s: 86_400 };
    const base = {
      server,
      seconds,
      rateLimit: server.stated,
      against: 'bottleneck' as const,
      ...(secondBatch && { secondBatch: { afterSeconds: 3 * quota.per, seconds: secondBatch } }),
    };
    const stated: Case = {
      name: 'stated',
      ...base,
      upstream: { retry },
      judge: (run, rival) => [failed(run), ratio(run, rival!, 'Bottleneck', 0.9)],
    };
    const even: Case = {
      name: 'even',
      ...base,
      upstream: { retry, pace: 'even' },
      judge: (run, rival) => [failed(run), ...judgeEven(server, run, rival!)],
    };
    return server.stated.limit === null ? [stated] : [stated, even];
  };

  const ofLimiter = (server: Server): Case[] => {
    const { stated, perSecond } = server;
    const base = { server, seconds, rateLimit: stated };
    const twice = stated.limit === null ? { max_in_flight: stated.max_in_flight! * 2 } : { limit: stated.limit * 2 };
    const halved = [scaled(20), scaled(50)] as const;
    const recovered = halved[1] + scaled(120);
    const change = {
      ...base,
      seconds: recovered + scaled(15),
      halved,
      judge: (run: Run) => [
        failed(run),
        near(run, halved[0] + scaled(15), halved[1], halvedQuota(server)),
        near(run, recovered, recovered + scaled(15), perSecond),
      ],
    };
    return [
      ...asDocumented(server),
      { name: 'no-limit', ...base, ...unknown, rateLimit: null },
      { name: 'twice', ...base, ...unknown, rateLimit: { ...stated, ...twice } },
      ...(server.sendsQuotaHeaders ? [{ name: 'headers', ...base, ...known, upstream: { rate_headers: 'auto' } }] : []),
      { name: 'change', ...change },
      { name: 'change-no-limit', ...change, rateLimit: null },
    ];
  };

  const harmless = (server: Server, badJobs: number): Case[] => {
    const judge = (run: Run, rival?: Trace) => [failed(run, badJobs), ratio(run, rival!, 'pace off', 0.9)];
    const base = { server, seconds, against: paceOff, judge };
    return [
      { name: 'no-harm', ...base, rateLimit: server.stated },
      { name: 'no-harm-no-limit', ...base, rateLimit: null, unbounded: true },
    ];
  };

  const undisturbed = (name: string, server: Server, against: { name: string; changes: Partial<Setup> }): Case => ({
    name,
    server,
    seconds,
    rateLimit: null,
    unbounded: true,
    against,
    judge: (run, rival) => [failed(run), ratio(run, rival!, against.name, 0.8)],
  });

  const reported = (server: Server, maxRefused: number): Case => ({
    name: 'headers-no-limit',
    server,
    seconds,
    rateLimit: null,
    upstream: { rate_headers: 'auto' },
    judge: (run) => [failed(run), refusedCalls(run, maxRefused)],
  });

  return [
    ...limitersWith(quota).flatMap(ofLimiter),
    {
      name: 'distant',
      server: distant,
      seconds,
      rateLimit: distant.stated,
      judge: (run) => [failed(run), share(run, distant.perSecond, 0.85)],
    },
    undisturbed('random-errors', randomErrors, paceOff),
    undisturbed('rare-throttles', slowWithRefusals, { name: 'no 429', changes: { server: slow } }),
    reported(reportedWindow, 2),
    reported(reportedBucket, 3),
    ...harmless(randomRefusals, 0),
    ...harmless(oneBadJob, 1),
    {
      name: 'outage',
      server: down,
      seconds,
      rateLimit: down.stated,
      judge: (run) => [failed(run), outage(run)],
    },
  ];
}

function outage({ showsOutage }: Run): Check {
  return { criterion: 'true', measured: `outage: ${showsOutage}`, value: Number(showsOutage), ok: showsOutage };
}

function failed({ failedJobs }: Run, max = 0): Check {
  return {
    criterion: `at most ${max}`,
    measured: `${failedJobs} jobs failed`,
    value: failedJobs,
    ok: failedJobs <= max,
  };
}

function refused({ trace }: Run, from: number, most: number): Check {
  const part = refusedPart(trace, from);
  const measured = `${(part * 100).toFixed(1)} % refused${from > 0 ? ` after ${from} s` : ''}`;
  return { criterion: `at most ${most * 100} %`, measured, value: part, ok: part <= most && rateOf(trace, from) > 0 };
}

function refusedCalls({ trace }: Run, max: number): Check {
  const calls = sum(trace.refused);
  const ok = calls <= max && rateOf(trace) > 0;
  return { criterion: `at most ${max}`, measured: `${calls} refused`, value: calls - max, ok };
}

function share({ trace }: Run, quota: number, min: number): Check {
  const value = rateOf(trace) / quota;
  return { criterion: `at least ${min}`, measured: `${value.toFixed(3)} of the quota`, value, ok: value >= min };
}

function ratio({ trace }: Run, rival: Trace, name: string, min: number, from = 0): Check {
  const value = rateOf(trace, from) / rateOf(rival, from);
  const measured = `${value.toFixed(3)} of ${name}${from > 0 ? ` after ${from} s` : ''}`;
  return { criterion: `at least ${min}`, measured, value, ok: value >= min };
}

function near({ trace }: Run, from: number, to: number, quota: number): Check {
  const rate = rateOf(trace, from, to);
  const measured = `${rate.toFixed(1)}/s from ${from} to ${to} s`;
  const value = Math.abs(rate - quota);
  return { criterion: `within 20 % of ${quota}`, measured, value, ok: value <= 0.2 * quota };
}

/** In seconds, with the second batch. */
export function lengthOf({ seconds, secondBatch }: Setup): number {
  return seconds + (secondBatch ? secondBatch.afterSeconds + secondBatch.seconds : 0);
}

/** The server's quota in this second of a run. */
export function quotaAt({ server, halved }: Setup, second: number): number {
  const isHalved = halved !== undefined && second >= halved[0] && second < halved[1];
  return isHalved ? halvedQuota(server) : server.perSecond;
}

function halvedQuota({ perSecond, halvedPerSecond = perSecond / 2 }: Server): number {
  return halvedPerSecond;
}

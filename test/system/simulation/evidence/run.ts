/** What the judge knows after a scenario: the API's log and records, and what the users have read. It reads no table of Sluice. */
import type { Result } from '../../../../src/clients/library/index.ts';
import { play, type Service } from '../service/story.ts';
import { firstMs } from '../service/world.ts';
import { type Operation, RecordApi, type Request } from './api.ts';
import { type Deed, describe, Person, type View } from './person.ts';
import { isOrder, jobOfKey, type Scenario, settingAt, storyOf } from './scenario.ts';

export interface Run extends Pick<RecordApi, 'log' | 'records' | 'operations'> {
  readonly scenario: Scenario;
  /** Oldest first. */
  readonly results: readonly (Result & View)[];
  /** Each job at the end. */
  readonly shown: readonly (View & { readonly erased_at: string | null })[];
  readonly deeds: readonly Deed[];
  readonly trace: readonly string[];
  /** Why the scenario has not come to its end. */
  readonly error?: string;
}

export async function runScenario(service: Service, scenario: Scenario): Promise<Run> {
  const api = new RecordApi(scenario);
  const { log, records, operations } = api;
  const person = new Person(service, scenario, records);
  const played = await play(service, { ...storyOf(scenario, firstMs), acts: person.acts }, api, person.visit);
  const results = played.results.map(({ label, ...result }) => ({
    ...result,
    job: label ? Number(label) : jobOfKey(scenario, result.idempotency_key),
    atS: secondsOf(result.at),
  }));
  let shown = await person.list(Number.POSITIVE_INFINITY);
  if (person.deeds.some(({ does }) => does === 'erase')) {
    const listed = shown;
    shown = [];
    for (const each of listed)
      shown.push({ ...each, ...(await service.send(each.tenant, 'GET', `/v1/jobs/${each.job_id}`)) });
  }
  const trace = [
    ...played.trace,
    ...results.map(
      (each) => `result at ${each.atS} s: ${describe(each)} ${each.evidence ?? each.message?.slice(0, 200) ?? ''}`,
    ),
    `at the end: ${shown.map(describe).join(', ')}`,
    `records: ${records.map(({ job, status, atS }) => `job ${job} ${status} at ${atS.toFixed(1)} s`).join(', ')}`,
  ];
  return { scenario, log, records, operations, results, shown, deeds: person.deeds, trace, error: played.error };
}

export const secondsOf = (instant: string) => (Date.parse(instant) - firstMs) / 1000;
export const resultsOf = ({ results }: Run, job: number) => results.filter((each) => each.job === job);
export const operationsOf = ({ operations }: Run, job: number) =>
  operations.filter(({ call }) => call.jobs.includes(job));
export const callsOf = ({ log }: Run, job: number) =>
  log.filter(({ kind, jobs }) => kind === 'call' && jobs.includes(job));
export const lastCallOf = (run: Run, { job, atS }: View) => callsOf(run, job).findLast((call) => call.atS < atS);
/** Its good records. */
export const effectsOf = ({ records }: Run, job: number) =>
  records.filter((each) => each.job === job && each.status === 'done');

export function searchesOf({ log }: Run, job: number, fromS: number, untilS = Number.POSITIVE_INFINITY): Request[] {
  return log.filter(({ kind, jobs, atS }) => kind === 'search' && jobs.includes(job) && atS > fromS && atS <= untilS);
}

export function deedsOf({ deeds }: Run, job: number, ...kinds: Deed['does'][]): Deed[] {
  return deeds.filter(({ does, seen }) => seen.job === job && kinds.includes(does));
}

export function hasLookup({ scenario }: Run, job: number, atS: number): boolean {
  return scenario.lookups !== undefined && isOrder(scenario.jobs[job]!) && !settingAt(scenario, atS).lacksLookups;
}

export function isPacked({ scenario }: Run, job: number): boolean {
  return scenario.packs !== undefined && !scenario.isFifo && isOrder(scenario.jobs[job]!);
}

/** Whether the application has said that a second call does no harm. */
export function isRepeatable(run: Run, job: number): boolean {
  const { kind } = run.scenario.jobs[job]!;
  return kind === 'value' || kind === 'stock' || (isPacked(run, job) && run.scenario.packs!.repeatable === true);
}

/** The loss of a lease that has met this request on its way. */
export function lossDuring({ scenario, log }: Run, { atS, endS }: Request) {
  // An outcome is written a moment after its response.
  const isMet = (lossS?: number) => lossS! >= atS - 0.05 && lossS! <= endS + 0.05;
  return scenario.lostLeases?.find(({ request }) => isMet(log[request - 1]?.atS));
}

/** Whether its first 202 has reached a worker that kept its lease. */
export function isKnown(run: Run, { call }: Operation): boolean {
  return !call.fault && !lossDuring(run, call);
}

/** Whether `base_url` has named another host at some time in this span. */
export function hasMoved({ scenario }: Run, fromS: number, untilS: number): boolean {
  const times = [fromS, ...scenario.acts.map(({ atS }) => atS).filter((atS) => atS > fromS && atS <= untilS)];
  return !scenario.hasHostPerShop && times.some((atS) => settingAt(scenario, atS).baseUrl === 'other');
}

/**
 * Compares the results that the application has read with the API's records, and with the records of the same jobs without packs.
 * It reads no table of Sluice, and no attempt.
 */
import type { Judged } from '../service/judge-stories.ts';
import { explanationReader } from '../service/person.ts';
import { type Played, play, type Service } from '../service/story.ts';
import { BulkApi, type BulkRecord } from './api.ts';
import { correctionFor, type PackScenario, storyOf } from './scenario.ts';

interface Run extends Played {
  readonly records: readonly BulkRecord[];
  readonly calls: number;
}

/** A record is current if it waits for the running call, one call of a bad record, and its own. */
const maxLagInCalls = 3;
const maxCallsPerJob = 30;

export async function judgePacks(service: Service, scenario: PackScenario): Promise<Judged & Run> {
  const run = await runJobs(service, scenario, true);
  const complaints = findComplaints(scenario, run);
  if (run.calls > maxCallsPerJob * scenario.jobs.length) complaints.push(`the jobs have made ${run.calls} calls`);
  const missed = [...scenario.jobs.keys()].filter((job) => shouldSucceed(scenario, job) && !hasSucceeded(run, job));
  // No result is better than a success, so most seeds can save the second run.
  if (missed.length > 0) {
    const plain = await runJobs(service, scenario, false);
    for (const job of missed) if (hasSucceeded(plain, job)) complaints.push(`job ${job} succeeds only without packs`);
  }
  return { ...run, complaints };
}

async function runJobs(service: Service, scenario: PackScenario, hasPacks: boolean): Promise<Run> {
  const api = new BulkApi(scenario);
  const { records } = api;
  const findRecord = (label: string) => records.find(({ job }) => job === Number(label));
  let { entry } = scenario;
  const person = explanationReader(service, findRecord, async (advice) => {
    const correction = correctionFor(scenario.endpoint, advice);
    if (correction === undefined) return;
    entry = { ...entry, ...correction };
    const { definitions } = storyOf({ ...scenario, entry }, hasPacks);
    await service.send(null, 'PUT', '/admin/upstreams/api', definitions['upstreams/api']);
  });
  return { ...(await play(service, storyOf(scenario, hasPacks), api, person)), records, calls: api.calls };
}

export function findComplaints(scenario: PackScenario, run: Run): string[] {
  return scenario.jobs.flatMap((_, job) =>
    [...checkEffect(scenario, run, job), ...checkProgress(scenario, run, job)].map((text) => `job ${job} ${text}`),
  );
}

function* checkEffect({ jobs, writes }: PackScenario, { records, results }: Run, job: number) {
  const { flaw, record } = jobs[job]!;
  const { state, body } = results.get(String(job))!.at(-1) ?? {};
  const own = records.filter((each) => each.job === job);
  const before = records.slice(0, records.findLastIndex((each) => each.job === job) + 1);
  if (state === 'succeeded' && own.length === 0 && flaw !== 'exists') yield 'has succeeded without its effect';
  if ((body?.job ?? job) !== job) yield 'has the answer of another job';
  if (record && before.some((each) => each.job > job && jobs[each.job]!.record === record))
    yield 'arrived after a later job of its ordering key';
  if (writes !== 'create') return;
  if (own.length > 1) yield `exists ${own.length} times`;
  // An ordinary call can also fail after a lost response.
  if (state === 'failed' && own.some(({ call }) => call.jobs.length > 1)) yield 'has failed, but exists';
}

function* checkProgress(scenario: PackScenario, { records, results }: Run, job: number) {
  const { jobs, writes, quota } = scenario;
  const { flaw, atS } = jobs[job]!;
  const states = results.get(String(job))!.map(({ state }) => state);
  if (states.length === 0 && !isReplaced(scenario, job)) yield 'has no result';
  if (writes !== 'create' && !flaw && states.includes('held')) yield 'is repeatable, but has waited for a person';
  if (flaw || quota?.currentFromS === undefined) return;
  const dueS = Math.max(quota.currentFromS, atS + maxLagInCalls * quota.periodS);
  if (!records.some((each) => each.job === job && each.call.atS <= dueS)) yield 'is stored late';
}

/** The jobs of a call share its bad luck: a 403 that names no cause, and the attempts that its faults spend. */
function shouldSucceed(scenario: PackScenario, job: number): boolean {
  const { jobs, endpoint, entry, upstream, outage, lostLeases } = scenario;
  if (jobs[job]!.flaw || isReplaced(scenario, job)) return false;
  // With or without packs, its own 401 fails a job if another job happens to succeed next.
  if (jobs[job]!.faults?.some(({ reply }) => reply === 401)) return false;
  const faults = jobs.flatMap((each) => each.faults ?? []);
  if (faults.some(({ reply }) => reply === 403)) return false;
  if (endpoint.kind === 'all or nothing' && endpoint.refusal === 403 && !entry.split_on) return false;
  return upstream.retry.for_s !== undefined || (faults.length === 0 && !outage && !lostLeases);
}

function isReplaced({ jobs, writes }: PackScenario, job: number): boolean {
  return writes === 'value' && jobs.slice(job + 1).some(({ record }) => record && record === jobs[job]!.record);
}

function hasSucceeded({ results, records }: Run, job: number): boolean {
  return results.get(String(job))!.at(-1)?.state === 'succeeded' && records.some((each) => each.job === job);
}

/**
 * Arranges the problems of a batch into the list of its poll, and derives the poll's own step from that list. Pure.
 *
 * Suppose that "create customer 7" has failed, and a 401 has then stopped the lane with "update customer 7". Each cause
 * has a request of its own, but the resume would send the update first. So the stop gets none, and waits for the failure.
 *
 * Invariants: each listed request is safe as the next one, and is in one entry only. The poll's own requests are
 * listed ones, except for the retry of all causes.
 */
import { catalogue } from './catalogue.ts';
import { fullTitle, type Outlook, ownerMustAct, type Problem, problem } from './problem.ts';
import { post } from './requests.ts';
import { failuresOf, type Part, piece, say, type Words, words } from './say.ts';
import type { AdvisedRequest } from './schemas.ts';

/** What one reader has found, and what that means for the conclusion of the batch. */
export interface Findings {
  readonly problems: readonly Problem[];
  readonly outlook: Outlook;
}

const maxProblems = 10;

/** Nothing has checked the jobs outside the sample, so no request is safe. */
export function sampled(found: Problem, batchId: string): Problem {
  return { ...found, title: `At least ${found.title}`, is_sample: true, step: seeFailures(batchId) };
}

function seeFailures(batchId: string): Words {
  return words`${failuresOf(batchId)} has each cause, and its next step.`;
}

/** Takes the requests from a problem until another one is solved. @param step what it says meanwhile */
export function waitFor(
  found: Problem,
  first: Problem,
  step: Part = found.step,
  requests: AdvisedRequest[] = [],
): Problem {
  const lead = words`First see to this: ${piece('quote', first.title)}.`;
  return { ...found, step: { ...say(lead, step), requests }, waits_for: first.id };
}

/** @param all in the order in which a program should try their steps */
export function arrange(all: readonly Problem[], batchId: string): { problems: Problem[]; step: Words } {
  const cancel = all.find(({ is, step }) => is !== 'cancelled' && step.requests.some(isCancel));
  const sorted = withEachRequestOnce(
    all.map((each) => (cancel ? withoutRetry(each, cancel) : each)).toSorted(byUrgency),
  );
  const leads = all.filter((each) => each.leads).map(({ id }) => findAwaited(id, sorted));
  const withRequests = [...new Set(leads.filter(({ step }) => step.requests.length > 0))];
  const firsts = withRequests.length > 0 ? withRequests : [...leads.filter(ownerMustAct), ...sorted].slice(0, 1);
  const problems = bound(sorted, firsts, batchId);
  const together = sorted.filter((each) => each.suitsRetryOfAll);
  const mayRetryAll = together.every((each) => problems.includes(each));
  const steps = firsts.map((each) =>
    each.suitsRetryOfAll && mayRetryAll ? retryOfAll(together, batchId) : say(sentenceOf(each), each.step),
  );
  const isNamed = (each: Problem) => firsts.includes(each) || (mayRetryAll && each.suitsRetryOfAll);
  const others = problems.filter((each) => !isNamed(each)).map(sentenceOf);
  const step = say(...steps, ...others, problems.length === maxProblems && 'Its /failures may have more causes.');
  return { problems, step: problems.length > 0 ? step : say('A job has just changed, so poll again.') };
}

export function isCancel({ path }: AdvisedRequest): boolean {
  return path.endsWith('/cancel');
}

/** An offer to send cancelled jobs after all would undo the cancels that the list asks for. */
function withoutRetry(found: Problem, cancel: Problem): Problem {
  const kept = found.step.requests.filter(({ path }) => !/\/(retry|redrive)$/.test(path));
  if (found.is !== 'cancelled' || kept.length === found.step.requests.length) return found;
  return waitFor(found, cancel, kept.length > 0 && found.step, kept);
}

function byUrgency(a: Problem, b: Problem): number {
  return Number(ownerMustAct(b)) - Number(ownerMustAct(a)) || (b.jobs ?? 0) - (a.jobs ?? 0);
}

/** For example, one judgement or one resume covers the whole batch. */
function withEachRequestOnce(problems: readonly Problem[]): Problem[] {
  const owners = new Map<string, Problem>();
  return problems.map((each) => {
    const ownerOf = ({ path, body }: AdvisedRequest) => owners.getOrInsert(JSON.stringify([path, body]), each);
    const other = each.step.requests.map(ownerOf).find((owner) => owner !== each);
    return other === undefined ? each : waitFor(each, other);
  });
}

/** The problem with this id, or else the one that it waits for. */
function findAwaited(id: string, all: readonly Problem[], passed: readonly string[] = []): Problem {
  const found = all.find((each) => each.id === id)!;
  const next = found.waits_for;
  return next === undefined || passed.includes(next) ? found : findAwaited(next, all, [...passed, id]);
}

/** Keeps the poll's own step. The last two places are for the held jobs, and for a problem that the others wait for. */
function bound(sorted: readonly Problem[], firsts: readonly Problem[], batchId: string): Problem[] {
  if (sorted.length <= maxProblems) return [...sorted];
  const all = [...new Set([...firsts, ...sorted])];
  const [first, rest] = [all.slice(0, maxProblems - 2), all.slice(maxProblems - 2)];
  const awaited = rest.find(({ id, waits_for }) => !waits_for && first.some((each) => each.waits_for === id));
  const held = rest.filter((each) => each.is === 'held' && each !== awaited);
  const others = rest.filter(({ is }) => is !== 'held');
  const jobs = held.reduce((sum, each) => sum + each.jobs!, 0);
  const title = `${jobs.toLocaleString('en-US')} more jobs are held for ${held.length} other causes, or wait behind these`;
  const facts = { title, jobs, job_id: held[0]?.job_id ?? null, needsStep: true, is_sample: true };
  const ofHeld = held.length > 1 ? problem('held', facts, seeFailures(batchId)) : held[0];
  const kept = [...new Set([...first, ofHeld, awaited, ...others].filter((each) => each !== undefined))];
  const listed = kept.slice(0, maxProblems);
  return [...new Set([...sorted.filter((each) => listed.includes(each)), ...listed])].toSorted(byUrgency);
}

function retryOfAll(causes: readonly Problem[], batchId: string): Words {
  const retry = post(`/v1/batches/${batchId}/retry`, 'cause_fixed', { filter: { in_doubt: false } });
  return say(
    ...causes.map(sentenceOf),
    'None is in doubt. Once all these causes are fixed, retry them together.',
    retry,
  );
}

function sentenceOf(found: Problem): string {
  return `${fullTitle(found)}.`;
}

/** The outlook of the problems whose kind decides it. */
export function outlookOf(problems: readonly Problem[]): Outlook {
  return problems.some(({ is, leads }) => leads && catalogue[is].poll![1] === 'acts') ? 'open_step' : 'final';
}

/**
 * Runs the manual's program on each batch that requires an action, and on the advice of the other pages. A cause is removed
 * only if a `when` asks for that. Where the program stops, `#actAsPerson` plays its user, and the program then runs again.
 */
import assert from 'node:assert/strict';
import type { AdvisedRequest } from '../../../src/clients/library/generated/api-types.ts';
import { loadFinish, type User } from '../../support/advice-program.ts';
import { databaseNowMs } from '../../support/counted-clock.ts';
import { following } from '../../support/operations.ts';
import type { Item } from './draw-case.ts';
import { assertNeighbourUntouched, neighbourHeaders } from './neighbour.ts';
import { assertNoHarm, assertRecovered, isMissing, laterItems } from './oracle.ts';
import { readOverview } from './overview.ts';
import { readProblems, sendInOrder } from './problem-list.ts';
import type { Script } from './script.ts';
import { readerOf, userOf } from './user.ts';

export interface Advised {
  readonly batch_id?: string;
  readonly conclusion?: string | null;
  readonly advice?: string;
  readonly advised_requests?: readonly AdvisedRequest[];
}

/** The same request may meet a fault, and then a stored error. One more time without a change by the user is a circle. */
const maxRepeats = 3;
/** A case fails if the program needs more runs, or more pauses in one run. */
const maxSteps = 30;
/** The poll of a batch that goes on may be so old. The manual's program pauses as long. */
const pollAgeMs = 5_000;

export class Follower {
  readonly #script: Script;
  /** The requests since the user last changed something. */
  #sent: string[] = [];
  #fixes = 0;
  #hasDismissed = false;

  constructor(script: Script) {
    this.#script = script;
  }

  async recover(): Promise<void> {
    const script = this.#script;
    for (let step = 0; step < Math.max(maxSteps, 8 * script.case.items.length); step++) {
      // The person on call does not wait for the batches, so lookups may be pending.
      // In other cases the worker runs between two requests, because two retries at once would hide a wrong order.
      if (script.case.reads === 'overview' && script.case.lookups !== 'none')
        await this.#follow(await readOverview(script));
      if (script.case.isImpatient && script.dice.next() < 0.7) {
        await script.wait(pollAgeMs);
        await script.work(script.dice.int(0, 1));
        if (await this.#follow(await readProblems(script))) continue;
      }
      const polls = await script.poll();
      assertNoHarm(script, polls);
      const open = polls.filter(({ conclusion }) => conclusion === 'action_required');
      const failed = polls.filter(({ conclusion }) => conclusion === 'failure');
      if (open.length + failed.length === 0) return assertRecovered(script);
      for (const poll of failed) this.#assertMayFail(poll);
      if ((await this.#takeStep(open)) || (await this.#actAsPerson(open, failed))) continue;
      script.log.push(...polls.map(({ conclusion, advice }) => `last advice (${conclusion}): ${advice}`));
      assertRecovered(script);
      return assert(open.length === 0, 'A batch requires an action, but has no step.');
    }
    assert.fail('The advice does not end.');
  }

  /** A program stops at `failure`, so this word must hide no repair. */
  #assertMayFail({ advice, advised_requests = [] }: Advised): void {
    const { order, events, hasDeadline, items, invalidItems = [] } = this.#script.case;
    const mayLoseItem = invalidItems.length > 0 || items.some((item) => item.hasDeadline);
    const mayLoseJob = order === 'key' || events.length > 0 || hasDeadline || this.#hasDismissed;
    const onlyOffers = advised_requests.every(({ when }) => /^(cause_fixed_and_)?(still|not)_wanted$/.test(when ?? ''));
    assert((mayLoseJob || mayLoseItem) && onlyOffers, `A batch concludes failure too early: ${advice}`);
  }

  /** The groups lack some steps of a poll, such as a resume. */
  async #takeStep(polls: readonly Advised[]): Promise<boolean> {
    if (polls.length === 0) return false;
    if (this.#script.case.reads === 'problems') return this.#follow(await readProblems(this.#script));
    return (await this.#follow(await this.#readOtherAdvice())) || this.#follow(polls);
  }

  async #readOtherAdvice(): Promise<Advised[]> {
    const script = this.#script;
    if (script.case.reads === 'overview') return readOverview(script);
    const paths = {
      poll: [],
      problems: [],
      failures: [...script.batches.keys()].map((id) => `/v1/batches/${id}/failures`),
      'dead letters': ['/admin/dead-letter/groups'],
      explain: script.jobs.map(({ id }) => `/v1/jobs/${id}/explain`),
    }[script.case.reads];
    const pages = await Promise.all(paths.map((path) => script.send('GET', path)));
    return pages.flatMap((page) => [...(page.items ?? [page]), ...(page.suspects ?? [])]);
  }

  /** Runs the program until it has sent a request. */
  async #follow(all: readonly Advised[], isPerson = false): Promise<boolean> {
    const script = this.#script;
    for (const advised of script.case.readsBackwards ? all.toReversed() : all) {
      if (await this.#runProgram(advised, isPerson ? readerOf(script, advised.advice) : userOf(script), isPerson))
        return true;
    }
    return false;
  }

  /**
   * The program follows a batch that requires an action for as long as it can. It gets any other advice in the form of
   * a poll, and is ended after one request. false: it has sent nothing.
   */
  async #runProgram(first: Advised, user: User, isPerson: boolean): Promise<boolean> {
    const script = this.#script;
    const followsBatch = first.conclusion === 'action_required' && !isPerson;
    let poll: Advised = { advised_requests: [], ...first, conclusion: 'action_required' };
    let nowMs = await databaseNowMs(script.service);
    let hasSent = false;
    let pauses = 0;
    let chosen: AdvisedRequest | undefined;
    // The program takes an error of `fetch` for a broken connection, so all that can fail happens in its pause.
    const finish = loadFinish({
      nowMs: () => nowMs,
      async fetch(url, { method, body }) {
        if (method === 'GET') return Response.json(poll);
        chosen = poll.advised_requests!.find((each) => url.endsWith(each.path) && JSON.stringify(each.body) === body);
        return Response.json({});
      },
      pause: async () => {
        assert(++pauses < maxSteps, 'The program does not end.');
        const request = chosen;
        chosen = undefined;
        const isSent = request !== undefined && (await this.#carryOut(request, poll.advice));
        hasSent ||= isSent;
        if (request !== undefined && !(isSent && followsBatch)) poll = { conclusion: 'ended by the user' };
        else if (request !== undefined || poll.conclusion === null) poll = await this.#pollAgain(poll);
        else await script.waitUntil(poll.advised_requests!.find((each) => each.search_after)!.search_after!);
        nowMs = await databaseNowMs(script.service);
      },
    });
    await finish(first.batch_id ?? 'none', user);
    return hasSent;
  }

  async #pollAgain({ batch_id, conclusion }: Advised): Promise<Advised> {
    const script = this.#script;
    if (conclusion === null || !script.api.hidesEffect) await script.work();
    const poll = await script.send('GET', `/v1/batches/${batch_id}`);
    assertNoHarm(script, [poll]);
    return poll;
  }

  /** false: the user has stopped the program before this request. */
  async #carryOut(request: AdvisedRequest, advice: string | undefined): Promise<boolean> {
    const script = this.#script;
    const { method, path, body, when, idempotency_key: key } = request;
    const line = `${when}: ${method} ${path} ${JSON.stringify(body)}`;
    const isCircle = this.#sent.filter((each) => each === line).length >= maxRepeats;
    // The user cannot remove the cause of an item that always fails, and stops claiming so.
    if (isCircle && when !== null && script.case.items.some((item) => this.#isWrong(item))) return false;
    script.log.push(`advice: ${advice}`, line);
    assert(!isCircle, 'The advice goes in a circle.');
    if (when?.includes('cause_fixed'))
      await this.#removeCause(key === undefined ? undefined : script.jobWith(key).item);
    // The user knows of the deletion without a question.
    if (!script.isDefined && when !== null && when !== 'record_exists' && when !== 'not_wanted') await script.define();
    this.#sent.push(line);
    this.#hasDismissed ||= when === 'not_wanted' || path.endsWith('/dismiss');
    if (script.case.reads === 'problems') await sendInOrder(script, request, () => this.#send(request));
    else await this.#send(request);
    return true;
  }

  /** The operator sends a request as it is given, and names the tenant only after a 404. */
  async #send({ method, path, body, headers = {} }: AdvisedRequest): Promise<void> {
    const script = this.#script;
    if (script.case.hasNeighbour) {
      const given = Object.fromEntries(new Headers(headers));
      const { code } = await script.send(method, path, body, [404], { ...neighbourHeaders(script), ...given });
      await assertNeighbourUntouched(script);
      if (code === undefined) return;
    }
    await script.send(method, path, body);
  }

  /** Corrects the definition at once, and one cause at the API perhaps later. false: no cause is left. */
  async #removeCause(item?: Item): Promise<boolean> {
    const script = this.#script;
    const { api } = script;
    if (api.faults.size === 0 && !api.isTokenExpired) return false;
    const refusal = { status: 200, body: { '/error': 'not now' }, then: 'fail' };
    const rules = [...following({ for_s: 1_000 }).rules, refusal];
    if (this.#fixes === 0) await script.define({ success_statuses: null, rules });
    if (this.#fixes >= script.case.falseFixes) api.repair(item?.name);
    this.#fixes += 1;
    this.#sent = [];
    return true;
  }

  #isWrong(item: Item): boolean {
    const script = this.#script;
    return item.alwaysGets !== undefined && script.jobOf(item).key === item.name && !script.givenUp.has(item);
  }

  /** Takes the offer after a `failure`, and the steps that no request lists: a wait, a repair, a retry, or a new item. */
  async #actAsPerson(open: readonly Advised[], failed: readonly Advised[]): Promise<boolean> {
    const script = this.#script;
    if (script.api.hidesEffect) {
      await script.wait(script.case.lagS * 1_000);
      return true;
    }
    if ((await this.#takeStep(failed)) || (await this.#removeCause())) return true;
    const read = script.case.reads === 'problems' && open.length > 0 ? await readProblems(script) : open;
    return (await this.#follow(read, true)) || this.#submitAnew();
  }

  async #submitAnew(): Promise<boolean> {
    const script = this.#script;
    for (const item of script.case.items.filter((each) => isMissing(script, each))) {
      const { id, key } = script.jobOf(item);
      const { step, step_job_id = id, advised_requests = [] } = await script.send('GET', `/v1/jobs/${id}/explain`);
      const lacksRetry = !advised_requests.some(({ path }) => path.endsWith('/retry'));
      const needsNewItem = ['replace', 'resubmit', 'search'].includes(step) && step_job_id === id && lacksRetry;
      if (!needsNewItem && !this.#isWrong(item)) continue;
      this.#sent = [];
      // A new item could arrive after the later values of its record.
      const isLast = laterItems(script, item).length === 0;
      if (isLast && (await script.submitCorrected(item, key))) return true;
      await this.#abandon(id);
      if (isLast) return script.submitCorrected(item);
      script.givenUp.add(item);
      return true;
    }
    return false;
  }

  async #abandon(jobId: string): Promise<void> {
    this.#script.log.push(`abandon ${jobId}`);
    this.#hasDismissed = true;
    for (const action of ['cancel', 'dismiss'])
      await this.#script.send('POST', `/v1/jobs/${jobId}/${action}`, {}, [409]);
  }
}

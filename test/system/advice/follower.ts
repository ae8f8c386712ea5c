/**
 * A program that sends only `advised_requests`, and reads no text. It looks into the ledger only to answer a `when`.
 * No request lists a new item or a new rule, so `#actByHand` adds these where the service leaves no other way.
 */
import assert from 'node:assert/strict';
import type { AdvisedRequest } from '../../../src/client/api-types.ts';
import { following } from '../../support/operations.ts';
import type { Item } from './draw-case.ts';
import { assertNoHarm, assertRecovered, isMissing, isWanted, laterItems, passes } from './oracle.ts';
import type { Script } from './script.ts';

interface Advised {
  readonly advice?: string;
  readonly advised_requests?: readonly AdvisedRequest[];
}

/** The same request may meet a fault, and then a stored error. One more time without a change by the user is a circle. */
const maxRepeats = 3;
const maxSteps = 30;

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
    for (let step = 0; step < maxSteps; step++) {
      const polls = await script.poll();
      assertNoHarm(script, polls);
      const open = polls.filter((poll) => !passes(poll));
      if (open.length > 0 && (await this.#takeStep(open))) continue;
      script.log.push(...open.map(({ advice }) => `last advice: ${advice}`));
      assertRecovered(script);
      const { order, events } = script.case;
      const isPlain = order !== 'key' && events.length === 0 && !this.#hasDismissed;
      return assert(open.length === 0 || !isPlain, 'A batch neither passes nor has a next step.');
    }
    assert.fail('The advice does not end.');
  }

  /** The groups lack some steps of a poll, such as a resume. */
  async #takeStep(polls: readonly Advised[]): Promise<boolean> {
    return (await this.#follow(await this.#readOtherAdvice())) || (await this.#follow(polls)) || this.#actByHand();
  }

  async #readOtherAdvice(): Promise<Advised[]> {
    const script = this.#script;
    const paths = {
      poll: [],
      failures: [...script.batches.keys()].map((id) => `/v1/batches/${id}/failures`),
      'dead letters': ['/admin/dead-letter/groups'],
      explain: script.jobs.map(({ id }) => `/v1/jobs/${id}/explain`),
    }[script.case.reads];
    const pages = await Promise.all(paths.map((path) => script.send('GET', path)));
    return pages.flatMap((page) => [...(page.items ?? [page]), ...(page.suspects ?? [])]);
  }

  async #follow(all: readonly Advised[]): Promise<boolean> {
    const script = this.#script;
    for (const { advice, advised_requests = [] } of script.case.readsBackwards ? all.toReversed() : all) {
      const request = advised_requests.find((each) => this.#isTrue(each));
      if (request === undefined) continue;
      const { method, path, body, when } = request;
      const line = `${when}: ${method} ${path} ${JSON.stringify(body)}`;
      const isCircle = this.#sent.filter((each) => each === line).length >= maxRepeats;
      // The user cannot remove the cause of an item that always fails, and stops claiming so.
      if (isCircle && when !== null && script.case.items.some((item) => this.#isWrong(item))) continue;
      script.log.push(`advice: ${advice}`, line);
      assert(!isCircle, 'The advice goes in a circle.');
      if (when !== null && when !== 'record_exists' && when !== 'not_wanted') await this.#removeCause();
      this.#sent.push(line);
      this.#hasDismissed ||= when === 'not_wanted' || path.endsWith('/dismiss');
      await script.send(method, path, body);
      return true;
    }
    return false;
  }

  #isTrue({ when, idempotency_key }: AdvisedRequest): boolean {
    const script = this.#script;
    const item = script.jobs.find(({ key }) => key === idempotency_key)?.item;
    assert(item !== undefined || !when?.startsWith('record'), 'A condition on a record lacks its key.');
    const exists = item !== undefined && script.api.ledger.includes(item.name);
    const wanted = item === undefined || isWanted(script, item);
    const answers = {
      cause_fixed: true,
      record_exists: exists,
      record_absent: !exists,
      still_wanted: wanted,
      record_absent_and_still_wanted: !exists && wanted,
      not_wanted: !wanted,
    };
    return when === null || answers[when];
  }

  /** Corrects the definition at once, and the API perhaps later. false: both were right already. */
  async #removeCause(): Promise<boolean> {
    const script = this.#script;
    const { falseFixes } = script.case;
    if (this.#fixes > falseFixes) return false;
    const refusal = { status: 200, body: { '/error': 'not now' }, then: 'fail' };
    const rules = [...following({ for_s: 1_000 }).rules, refusal];
    if (this.#fixes === 0) await script.define({ success_statuses: null, rules });
    if (this.#fixes === falseFixes) script.api.faults.clear();
    this.#fixes += 1;
    this.#sent = [];
    return true;
  }

  #isWrong(item: Item): boolean {
    const script = this.#script;
    return item.alwaysGets !== undefined && script.jobOf(item).key === item.name && !script.givenUp.has(item);
  }

  async #actByHand(): Promise<boolean> {
    const script = this.#script;
    if (await this.#removeCause()) return true;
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

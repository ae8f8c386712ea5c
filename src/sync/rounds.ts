/**
 * Takes the steps of all records, in rounds: store what the jobs have shown, close and submit, and wait for news. A round never
 * waits for one record, so a call that keeps failing delays no other.
 */
import { systemClock } from '../system/clock.ts';
import type { Change, Journal } from './journal.ts';
import type { Ledger } from './ledger.ts';
import { nextStep, plannedAction, type RunFacts, type Situation, type Step } from './next-step.ts';
import type { OpenJobs } from './open-jobs.ts';
import { type Action, callOf, idOf, isUnfinished } from './record.ts';
import type { Requests } from './requests.ts';
import type { Source } from './source.ts';
import type { BatchWatch } from './watch-batches.ts';

export interface Parts {
  readonly source: Source;
  readonly ledger: Ledger;
  readonly jobs: OpenJobs;
  readonly journal: Journal;
  readonly requests: Requests;
  /** Whether a run may not delete so many records. */
  isTooMany(count: number): boolean;
}

/** Dismissals that are sent at once. */
const closedAtOnce = 8;
/** A delete may free a unique value, and a create may take the id of a record that is gone. */
const actionOrder: readonly Action[] = ['delete', 'update', 'create'];

export class Rounds {
  /** By key. */
  readonly confirmed = new Map<string, Action>();
  /** Why a call was not accepted, by key. */
  readonly rejections = new Map<string, string>();
  readonly #parts: Parts;
  #run: RunFacts;
  readonly #tried = new Map<string, Situation['tried']>();
  readonly #irreplaceable = new Set<string>();
  /** Each job is closed at most once in each of its states. */
  readonly #closed = new Set<string>();
  /** The keys whose 404 came before this run. A later one is this run's first. */
  readonly #missedBefore = new Set<string>();
  readonly #gone = new Set<string>();
  #hasProbed = false;

  constructor(parts: Parts, options: Pick<RunFacts, 'deletes' | 'upserts'>) {
    this.#parts = parts;
    this.#run = { ...options, needsIds: parts.requests.needsIds, proof: 'awaited', gone: 'counting' };
    for (const key of parts.ledger.records.keys())
      if (parts.jobs.of(key)?.is === 'missing') this.#missedBefore.add(key);
  }

  /** The next step of each key in the file or in the state. */
  *steps(): Generator<readonly [string, Step]> {
    const { source, ledger } = this.#parts;
    for (const key of source.rows.keys()) yield [key, this.#stepOf(key)];
    for (const key of ledger.records.keys()) if (!source.rows.has(key)) yield [key, this.#stepOf(key)];
  }

  /** Stores what the jobs have shown, in memory only. Creates come first, because one may displace another key. */
  settle(): void {
    const { ledger, jobs } = this.#parts;
    const keys = [...ledger.records].flatMap(([key, record]) => (callOf(record) === undefined ? [] : key));
    const isCreate = (key: string): boolean => ledger.records.get(key)!.is === 'creating';
    this.#countGone(keys);
    for (const key of [...keys.filter(isCreate), ...keys.filter((key) => !isCreate(key))]) {
      const step = this.#stepOf(key);
      if (step.do !== 'store') continue;
      const status = jobs.of(key)?.status ?? 0;
      const isProof = step.confirms === 'update' && this.#tried.has(key) && status >= 200 && status <= 299;
      if (isProof) this.#run = { ...this.#run, proof: 'given' };
      if (step.confirms !== undefined && this.confirmed.get(key) !== 'create') this.confirmed.set(key, step.confirms);
      ledger.store(key, step.record);
    }
  }

  /** Goes on until no call goes on by itself, or until the time has passed. */
  async play(watch: BatchWatch, maxWaitMs = Number.POSITIVE_INFINITY): Promise<void> {
    const { jobs } = this.#parts;
    let untilMs: number | undefined;
    for (let isLast = false; ; ) {
      this.settle();
      if (await this.#act()) continue;
      untilMs ??= systemClock.monotonicMs() + maxWaitMs;
      const batches = this.#unfinishedBatches();
      if (batches.size === 0 || isLast) return;
      const news = await watch.news(batches, untilMs);
      isLast = systemClock.monotonicMs() >= untilMs;
      await jobs.read(isLast ? new Map([...batches.keys()].map((batchId) => [batchId, news.get(batchId)])) : news);
    }
  }

  #stepOf(key: string): Step {
    const { source, ledger, jobs, requests } = this.#parts;
    const record = ledger.records.get(key);
    const row = source.rows.get(key);
    const job = jobs.of(key);
    const step = nextStep(record, {
      hash: row?.hash,
      job,
      tried: this.#tried.get(key) ?? (job?.is === 'missing' && !this.#missedBefore.has(key) ? 'yes' : 'no'),
      isIrreplaceable: this.#irreplaceable.has(key),
      run: this.#run,
    });
    const action = plannedAction(step);
    if (action === undefined) return step;
    // Only the keys of the file were checked against the present options.
    const problem = action === 'delete' ? requests.problemOf(action, key, idOf(record)) : undefined;
    if (problem !== undefined) this.rejections.set(key, problem);
    if (this.rejections.has(key)) return { do: 'report', trouble: 'rejected' };
    return row !== undefined && row.request === undefined ? { do: 'report', trouble: 'unfinished' } : step;
  }

  #countGone(keys: readonly string[]): void {
    const { jobs, isTooMany } = this.#parts;
    const repeated = keys.filter((key) => this.#tried.get(key) === 'after_proof');
    for (const key of repeated) if (jobs.of(key)!.is === 'missing') this.#gone.add(key);
    const isCounting = repeated.some((key) => jobs.of(key)!.is === 'going');
    this.#run = { ...this.#run, gone: isTooMany(this.#gone.size) ? 'many' : isCounting ? 'counting' : 'few' };
  }

  /** Returns whether anything has changed. */
  async #act(): Promise<boolean> {
    const closing: string[] = [];
    const changes: Change[] = [];
    let isProofAwaited = false;
    for (const [key, step] of this.steps()) {
      if (step.do === 'send') changes.push(this.changeOf(key, step));
      else if (step.do === 'close' && !this.#closed.has(this.#markOf(key))) closing.push(key);
      else if (step.do === 'await_proof') isProofAwaited = true;
    }
    if (changes.length > 0) await this.#submit(changes);
    if (closing.length > 0) await this.#close(closing);
    return changes.length + closing.length > 0 || (isProofAwaited && this.#seekProof());
  }

  changeOf(
    key: string,
    { action, replaces }: { readonly action: Action; readonly replaces?: string | undefined },
  ): Change {
    const { source, ledger, requests } = this.#parts;
    const row = source.rows.get(key);
    const id = action === 'create' ? undefined : idOf(ledger.records.get(key));
    const shortKey = [...key.replace(/[\0\p{Cs}]/gu, '')].slice(0, 80).join('');
    const label = row === undefined ? shortKey : `${source.unit} ${row.number}: ${shortKey}`;
    return {
      key,
      action,
      id,
      hash: row?.hash,
      replaces,
      label,
      members: () => requests.membersOf(action, key, id, row?.request),
    };
  }

  async #submit(changes: Change[]): Promise<void> {
    const { jobs, journal, ledger } = this.#parts;
    const isSecondTry = ({ key, action }: Change): boolean => action !== 'create' && jobs.of(key)?.is === 'missing';
    const secondTries = new Set(changes.filter(isSecondTry));
    const secondTry = this.#run.proof === 'given' ? 'after_proof' : 'without_proof';
    const outdated = new Map<string, undefined>();
    changes.sort((a, b) => actionOrder.indexOf(a.action) - actionOrder.indexOf(b.action));
    await journal.submit(changes, (change, rejection) => {
      const { key } = change;
      if (rejection === undefined) this.#tried.set(key, secondTries.has(change) ? secondTry : 'yes');
      else if (rejection.code !== 'cannot_replace') this.rejections.set(key, rejection.message);
      else {
        this.#irreplaceable.add(key);
        outdated.set(callOf(ledger.records.get(key))!.batchId, undefined);
      }
    });
    await jobs.read(outdated);
  }

  async #close(keys: readonly string[]): Promise<void> {
    const { jobs, ledger } = this.#parts;
    for (const key of keys) this.#closed.add(this.#markOf(key));
    for (let at = 0; at < keys.length; at += closedAtOnce) {
      await Promise.all(keys.slice(at, at + closedAtOnce).map((key) => jobs.close(key)));
    }
    await jobs.read(new Map(keys.map((key) => [callOf(ledger.records.get(key))!.batchId, undefined])));
  }

  #markOf(key: string): string {
    return `${callOf(this.#parts.ledger.records.get(key))!.jobId} ${this.#parts.jobs.of(key)!.state}`;
  }

  /** Unless an update is on its way, it updates an unchanged record, once. Returns whether anything has changed. */
  #seekProof(): boolean {
    const { source, ledger, jobs } = this.#parts;
    const isOnItsWay = (key: string): boolean =>
      callOf(ledger.records.get(key))?.action === 'update' && ['going', 'blocked'].includes(jobs.of(key)!.is);
    if ([...this.#tried.keys()].some(isOnItsWay)) return false;
    const isSpare = (key: string): boolean =>
      ledger.records.get(key)?.is === 'confirmed' && source.rows.get(key)?.request !== undefined;
    const spare = this.#hasProbed ? undefined : [...source.rows.keys()].find(isSpare);
    this.#hasProbed = true;
    if (spare === undefined) this.#run = { ...this.#run, proof: 'failed' };
    else ledger.store(spare, { is: 'stale', id: idOf(ledger.records.get(spare)) });
    return true;
  }

  /** Their numbers of calls that go on by themselves, the oldest batch first. */
  #unfinishedBatches(): Map<string, number> {
    const { ledger, jobs } = this.#parts;
    const goesOn = (key: string): boolean => isUnfinished(jobs.of(key)) && jobs.of(key)!.is !== 'blocked';
    const calls = [...ledger.records].flatMap(([key, record]) => (goesOn(key) ? callOf(record)! : []));
    const batches = new Map<string, number>();
    for (const { batchId } of calls.sort((a, b) => a.batch - b.batch))
      batches.set(batchId, (batches.get(batchId) ?? 0) + 1);
    return batches;
  }
}

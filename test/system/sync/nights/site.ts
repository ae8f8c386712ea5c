/** One seed's API, source and state, and the command that joins them. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobSummary } from '../../../../src/clients/library/index.ts';
import type { TestClient } from '../../../support/client.ts';
import { eventually } from '../../../support/eventually.ts';
import { startRecordingApi } from '../../../support/recording-api.ts';
import type { Scope } from '../../../support/scope.ts';
import { syncHere } from '../../../support/sync.ts';
import type { Catalog } from './catalog.ts';
import type { Mistake, Setting } from './draw.ts';
import { Judge } from './judge.ts';
import { ListJudge } from './list-judge.ts';
import { ModelApi } from './model-api.ts';
import { keyColumnOf, requestOptions } from './request-options.ts';
import { Story } from './story.ts';

export interface Service {
  readonly url: string;
  /** Has all scopes. */
  readonly client: TestClient;
  /** Has the scopes `submit` and `read`. */
  readonly syncKey: string;
  readonly folder: string;
}

export interface Output {
  readonly exit_code: number;
  readonly error?: { readonly code: string; readonly message: string };
  readonly list_error?: string | null;
  readonly troubles?: readonly Trouble[];
}

export interface Trouble {
  readonly key: string;
  readonly trouble: string;
  readonly message: string | null;
  readonly step: string;
  readonly job_id: string | null;
}

/** Is called before and after each request of a run. */
export type OnMoment = (kill: () => void) => unknown;

/** No run of a few rows needs so many requests. */
const maxMoments = 2_000;

export class Site {
  readonly story = new Story();
  readonly judge: Judge;
  /** The same judge, if there is a list. */
  readonly listJudge: ListJudge | undefined;
  /** The title of each SKU. */
  readonly rows = new Map<string, string>();
  /** The SKUs that the file has ever had. */
  readonly everSeen = new Set<string>();
  /** What is still wrong with the command. */
  readonly mistakes: Set<Mistake>;
  /** The members for which a person has added `--unchecked` to the command. */
  readonly unchecked = new Set<string>();
  readonly setting: Setting;
  readonly service: Service;
  readonly api: ModelApi;
  readonly catalog: Catalog;
  readonly upstream: string;
  readonly #folder: string;
  readonly #statePath: string;
  #apiUrl = '';
  #files = 0;
  /** For a run that meets a slow create. */
  #maxWaitS = 2;

  constructor(service: Service, setting: Setting) {
    this.service = service;
    this.setting = setting;
    this.mistakes = new Set(setting.mistakes);
    const note = (line: string) => this.story.note(line);
    this.listJudge = setting.list && new ListJudge(note, setting, this.mistakes);
    this.judge = this.listJudge ?? new Judge(note);
    this.api = new ModelApi(setting, this.story, this.judge);
    this.catalog = this.api.catalog;
    this.upstream = `catalog-${setting.seed}`;
    this.#folder = join(service.folder, this.upstream);
    this.#statePath = join(this.#folder, 'products.sync');
  }

  async open(t: Scope): Promise<void> {
    const { url } = await startRecordingApi(t, (response, request) => this.api.respond(response, request));
    this.#apiUrl = url;
    mkdirSync(this.#folder);
    await this.defineUpstream({ max_attempts: 2, base_ms: 50, cap_ms: 100 });
  }

  async defineUpstream(retry: Record<string, number>): Promise<void> {
    const { hasLookup, detectsOutages, accepts404 } = this.setting;
    const lookup = { method: 'POST', path: '/products', key: '/sku', get: '/products?sku={key}', list: '' };
    await this.service.client.putUpstream(this.upstream, this.#apiUrl, {
      idempotency_header: null,
      retry,
      outage: detectsOutages ? { probe_path: '/products' } : null,
      lookups: hasLookup ? [{ ...lookup, record_key: '/sku', absent_after_s: 1 }] : [],
      rules: accepts404 ? [{ method: 'DELETE', status: 404, then: 'success' }] : [],
    });
  }

  /** The text of the state's file. undefined: there is none. */
  get state(): string | undefined {
    return existsSync(this.#statePath) ? readFileSync(this.#statePath, 'utf8') : undefined;
  }

  set state(text: string | undefined) {
    if (text === undefined) rmSync(this.#statePath, { force: true });
    else writeFileSync(this.#statePath, text);
  }

  /** Returns the path of a new file. Its first column is the key. */
  writeTable(otherColumns: readonly string[], rows: Iterable<readonly string[]>): string {
    const columns = [keyColumnOf(this.setting), ...otherColumns];
    const path = join(this.#folder, `${columns[1]}-${++this.#files}.csv`);
    writeFileSync(path, [columns, ...rows].map((line) => `${line.join()}\n`).join(''));
    return path;
  }

  /** Runs the command on the present rows, and calls the judge unless they have changed meanwhile. */
  async run(flags: readonly string[] = [], onMoment?: OnMoment): Promise<Output> {
    const { deletes } = this.setting;
    const rows = new Map(this.rows);
    const args = [
      ...[this.#writeSource(), '--upstream', this.upstream, '--state', this.#statePath],
      ...[...this.unchecked].flatMap((member) => ['--unchecked', member]),
      ...[...requestOptions(this.setting, this.mistakes), '--json', ...flags],
      ...(this.api.beginRun() ? ['--max-wait', `${this.#maxWaitS}s`] : []),
    ];
    this.story.note(`run ${flags.filter((flag) => !flag.endsWith('.csv')).join(' ')} on ${[...rows].join(' ')}`);
    this.listJudge?.onRun(rows, this.api.list!.moment, this.state !== undefined);
    const output = await this.#command(args, onMoment);
    const { exit_code, error, troubles } = output;
    this.api.endRun();
    // On a busy machine, the wait can end during the first reading.
    if (error?.code === 'list_failed') this.#maxWaitS *= 2;
    this.listJudge?.onRunEnd(troubles?.flatMap(({ key, job_id }) => (job_id === null ? [] : key)));
    this.#tellOfList(output);
    const words = error?.message ?? troubles?.map(({ key, trouble }) => `${key} ${trouble}`).join(', ');
    this.story.note(`exit code ${exit_code} ${words?.replaceAll(`${this.#folder}/`, '')}`);
    this.api.list?.beat();
    if (troubles === undefined || String([...rows]) !== String([...this.rows])) return output;
    if (troubles.every(({ trouble }) => trouble !== 'unfinished'))
      this.judge.onConfirmed([...rows.keys()].filter((sku) => troubles.every(({ key }) => key !== sku)));
    if (exit_code === 0) this.judge.compare(rows, deletes);
    return output;
  }

  /** Waits until no call goes on by itself, and returns all jobs. */
  jobsAtRest(): Promise<JobSummary[]> {
    return eventually('the end of all calls', async () => {
      const jobs: JobSummary[] = [];
      for await (const job of this.service.client.listJobs({ upstream: this.upstream })) jobs.push(job);
      if (jobs.some(({ state }) => state === 'running')) return false;
      for (const { state, batch_id, ordering_key } of jobs) {
        if (state !== 'scheduled' && state !== 'ready') continue;
        const isBehindAnother = jobs.some((job) => job.ordering_key === ordering_key && isDeadLetter(job));
        if (!isBehindAnother || (await this.service.client.getBatch(batch_id)).conclusion === null) return false;
      }
      return jobs;
    });
  }

  #tellOfList({ error, list_error, troubles = [] }: Output): void {
    if (error?.code === 'list_failed') this.story.tell('the first reading fails');
    if (list_error?.includes('to test the list')) this.story.tell('a new record stops a run', list_error);
    else if (list_error?.includes('tests the list')) this.story.tell('a trial has no result', list_error);
    else if (list_error) this.story.tell('a later reading fails', list_error);
    for (const trouble of ['differs', 'unlisted', 'listed_twice', 'id_reused'] as const)
      if (this.listJudge && troubles.some((each) => each.trouble === trouble))
        this.story.tell(`a run reports ${trouble}`);
  }

  /** Each export has other first passwords. */
  #writeSource(): string {
    if (this.setting.createBody !== 'with a password') return this.writeTable(['title'], this.rows);
    const rows = [...this.rows].map((row) => [...row, `first-${this.#files}`]);
    return this.writeTable(['title', 'password'], rows);
  }

  async #command(args: readonly string[], onMoment?: OnMoment): Promise<Output> {
    const life = new AbortController();
    let moments = 0;
    let failure: unknown;
    const pass = async () => {
      try {
        assert(++moments < maxMoments, 'The run does not end.');
        await onMoment?.(() => life.abort());
      } catch (error) {
        // The client would take it for a broken connection.
        failure = error;
        life.abort();
      }
      life.signal.throwIfAborted();
    };
    const watchedFetch: typeof fetch = async (...request) => {
      await pass();
      const response = await fetch(...request);
      await pass();
      return response;
    };
    const client = { baseUrl: this.service.url, apiKey: this.service.syncKey, fetch: watchedFetch };
    const { stdout, stderr } = await syncHere(args, client, life.signal, async () => {
      this.story.tell('a run pauses for the list');
      this.api.list!.beat();
    });
    if (failure !== undefined) throw failure;
    assert(stdout !== '', stderr);
    return JSON.parse(stdout);
  }
}

function isDeadLetter({ state, dismissed_at }: JobSummary): boolean {
  return (state === 'failed' || state === 'held') && dismissed_at === null;
}

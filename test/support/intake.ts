/** Intake without workers: an app on a database of its own, an upstream `api`, and requests as a client makes them. */

import type { Test } from 'tap';
import type { AppDependencies } from '../../src/app.ts';
import type { Database } from '../../src/db/database.ts';
import { type ReadSubmission, readSubmission } from '../../src/features/submit/read-submission.ts';
import { createTestApp, type TestApp } from './app.ts';
import type { BatchAnswer, VerdictItem } from './client.ts';
import { createCountedDatabase } from './counted-clock.ts';
import type { TestDatabaseOptions } from './database.ts';
import { type Definitions, definitionsIn } from './definitions.ts';

export interface Answer<T> {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: T;
}

/** As in RFC 9457, with the members of this service. */
export interface Problem {
  readonly status: number;
  readonly code: string;
  readonly detail: string;
  readonly errors: ReadonlyArray<{ readonly pointer?: string; readonly code: string; readonly message: string }>;
}

export type Item = Readonly<Record<string, unknown>>;

export interface Store extends Definitions {
  readonly database: Database;
  readonly connectionString: string;
  /** Rows of a table in `sluice`. */
  count(table: string): Promise<number>;
}

export interface Intake extends Store {
  readonly app: TestApp;
  /** POST /v1/batches; text and bytes go as they are. */
  post<T = BatchAnswer>(body: unknown, headers?: Readonly<Record<string, string>>): Promise<Answer<T>>;
  /** Items whose calls go to POST /charges of `api` unless they say otherwise; gives the verdicts. */
  submit(items: readonly unknown[], more?: object): Promise<readonly VerdictItem[]>;
  get<T>(path: string): Promise<Answer<T>>;
  request<T>(method: 'POST' | 'PUT', url: string, payload?: object): Promise<Answer<T>>;
}

export const defaults = { upstream: 'api', path: '/charges' } as const;

export async function useIntake(
  t: Test,
  options: TestDatabaseOptions & { readonly app?: Partial<AppDependencies> } = {},
): Promise<Intake> {
  const store = await useStore(t, options);
  const app = await createTestApp(t, store.database, options.app);
  const intake: Intake = {
    ...store,
    app,
    async post<T>(body: unknown, headers: Readonly<Record<string, string>> = {}) {
      const payload = typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body);
      const answer = await app.app.inject({
        method: 'POST',
        url: '/v1/batches',
        headers: { 'content-type': 'application/json', ...headers },
        payload,
      });
      return { status: answer.statusCode, headers: answer.headers, body: answer.json<T>() };
    },
    async submit(items, more = {}) {
      const { status, body } = await intake.post({ defaults, items, ...more });
      if (status !== 202) throw new Error(`answered ${status}: ${JSON.stringify(body)}`);
      return body.items;
    },
    async request<T>(method: 'POST' | 'PUT', url: string, payload?: object) {
      const answer = await app.app.inject({ method, url, ...(payload && { payload }) });
      return { status: answer.statusCode, headers: answer.headers, body: answer.json<T>() };
    },
    async get<T>(path: string) {
      const answer = await app.app.inject(path);
      return { status: answer.statusCode, headers: answer.headers, body: answer.json<T>() };
    },
  };
  return intake;
}

/** For tests that make no request. To build the app takes longer than most of them. */
export async function useStore(t: Test, options: TestDatabaseOptions = {}): Promise<Store> {
  const { database, connectionString } = await createCountedDatabase(t, { max: 4, ...options });
  const store: Store = {
    database,
    connectionString,
    ...definitionsIn(database),
    async count(table) {
      const [row] = await database.query<{ count: number }>(`select count(*)::int as count from sluice.${table}`);
      return row!.count;
    },
  };
  await store.putUpstream('api');
  return store;
}

/** A submission as the HTTP side reads it, for tests of what is below. */
export function submissionOf(items: readonly unknown[], more: object = {}): ReadSubmission['submission'] {
  return readSubmission(JSON.stringify({ defaults, items, ...more })).submission;
}

/** Codes of an item's errors. */
export function codesOf(item: VerdictItem | undefined): string[] {
  return item?.errors?.map(({ code }) => code) ?? [];
}

/** Each form of a submission, as `{ items, warnings }`. */
export function formsOf({ app: { app } }: Intake, items: object[], derive: boolean | string = false) {
  const payload = { defaults, derive_keys: derive, items };
  const json = async (query: string, headers = {}) =>
    (await app.inject({ method: 'POST', url: `/v1/batches${query}`, headers, payload })).json();
  return {
    dryRun: () => json('?dry_run=true'),
    batch: (key = crypto.randomUUID()) => json('', { 'idempotency-key': key }),
    async stream(key = crypto.randomUUID()) {
      const { body } = await app.inject({
        method: 'POST',
        url: `/v1/batches?upstream=api&path=/charges&derive_keys=${derive}`,
        headers: { 'content-type': 'application/x-ndjson', 'idempotency-key': key },
        payload: items.map((item) => JSON.stringify(item)).join('\n'),
      });
      const lines = body
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line));
      const { summary, warnings } = lines.pop();
      return { batch_id: summary.batch_id, items: lines, warnings };
    },
  };
}

/**
 * The steps that the admin API and the config file share. Each change is one transaction, which writes the new definitions
 * and updates the lane groups. Once a change has returned, no call starts under the old definition.
 */

import type { Database } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';
import { hasPlainReference, plainTextWarning } from '../../engine/decisions/credentials/path-secrets.ts';
import { type AccountRef, Vault } from '../../engine/decisions/credentials/vault.ts';
import {
  idempotencyHeaderWarning,
  omitsPer,
  omittedPerWarning,
  schemas,
} from '../../engine/decisions/definitions/check-definitions.ts';
import { type GivenCredentials, withoutCredentials } from '../../engine/decisions/definitions/given-credentials.ts';
import { packWarnings } from '../../engine/decisions/packs/pack-warnings.ts';
import { storeCredentials } from '../../engine/io/credentials/store-credentials.ts';
import { lockChanges, outlastClaims, publishChange, type Reach } from '../../engine/io/definitions/changes.ts';
import { type Actor, recordPause } from '../../engine/io/definitions/pauses.ts';
import { type DefinitionOf, readNamesNear, type Stored } from '../../engine/io/definitions/stored-definitions.ts';
import { writeStored } from '../../engine/io/definitions/write-definitions.ts';
import type { DefinitionKind, Queue, RateLimit, Upstream } from '../../engine/model/definitions/definitions.ts';
import { membersOf } from '../../engine/model/definitions/sound-fields.ts';
import type { Clock } from '../../system/clock.ts';
import { type Issue, ProblemError } from '../../system/errors.ts';
import { issuesInWords } from '../../system/json/schema-issues.ts';
import type { Logger } from '../../system/logger.ts';
import { moveUpstream } from './unfinished-jobs.ts';

export interface DefinitionDependencies extends WorkHints {
  readonly database: Database;
  readonly clock: Clock;
  /** Environment variables that headers may use. */
  readonly secrets: ReadonlySet<string>;
  /** Seals credentials; undefined: there is no key. */
  readonly vault?: Vault | undefined;
  /** Receives warnings about definitions. */
  readonly logger?: Logger;
}

export type Pausable = Upstream | Queue;
export const wordOfPause = { upstreams: 'upstream', queues: 'queue' } as const;

/** The names that a change affects, collected while it runs. */
export type GrowingReach = Record<keyof Reach, string[]>;

/**
 * Runs a change, and then waits until no call can start that was claimed under the old definitions. A change that affects
 * no lane does not wait.
 * @param work adds the names that it affects to `reach`
 */
export async function change<T>(
  { database, clock, notifyWorkers }: DefinitionDependencies,
  work: (client: TransactionClient, reach: GrowingReach) => Promise<T>,
): Promise<T> {
  const reach: GrowingReach = { upstreams: [], queues: [] };
  let claimedFrom: string[] | undefined;
  const result = await inTransaction(database, async (client) => {
    await lockChanges(client);
    const done = await work(client, reach);
    claimedFrom = reach.upstreams.length + reach.queues.length > 0 ? await publishChange(client, reach) : undefined;
    return done;
  });
  const permitMs = claimedFrom === undefined ? 0 : await outlastClaims(database, reach, claimedFrom);
  notifyWorkers?.();
  await clock.sleep(permitMs);
  return result;
}

/** Throws ProblemError `invalid_definition` if there are any. @param subject such as `the upstream "mail"` */
export function refuseIssues(subject: string, issues: Issue[]): void {
  if (issues.length === 0) return;
  throw new ProblemError('invalid_definition', `${subject}: ${issuesInWords(issues)}`, { errors: issues });
}

/** Applies the defaults to a checked definition. A rate limit without `per` keeps the stored one. */
export function parse<K extends DefinitionKind>(
  { logger }: Pick<DefinitionDependencies, 'logger'>,
  kind: K,
  name: string,
  definition: unknown,
  before: Stored<K> | undefined,
): DefinitionOf[K] {
  if (kind !== 'rate_limits') return schemas[kind].parse(withoutCredentials(definition)) as DefinitionOf[K];
  const { per } = (before?.definition ?? {}) as Partial<RateLimit>;
  const limit = schemas.rate_limits.parse({ per, ...(definition as object) });
  if (omitsPer(definition)) logger?.warn({ rate_limit: name, per: limit.per }, omittedPerWarning);
  return limit as DefinitionOf[K];
}

/** @param definition as it was given, without defaults */
export function warnOfRisks({ logger, secrets }: DefinitionDependencies, upstream: string, definition: unknown): void {
  const ofHeader = idempotencyHeaderWarning(definition);
  if (ofHeader !== null) logger?.warn({ upstream }, ofHeader);
  if (hasPlainReference(String(membersOf(definition).base_url), secrets)) logger?.warn({ upstream }, plainTextWarning);
  for (const { pointer, message } of packWarnings(definition)) logger?.warn({ upstream, pointer }, message);
}

/** A definition that omits `paused` ends a pause, and its author may not know that. Returns whether a pause has ended. */
export function warnOfEndedPause(
  { logger }: DefinitionDependencies,
  kind: DefinitionKind,
  before: Stored | undefined,
  after: Stored,
  { by }: Actor,
): boolean {
  if (kind === 'rate_limits' || !membersOf(before?.definition).paused || membersOf(after.definition).paused)
    return false;
  logger?.warn({ [wordOfPause[kind]]: after.name, by }, 'a new definition has ended a pause');
  return true;
}

export async function write<K extends DefinitionKind>(
  client: TransactionClient,
  reach: GrowingReach,
  kind: K,
  name: string,
  definition: DefinitionOf[K],
  before: Stored<K> | undefined,
  revision: number,
  actor: Actor,
): Promise<Stored<K>> {
  if (kind === 'upstreams' && before !== undefined) {
    await moveUpstream(client, name, before.definition as Upstream, definition as Upstream);
  }
  if (before !== undefined) extend(reach, kind, name, before.definition);
  extend(reach, kind, name, definition);
  if (kind !== 'rate_limits') {
    const [was, is] = [before?.definition, definition] as [Pausable | undefined, Pausable];
    const pause = { kind: wordOfPause[kind as keyof Reach], name, partitionKey: '' };
    if ((was?.paused ?? false) !== is.paused) await recordPause(client, pause, is.paused ? actor : null);
  }
  return writeStored(client, kind, name, definition, revision);
}

/** Throws ProblemError `invalid_definition` if there is no key. */
export async function writeCredentials(
  { vault = new Vault([]) }: DefinitionDependencies,
  client: TransactionClient,
  accountRef: AccountRef,
  credentials: GivenCredentials,
): Promise<void> {
  if (credentials !== undefined) await storeCredentials(client, vault, accountRef, credentials);
}

/** Where the credentials of the upstream itself are. */
export function accountRefOfUpstream(upstream: string): AccountRef {
  return { upstream, partitionKey: '' };
}

/** A rate limit affects everything that it covers. An upstream affects the upstreams at which its routed calls are claimed. */
export function extend<K extends DefinitionKind>(
  reach: GrowingReach,
  kind: K,
  name: string,
  definition: DefinitionOf[K],
): void {
  if (kind === 'upstreams') reach.upstreams.push(...(definition as Upstream).routes.map(({ upstream }) => upstream));
  if (kind !== 'rate_limits') reach[kind as keyof Reach].push(name);
  else {
    reach.upstreams.push(...(definition as RateLimit).upstreams);
    reach.queues.push(...(definition as RateLimit).queues);
  }
}

/**
 * The existing names among those that these definitions refer to, and some more for suggestions. Accepts unchecked definitions.
 */
export async function readCoveredNames(client: TransactionClient, definitions: readonly unknown[]) {
  const listed = (field: string) => definitions.flatMap((definition) => membersOf(definition)[field] ?? []);
  const routed = listed('routes').map((route) => membersOf(route).upstream);
  return {
    upstreams: await readNamesNear(client, 'upstreams', [...listed('upstreams'), ...routed].filter(isText)),
    queues: await readNamesNear(client, 'queues', listed('queues').filter(isText)),
  };
}

const isText = (value: unknown): value is string => typeof value === 'string';

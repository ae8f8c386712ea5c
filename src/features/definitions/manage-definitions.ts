/** Reads and changes definitions for operators. A change checks the new definition in the transaction that writes it. */

import type { TransactionClient } from '../../db/transaction.ts';
import { checkDefinition, schemas, withoutStoredForms } from '../../engine/decisions/definitions/check-definition.ts';
import { credentialsIn } from '../../engine/decisions/definitions/given-credentials.ts';
import { introducedIssues, withKeptFields } from '../../engine/decisions/definitions/introduced-issues.ts';
import { requireReadable } from '../../engine/decisions/definitions/read-stored.ts';
import { defaultQueue } from '../../engine/decisions/items/submission.ts';
import { noteDeletedAccounts } from '../../engine/io/accounts/deleted-accounts.ts';
import { foreignSecretsOfUpstream } from '../../engine/io/accounts/foreign-secrets.ts';
import { watchAccounts } from '../../engine/io/accounts/watch-accounts.ts';
import { forgetAgreedCredentials, reviewDifferences } from '../../engine/io/definitions/filed-definitions.ts';
import { type Actor, type Pause, readPauses } from '../../engine/io/definitions/pauses.ts';
import { readMissingPaces } from '../../engine/io/definitions/read-missing-paces.ts';
import { listStored, readStored, type Stored } from '../../engine/io/definitions/stored-definitions.ts';
import { highestRevision, removeStored } from '../../engine/io/definitions/write-definitions.ts';
import { resumeLanesOfUpstream } from '../../engine/io/jobs/stopped-lanes.ts';
import {
  type DefinitionKind,
  type RateLimit,
  type Upstream,
  kindWords as words,
} from '../../engine/model/definitions/definitions.ts';
import { type Issue, ProblemError, quoted } from '../../system/errors.ts';
import {
  accountRefOfUpstream,
  change,
  type DefinitionDependencies,
  extend,
  findMovedCredentials,
  logTenants,
  namesInLog,
  type Pausable,
  parse,
  readCoveredNames,
  refuseIssues,
  warnOfEndedPause,
  warnOfRisks,
  warnOfUncovered,
  wordOfPause,
  write,
  writeCredentials,
} from './change-definitions.ts';
import { applyPatch, patchLimit, readCredentialsToPatch } from './merge-patch.ts';
import { withoutShownCredentials } from './shown-credentials.ts';
import { isInUse } from './unfinished-jobs.ts';

export type { DefinitionDependencies };

/** Throws ProblemError `not_found`. */
export async function getDefinition<K extends DefinitionKind>(
  { database }: DefinitionDependencies,
  kind: K,
  name: string,
): Promise<Stored<K>> {
  return found(await readStored(database, kind, name), kind);
}

/** By name. `next` is the name to pass as `after` for the next page, or null at the end. */
export async function listDefinitions<K extends DefinitionKind>(
  { database }: DefinitionDependencies,
  kind: K,
  { after, limit }: { after: string; limit: number },
): Promise<{ items: Stored<K>[]; next: string | null }> {
  const items = await listStored(database, kind, after, limit + 1);
  if (items.length <= limit) return { items, next: null };
  items.pop();
  return { items, next: items.at(-1)!.name };
}

/** Who paused these upstreams or queues, in the same order. null: unknown or not paused. */
export async function listPauses(
  { database }: Pick<DefinitionDependencies, 'database'>,
  kind: 'upstreams' | 'queues',
  items: readonly Stored[],
): Promise<Array<Pause | null>> {
  const names = items.map(({ name }) => ({ kind: wordOfPause[kind], name, partitionKey: '' }));
  const pauses = await readPauses(database, names);
  return pauses.map((pause, at) => ((items[at]!.definition as Pausable).paused ? pause : null));
}

export interface Put<K extends DefinitionKind> {
  readonly created: boolean;
  readonly stored: Stored<K>;
  readonly hasEndedPause: boolean;
  readonly warnings: readonly string[];
}

/**
 * Creates or replaces a definition, except for the fields of `withKeptFields`. Throws ProblemError `invalid_definition` with every
 * error and its JSON pointer.
 */
export function putDefinition<K extends DefinitionKind>(
  deps: DefinitionDependencies,
  kind: K,
  name: string,
  body: unknown,
  actor: Actor = noActor,
): Promise<Put<K>> {
  return storeDefinition(deps, { kind, name, body, actor }, async (client, given, before) => {
    const definition = withKeptFields(kind, given, before?.definition);
    if (kind !== 'upstreams') return { definition };
    const move = { stated: given, next: given, stored: before?.definition };
    return { definition, ownIssues: await findMovedCredentials(client, accountRefOfUpstream(name), move) };
  });
}

/**
 * Changes the members that a JSON merge patch names. Changes of definitions run one at a time, so concurrent ones lose nothing.
 * Throws ProblemError `not_found`, and as `putDefinition`.
 */
export function patchDefinition<K extends DefinitionKind>(
  deps: DefinitionDependencies,
  kind: K,
  name: string,
  body: unknown,
  actor: Actor = noActor,
): Promise<Put<K>> {
  return storeDefinition(deps, { kind, name, body, actor }, async (client, patch, before) => {
    const { definition } = found(before, kind);
    if (kind === 'queues') return { definition: applyPatch(schemas.queues, definition, undefined, patch) };
    if (kind === 'rate_limits') return { definition: patchLimit(definition, patch) };
    const { credentials, explain } = await readCredentialsToPatch(client, deps, accountRefOfUpstream(name), patch);
    return { definition: applyPatch(schemas.upstreams, definition, credentials, patch), explain };
  });
}

/** Makes the unchecked definition from a body. It runs in the transaction of the change. */
type Define<K extends DefinitionKind> = (
  client: TransactionClient,
  body: unknown,
  before: Stored<K> | undefined,
) => Promise<{
  readonly definition: unknown;
  readonly explain?: (issues: Issue[]) => Issue[];
  /** The errors that only this method has. */
  readonly ownIssues?: Issue[];
}>;

async function storeDefinition<K extends DefinitionKind>(
  deps: DefinitionDependencies,
  { kind, name, body, actor }: { kind: K; name: string; body: unknown; actor: Actor },
  define: Define<K>,
): Promise<Put<K>> {
  const { definition, before, stored, missingPaces } = await change(deps, async (client, reach) => {
    const accountRef = accountRefOfUpstream(name);
    const given = kind === 'upstreams' ? await withoutShownCredentials(client, accountRef, body) : body;
    const before = await readStored(client, kind, name);
    requireReadable(before);
    const { definition, explain, ownIssues = [] } = await define(client, given, before);
    const known = await readCoveredNames(client, [definition]);
    const subject = `the ${words[kind]} ${quoted(name)}`;
    const all = checkDefinition(kind, name, definition, known, { secrets: deps.secrets });
    const issues = withoutStoredForms(schemas[kind], all, definition, before?.definition);
    issues.push(...introducedIssues(kind, { stated: given, next: definition, stored: before?.definition }, deps));
    issues.push(...ownIssues);
    refuseIssues(subject, explain?.(issues) ?? issues);
    const parsed = parse(kind, definition, before);
    const upstreams = kind === 'upstreams' && before !== undefined ? [name] : [];
    const findIntroduced = await watchAccounts({ client, vault: deps.vault }, { upstreams });
    const stored = await write(client, reach, kind, name, parsed, before, await highestRevision(client), actor);
    await writeCredentials(deps, client, accountRef, credentialsIn(definition));
    for (const { issues } of await findIntroduced()) refuseIssues(subject, issues);
    if (kind === 'upstreams' && before !== undefined) {
      const scope = { database: client, vault: deps.vault, name, upstream: parsed as Upstream };
      refuseIssues(subject, await foreignSecretsOfUpstream(scope, before.definition as Upstream));
    }
    await reviewDifferences(client, kind, name, stored, definition);
    const limits = kind === 'rate_limits' ? [parsed as RateLimit] : [];
    const missingPaces = await readMissingPaces(client, kind === 'upstreams' ? [name] : [], limits);
    return { definition, before, stored, missingPaces: missingPaces.get(`${kind}/${name}`) };
  });
  const hasEndedPause = warnOfEndedPause(deps, kind, before, stored, actor);
  const warnings = warnOfRisks({ ...deps, missingPaces }, kind, definition, namesInLog(kind, name, stored.definition));
  if (kind === 'rate_limits' && before !== undefined) {
    warnings.push(...warnOfUncovered(deps, name, before.definition as RateLimit, stored.definition as RateLimit));
  }
  if (kind === 'upstreams') {
    logTenants(deps, before, stored, actor);
    // The new definition may correct the cause of the stop.
    await resumeLanesOfUpstream(deps.database, name);
    deps.notifyWorkers?.();
  }
  return { created: before === undefined, stored, hasEndedPause, warnings };
}

/**
 * Throws ProblemError `not_found`, or `in_use` while jobs depend on the upstream or queue. The queue `default` is always in
 * use, because items without a queue need it.
 */
export async function deleteDefinition(
  deps: DefinitionDependencies,
  kind: DefinitionKind,
  name: string,
): Promise<void> {
  await change(deps, async (client, reach) => {
    if (kind === 'queues' && name === defaultQueue) {
      throw new ProblemError(
        'in_use',
        `the queue "${defaultQueue}" stays: every item that names no queue goes there; pause it to stop its jobs`,
      );
    }
    const { definition, unreadable } = found(await readStored(client, kind, name), kind);
    if (kind !== 'rate_limits' && (await isInUse(client, kind, name))) {
      const orPause = unreadable === null ? 'pause it to stop them, or ' : '';
      throw new ProblemError(
        'in_use',
        `unfinished jobs depend on the ${words[kind]} "${name}"; ${orPause}cancel them to delete it`,
      );
    }
    if (kind === 'upstreams') await noteDeletedAccounts(client, name, null);
    await removeStored(client, kind, name);
    if (kind === 'upstreams') await forgetAgreedCredentials(client, accountRefOfUpstream(name));
    await reviewDifferences(client, kind, name, undefined);
    extend(reach, kind, name, definition);
  });
}

/** Pauses or resumes an upstream or a queue. Repeating it is safe. Throws ProblemError `not_found`. */
export async function setPaused<K extends 'upstreams' | 'queues'>(
  deps: DefinitionDependencies,
  kind: K,
  name: string,
  paused: boolean,
  actor: Actor = noActor,
): Promise<Stored<K>> {
  return change(deps, async (client, reach) => {
    const before = found(await readStored(client, kind, name), kind);
    if (before.definition.paused === paused) return before;
    requireReadable(before);
    const definition = { ...before.definition, paused };
    const stored = await write(client, reach, kind, name, definition, before, await highestRevision(client), actor);
    await reviewDifferences(client, kind, name, stored);
    return stored;
  });
}

const noActor: Actor = { by: null, reason: null };
function found<K extends DefinitionKind>(stored: Stored<K> | undefined, kind: K): Stored<K> {
  if (stored === undefined) throw new ProblemError('not_found', `there is no ${words[kind]} with this name`);
  return stored;
}

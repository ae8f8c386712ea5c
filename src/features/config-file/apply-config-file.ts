/** Applies a config file, completely or not at all. `file-entry.ts` decides about each definition. Replicas that start at once take turns. */

import { isDeepStrictEqual } from 'node:util';
import type { TransactionClient } from '../../db/transaction.ts';
import { headerNamesOf } from '../../engine/decisions/credentials/schema.ts';
import type { AccountRef, Vault } from '../../engine/decisions/credentials/vault.ts';
import { checkAccount, limitsNamedBy } from '../../engine/decisions/definitions/check-account.ts';
import {
  below,
  checkDefinitions,
  type KnownNames,
  namesOfEmptyDatabase,
} from '../../engine/decisions/definitions/check-config-file.ts';
import { checkDefinition, definitionKinds } from '../../engine/decisions/definitions/check-definition.ts';
import {
  accountRefOfFiled,
  adminPathOf,
  describeDifference,
  type FiledKind,
  remedyOf,
} from '../../engine/decisions/definitions/difference.ts';
import { credentialsIn } from '../../engine/decisions/definitions/given-credentials.ts';
import { introducedIssues } from '../../engine/decisions/definitions/introduced-issues.ts';
import { unreadableRemedy } from '../../engine/decisions/definitions/read-stored.ts';
import { defaultQueue } from '../../engine/decisions/items/submission.ts';
import { foreignSecretsOfUpstream } from '../../engine/io/accounts/foreign-secrets.ts';
import { readAccounts } from '../../engine/io/accounts/stored-accounts.ts';
import { watchFile } from '../../engine/io/accounts/watch-accounts.ts';
import { openCredentials } from '../../engine/io/credentials/store-credentials.ts';
import { readCredentialStates } from '../../engine/io/definitions/credential-states.ts';
import {
  filedNameOf,
  readFiled,
  readReleased,
  releaseOthers,
  writeFiled,
} from '../../engine/io/definitions/filed-definitions.ts';
import type { Actor } from '../../engine/io/definitions/pauses.ts';
import { readMissingPaces } from '../../engine/io/definitions/read-missing-paces.ts';
import { readAllStored, readDefinitions, readStored } from '../../engine/io/definitions/stored-definitions.ts';
import { resumeLanesOfUpstream } from '../../engine/io/jobs/stopped-lanes.ts';
import { everyName } from '../../engine/model/definitions/access-fields.ts';
import type { DefinitionKind, DefinitionOf, Upstream } from '../../engine/model/definitions/definitions.ts';
import { type Issue, ProblemError } from '../../system/errors.ts';
import { membersOf } from '../../system/json/members.ts';
import { jsonPointer } from '../../system/json/schema-issues.ts';
import { type AccountChange, publishAccounts, writeAccount } from '../accounts/change-account.ts';
import {
  accountRefOfUpstream,
  change,
  type DefinitionDependencies,
  type GrowingReach,
  logTenants,
  namesInLog,
  readCoveredNames,
  warnOfEndedPause,
  warnOfRisks,
  write,
  writeCredentials,
} from '../definitions/change-definitions.ts';
import { type AppliedEntry, applyEntry, type Fate, type FileEntry } from './file-entry.ts';

/** The changed and the unchanged definitions of a config file, as JSON pointers. */
export type FileReport = Readonly<Record<Fate, string[]>>;

type ByName<T = unknown> = Record<string, T>;
type ConfigFile = { revision?: number; accounts?: ByName<ByName> } & Partial<Record<DefinitionKind, ByName>>;

/** Where a definition stands in the file. */
interface Place {
  readonly path: readonly string[];
  /** As the file has it. */
  readonly given: unknown;
  /** What log lines say about it. */
  readonly names: object;
}

/** One application of a file. */
interface Application {
  readonly deps: DefinitionDependencies;
  readonly client: TransactionClient;
  readonly file: ConfigFile;
  /** What has happened so far, with the path in the file. */
  readonly applied: Array<AppliedEntry & Place & Pick<FileEntry, 'kind'> & { readonly overridden: string | undefined }>;
  /** The new values that are refused so far. */
  readonly refused: Issue[];
}

const actor: Actor = { by: 'config file', reason: null };

interface LeftDefinition {
  /** Where the file had it, as a JSON pointer. */
  readonly definition: string;
  readonly remedy: string;
}

/**
 * Logs a warning for each kept definition that differs from the file, or that the file no longer has. Throws ProblemError
 * `invalid_definition` with every error and its JSON pointer.
 */
export async function applyConfigFile(deps: DefinitionDependencies, json: unknown): Promise<FileReport> {
  const { applied, accounts, left, missingPaces } = await change(deps, async (client, reach) => {
    refuseFile(checkDefinitions(json, await readKnown(client, json), { secrets: deps.secrets }));
    const application: Application = { deps, client, file: json as ConfigFile, applied: [], refused: [] };
    const before = await readDefinitions(client, 'upstreams', Object.keys(application.file.upstreams ?? {}));
    const findHazardsOfAccounts = await watchFile({ client, vault: deps.vault }, application.file);
    for (const kind of definitionKinds) await applyKind(application, reach, kind);
    refuseFile(application.refused);
    await guardPlainText(application, before);
    const accounts = await applyAccounts(application);
    refuseFile([...application.refused, ...(await findHazardsOfAccounts())]);
    const limits = await readDefinitions(client, 'rate_limits', Object.keys(application.file.rate_limits ?? {}));
    const missingPaces = await readMissingPaces(client, Object.keys(application.file.upstreams ?? {}), [
      ...limits.values(),
    ]);
    return { applied: application.applied, accounts, left: await readLeftDefinitions(client), missingPaces };
  });
  await publishAccounts(deps, accounts);
  const report: FileReport = { created: [], overwritten: [], kept: [] };
  for (const {
    kind,
    path,
    given,
    names,
    fate,
    changed,
    replaced,
    replacesCredentials,
    overridden,
    difference,
  } of applied) {
    // Also for a definition that is unchanged, because its risks remain.
    warnOfRisks({ ...deps, missingPaces: missingPaces.get(path.join('/')) }, kind, given, names);
    const definition = jsonPointer(path);
    report[fate].push(definition);
    // The new definition may correct the cause of a stop.
    if (fate === 'overwritten' && changed && path[0] === 'upstreams')
      await resumeLanesOfUpstream(deps.database, path[1]!);
    if (replaced.length > 0)
      deps.logger?.warn({ definition, fields: replaced }, 'the config file has replaced values that it had not set');
    if (replacesCredentials) deps.logger?.info({ definition }, 'the config file has replaced the stored credentials');
    if (overridden !== undefined)
      deps.logger?.warn(
        { definition, header: overridden },
        'stored credentials override a header of the config file; to remove them, write "credentials": null',
      );
    if (difference === null) continue;
    deps.logger?.warn(
      {
        definition,
        difference: describeDifference(difference),
        fields: difference.fields,
        remedy: remedyOf(difference),
      },
      'the config file differs from a definition that is kept',
    );
  }
  for (const each of left) deps.logger?.warn(each, 'a definition that the config file no longer has is still in force');
  return report;
}

function refuseFile(issues: Issue[]): void {
  if (issues.length > 0) throw new ProblemError('invalid_definition', 'the config file has faults', { errors: issues });
}

/** If the file allows accounts every secret, a text that a customer has typed must not become the secret of another upstream. */
async function guardPlainText({ deps, client, file }: Application, before: Map<string, Upstream>): Promise<void> {
  for (const [name, earlier] of before) {
    if (earlier.account_secrets.includes(everyName)) continue;
    const upstream = (await readStored(client, 'upstreams', name))!.definition;
    const scope = { database: client, vault: deps.vault, name, upstream };
    const isFiled = (partitionKey: string) => Object.hasOwn(file.accounts?.[name] ?? {}, partitionKey);
    const issues = await foreignSecretsOfUpstream(scope, earlier, isFiled);
    refuseFile(below(['upstreams', name], issues));
  }
}

/** The stored definitions that an unchecked file refers to. */
async function readKnown(client: TransactionClient, json: unknown): Promise<KnownNames> {
  const file = membersOf(json);
  const byUpstream = membersOf(file.accounts);
  const accounts = Object.values(byUpstream).flatMap((each) => Object.values(membersOf(each)));
  const definitions = [file.rate_limits, file.upstreams].flatMap((byName) => Object.values(membersOf(byName)));
  return {
    ...(await readCoveredNames(client, definitions)),
    ofAccounts: {
      upstreams: await readDefinitions(client, 'upstreams', Object.keys(byUpstream)),
      rateLimits: await readDefinitions(client, 'rate_limits', [...new Set(accounts.flatMap(limitsNamedBy))]),
    },
  };
}

async function applyKind(application: Application, reach: GrowingReach, kind: DefinitionKind): Promise<void> {
  const { deps, client, file } = application;
  const names = Object.keys(file[kind] ?? {});
  const allStored = new Map((await readAllStored(client, kind, names)).map((each) => [each.name, each]));
  const allFiled = await readFiled(client, kind, names);
  const options = { secrets: deps.secrets };
  const states = kind === 'upstreams' ? await readCredentialStates(client, names.map(accountRefOfUpstream)) : [];
  for (const [at, name] of names.entries()) {
    const [definition, stored, accountRef] = [file[kind]![name], allStored.get(name), accountRefOfUpstream(name)];
    if (stored?.unreadable) {
      deps.logger?.warn({ remedy: unreadableRemedy }, stored.unreadable);
      continue;
    }
    const filed = allFiled.get(name);
    const shown = { ...stored?.definition, ...membersOf(definition) };
    const place = { path: [kind, name], given: definition, names: namesInLog(kind, name, shown) };
    await apply(application, place, {
      kind,
      name,
      stored,
      filed,
      credentials:
        kind === 'upstreams' ? { accountRef, given: credentialsIn(definition), stored: states[at]! } : undefined,
      check: (next, before) => [
        ...addedIssues((each) => checkDefinition(kind, name, each, namesOfEmptyDatabase, options), next, before),
        ...introducedIssues(kind, { stated: definition, next, stored: before }, deps),
      ],
      async write(next, credentials, revision) {
        const parsed = next as DefinitionOf[DefinitionKind];
        const written = await write(client, reach, kind, name, parsed, stored, revision, actor);
        await writeCredentials(deps, client, accountRef, credentials);
        warnOfEndedPause(deps, kind, stored, written, actor);
        logTenants(deps, stored, written, actor);
        return kind === 'upstreams' ? readVersion(client, accountRef) : null;
      },
    });
  }
  await releaseOthers(client, kind, names);
}

/** Returns the accounts that have changed. */
async function applyAccounts(application: Application): Promise<AccountChange[]> {
  const { deps, client, file } = application;
  const changes: AccountChange[] = [];
  const allNames: string[][] = [];
  const options = { secrets: deps.secrets };
  for (const [upstream, accounts] of Object.entries(file.accounts ?? {})) {
    const accountRefs = Object.keys(accounts).map((partitionKey) => ({ upstream, partitionKey }));
    const names = accountRefs.map(filedNameOf);
    allNames.push(names);
    // The warning about an upstream that stays deleted covers its accounts.
    const owner = await readStored(client, 'upstreams', upstream);
    if (owner === undefined) continue;
    const context = { upstreamName: upstream, upstream: owner.definition, rateLimits: new Map() };
    const found = await readAccounts(client, upstream, Object.keys(accounts));
    const allStored = new Map(found.map((each) => [each.partitionKey, each]));
    const allFiled = await readFiled(client, 'accounts', names);
    const states = await readCredentialStates(client, accountRefs);
    for (const [at, accountRef] of accountRefs.entries()) {
      const definition = accounts[accountRef.partitionKey];
      let written: AccountChange | undefined;
      const place = { path: ['accounts', upstream, accountRef.partitionKey], given: definition, names: { upstream } };
      const result = await apply(application, place, {
        kind: 'accounts',
        name: names[at]!,
        stored: allStored.get(accountRef.partitionKey),
        filed: allFiled.get(names[at]!),
        inherited: owner.definition.base_url,
        credentials: { accountRef, given: credentialsIn(definition), stored: states[at]! },
        check: (next, before) =>
          addedIssues((each) => checkAccount(accountRef.partitionKey, each, context, options), next, before),
        async write(next, credentials, revision) {
          const account = { ...next, credentials };
          written = await writeAccount(deps, client, accountRef, { definition: account, revision, author: 'file' });
          return readVersion(client, accountRef);
        },
      });
      if (result?.changed) changes.push(written!);
    }
  }
  await releaseOthers(client, 'accounts', allNames.flat());
  return changes;
}

/** Finds the definitions that the config file no longer has, and that are still in force. A renamed limit leaves one behind. */
async function readLeftDefinitions(client: TransactionClient): Promise<LeftDefinition[]> {
  const left: LeftDefinition[] = [];
  for (const kind of definitionKinds) {
    for (const { name } of await readAllStored(client, kind, await readReleased(client, kind))) {
      left.push({ definition: jsonPointer([kind, name]), remedy: describeRemedy(kind, name) });
    }
  }
  const accountRefs = (await readReleased(client, 'accounts')).map(accountRefOfFiled);
  for (const upstream of new Set(accountRefs.map((each) => each.upstream))) {
    const keys = accountRefs.filter((each) => each.upstream === upstream).map((each) => each.partitionKey);
    for (const { partitionKey } of await readAccounts(client, upstream, keys)) {
      const remedy = describeRemedy('accounts', filedNameOf({ upstream, partitionKey }));
      left.push({ definition: jsonPointer(['accounts', upstream, partitionKey]), remedy });
    }
  }
  return left;
}

function describeRemedy(kind: FiledKind, name: string): string {
  const path = adminPathOf(kind, name);
  if (kind === 'queues' && name === defaultQueue) return `Write it into the file again, or PUT it to ${path}.`;
  return `To remove it, send DELETE ${path}. To keep it, write it into the file again, or PUT it to that path.`;
}

async function readVersion(client: TransactionClient, accountRef: AccountRef): Promise<number | null> {
  const [state] = await readCredentialStates(client, [accountRef]);
  return state?.version ?? null;
}

/** The errors that only the merge has. Each name in it stands in the file, which is checked, or is stored already. */
function addedIssues(check: (definition: object) => Issue[], next: object, before: object | undefined): Issue[] {
  const earlier = before === undefined ? [] : check(before);
  return check(next).filter((issue) => !isAboutName(issue) && !earlier.some((each) => isDeepStrictEqual(each, issue)));
}

/** undefined: the entry is refused. */
async function apply(
  { deps, client, file, applied, refused }: Application,
  place: Place,
  entry: Omit<FileEntry, 'given' | 'record'>,
): Promise<AppliedEntry | undefined> {
  try {
    const result = await applyEntry(deps.vault, file.revision, {
      ...entry,
      given: place.given,
      record: (filed) => writeFiled(client, filed),
    });
    const overridden = findOverriddenHeader(entry.credentials, place.given, deps.vault);
    applied.push({ overridden, ...result, ...place, kind: entry.kind });
    return result;
  } catch (error) {
    if (!(error instanceof ProblemError) || error.errors.length === 0) throw error;
    refused.push(...below(place.path, error.errors));
    return undefined;
  }
}

/** Whether the issue concerns another definition that is named. Its pointer counts from the file, or from an account. */
function isAboutName({ code, pointer = '' }: Issue): boolean {
  const isSize = /^(?:\/accounts\/[^/]+\/[^/]+)?\/limits\/[^/]+$/.test(pointer);
  return isSize || code === 'unknown_upstream' || code === 'unknown_queue';
}

/**
 * The name of the entry's header that stored credentials override. Suppose that a file has replaced `credentials` by a header.
 * Omitted credentials stay, and win over that header, so the old token stays in use.
 */
function findOverriddenHeader(
  credentials: FileEntry['credentials'],
  entry: unknown,
  vault: Vault | undefined,
): string | undefined {
  if (credentials?.stored == null || credentials.given !== undefined || vault === undefined) return undefined;
  const stored = openCredentials(vault, credentials.stored.sealed, credentials.accountRef);
  const taken = stored && headerNamesOf(stored);
  return Object.keys(membersOf(membersOf(entry).headers)).find((name) => taken?.includes(name.toLowerCase()));
}

/**
 * The rule for a feature that an earlier release could not read. Its use is refused while a worker of such a release is alive.
 * Its first use takes the database over, so that no such process starts again. Until then, both releases can share the database.
 */
import { codeOf } from '../system/error-code.ts';
import { ProblemError } from '../system/errors.ts';
import type { Queryable } from './database.ts';
import { fn } from './functions.ts';
import { type OldestVersion, selectOldestVersion } from './program-version.ts';
import type { TransactionClient } from './transaction.ts';

/** The first program that can read a feature. */
export interface Release {
  readonly name: string;
  /** The lowest `programVersion` that counts as this release. It must exceed that of the release before. */
  readonly programVersion: number;
}

export const release1_1: Release = { name: '1.1.0', programVersion: 62 };
export const release1_2: Release = { name: '1.2.0', programVersion: 72 };
export const release1_3: Release = { name: '1.3.0', programVersion: 74 };
export const release1_4: Release = { name: '1.4.0', programVersion: 80 };
export const release1_12: Release = { name: '1.12.0', programVersion: 90 };

/** A new database admits this release and later ones, so only newer features need a takeover there. */
export const oldestAdmittedRelease = release1_3;

interface OlderWorker {
  readonly id: string;
  readonly host: string;
  readonly release: string;
}

const lockNotAvailable = '55P03';
const retryAfterSeconds = 5;

/**
 * Call it in the transaction that stores the feature. Throws ProblemError `conflict` while an older worker is alive, and
 * `database_unavailable` while a long transaction keeps it from taking over.
 * @param feature its name in messages
 */
export async function takeOverFor(client: TransactionClient, feature: string, since: Release): Promise<void> {
  const [allowed] = await client.query<OldestVersion>(selectOldestVersion);
  if (allowed !== undefined && allowed.oldest >= since.programVersion) return;
  const older = await client
    .query<OlderWorker>(`select * from ${fn}.take_over($1, $2)`, [since.programVersion, since.name])
    .catch((error: unknown) => {
      if (codeOf(error) !== lockNotAvailable) throw error;
      throw new ProblemError(
        'database_unavailable',
        `the first use of ${feature} must lock a table that another session holds, such as a backup or a slow worker. Try again later`,
        { retryAfterSeconds },
      );
    });
  if (older.length > 0) throw new ProblemError('conflict', describeOlder(feature, since, older));
}

/** Why `takeOverFor` would refuse the feature; null: it would not. */
export async function whyNotYet(client: Queryable, feature: string, since: Release): Promise<string | null> {
  const older = await client.query<OlderWorker>(`select * from ${fn}.older_workers($1)`, [since.programVersion]);
  return older.length === 0 ? null : describeOlder(feature, since, older);
}

function describeOlder(feature: string, since: Release, older: readonly OlderWorker[]): string {
  const workers = older.map(({ id, host, release }) => `${id} on ${host} (version ${release})`).join(', ');
  return (
    `${feature} needs version ${since.name} in every replica, but older workers are alive: ${workers}. ` +
    'Stop or upgrade them first. A worker that was killed counts until its lease ends'
  );
}

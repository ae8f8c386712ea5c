/** Accounts and jobs of the upstream `api`, for the API of an `OAuthServer`. */
import { randomBytes } from 'node:crypto';
import { type BatchStatus, numberedItems, type TestClient, waitFor } from './client.ts';
import { hangMs } from './eventually.ts';
import type { OAuthServer } from './oauth-server.ts';

export const encryptionEnv = { SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') };

export interface StoppedProblem {
  readonly kind: string;
  readonly title: string;
  readonly advice: string;
  readonly partition_key: string | null;
}

/** Gets new consent for the account, and gives Sluice the credentials. */
export async function connectAccount(client: TestClient, server: OAuthServer, account: string): Promise<void> {
  const body = { credentials: await server.consent(account) };
  await client.call('PUT', `/admin/upstreams/api/accounts/${account}`, { body });
}

/** Returns the id of a batch with `each` jobs for each account. */
export async function submitFor(
  client: TestClient,
  prefix: string,
  accounts: readonly string[],
  each: number,
): Promise<string> {
  const items = accounts.flatMap((account) =>
    numberedItems(`${prefix}-${account}`, each).map((item) => ({
      ...item,
      partition_key: account,
      path: `/${account}`,
    })),
  );
  return (await client.submit('api', items)).batch_id;
}

/** Resolves with the batch once so many of its jobs have succeeded and a lane of it is stopped. */
export function waitForStop(client: TestClient, batchId: string, succeeded: number): Promise<BatchStatus> {
  return client.waitForBatch(batchId, hangMs, ({ jobs, held_by }) => jobs.succeeded! >= succeeded && held_by != null);
}

/** The problems of the overview, once it reports a stop. */
export async function problemsWithStop(client: TestClient): Promise<StoppedProblem[]> {
  const read = () => client.call<{ problems: StoppedProblem[] }>('GET', '/admin/overview');
  const { problems } = await waitFor(
    read,
    (overview) => overview.problems.some(({ kind }) => kind === 'stopped'),
    30_000,
  );
  return problems;
}

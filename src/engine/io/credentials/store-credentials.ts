/** Writes the credentials of an upstream or an account. They reach the database only sealed. */

import { isDeepStrictEqual } from 'node:util';
import { and, eq, sql } from 'drizzle-orm';
import { fn } from '../../../db/functions.ts';
import { clockTime, orm } from '../../../db/orm.ts';
import { accounts, tokens } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { ProblemError } from '../../../system/errors.ts';
import type { Credentials } from '../../decisions/credentials/schema.ts';
import { type AccountRef, keysVariable, type Vault } from '../../decisions/credentials/vault.ts';

/**
 * Returns whether the credentials differ from the stored ones. Only then does their version grow. Throws ProblemError
 * `invalid_definition` if there is no key.
 * @param accountRef the row of an account must exist. That of the upstream itself is created
 * @param credentials null: removes them
 */
export async function storeCredentials(
  client: TransactionClient,
  vault: Vault,
  accountRef: AccountRef,
  credentials: Credentials | null,
): Promise<boolean> {
  if (credentials !== null && !vault.hasKey) throw noKeyProblem();
  const { upstream, partitionKey } = accountRef;
  if (credentials !== null && partitionKey === '') {
    await orm(client).insert(accounts).values({ upstream, partitionKey }).onConflictDoNothing();
  }
  const isItsRow = and(eq(accounts.upstream, upstream), eq(accounts.partitionKey, partitionKey));
  const [row] = await orm(client)
    .select({ sealed: accounts.credentials })
    .from(accounts)
    .where(isItsRow)
    .for('no key update');
  const text = credentials === null ? null : JSON.stringify(credentials);
  // Credentials that no key opens count as different, so that a PUT can repair them.
  const earlier = row?.sealed == null ? null : openCredentials(vault, row.sealed, accountRef);
  const [token] = await orm(client)
    .select({ access: tokens.accessToken, grants: tokens.refreshToken, refusedAt: tokens.refusedAt })
    .from(tokens)
    .where(and(eq(tokens.upstream, upstream), eq(tokens.partitionKey, partitionKey)));
  const isLost = (sealed: Buffer | null | undefined) => sealed != null && vault.open(sealed, accountRef) === undefined;
  const resetToken = (dropsGrants: boolean) =>
    client.query(`select ${fn}.credentials_changed($1, $2, $3)`, [upstream, partitionKey, dropsGrants]);
  if (isDeepStrictEqual(earlier, text === null ? null : JSON.parse(text))) {
    // A refusal may have stopped no lane yet, so resuming the lanes would not end it.
    if (token?.refusedAt != null || isLost(token?.access)) await resetToken(false);
    return false;
  }
  await orm(client)
    .update(accounts)
    .set({
      credentialsType: credentials?.type ?? null,
      credentials: text === null ? null : vault.seal(text, accountRef),
      credentialsVersion: sql`${accounts.credentialsVersion} + 1`,
      updatedAt: clockTime,
    })
    .where(isItsRow);
  // Without the rotated tokens, the same refresh token would be sent again, although the provider may have replaced it.
  const given = refreshTokenOf(credentials);
  await resetToken(isLost(token?.grants) && (given === undefined || given !== refreshTokenOf(earlier)));
  return true;
}

export function refreshTokenOf(credentials: Credentials | null | undefined): string | undefined {
  return credentials?.type === 'oauth2_refresh_token' ? credentials.refresh_token : undefined;
}

/** As the PUT gave them, with each `${NAME}` still in them; undefined: no key opens them. */
export function openCredentials(vault: Vault, sealed: Buffer, accountRef: AccountRef): Credentials | undefined {
  const text = vault.open(sealed, accountRef);
  return text === undefined ? undefined : (JSON.parse(text) as Credentials);
}

function noKeyProblem(): ProblemError {
  const message = `cannot be stored, because ${keysVariable} is not set: set it in every process to what \`openssl rand -base64 32\` prints`;
  return new ProblemError('invalid_definition', `credentials ${message}`, {
    errors: [{ pointer: '/credentials', code: 'missing_environment_variable', message }],
  });
}

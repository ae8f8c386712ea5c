/** Checks that the service can sign the callback of a batch, and can call its upstream. */
import type { Queryable } from '../../db/database.ts';
import { readStored } from '../../engine/io/definitions/stored-definitions.ts';
import type { Upstream } from '../../engine/model/definitions/definitions.ts';
import { tenantNotAllowed, whyExcluded } from '../../engine/model/definitions/tenants.ts';
import { type Callback, callbackSecretName } from '../../engine/model/jobs/callback.ts';
import { type Issue, ProblemError } from '../../system/errors.ts';

/**
 * Throws a ProblemError if the callback of the batch would be impossible.
 * @param pointer to the upstream of the callback in the request
 */
export async function checkCallback(
  { database, signsCallbacks = false }: { readonly database: Queryable; readonly signsCallbacks?: boolean },
  { tenant, callback }: { readonly tenant: string; readonly callback: Callback | null },
  pointer = '/callback/upstream',
): Promise<void> {
  if (callback === null) return;
  if (!signsCallbacks) {
    const cause = `callbacks are signed with ${callbackSecretName}, which is not set`;
    throw new ProblemError('callback_secret_missing', `${cause}; set it in every process of the service`);
  }
  const stored = await readStored(database, 'upstreams', callback.upstream);
  const issue = findIssue(tenant, callback.upstream, stored?.definition);
  if (issue === null) return;
  throw new ProblemError('invalid_request', `the callback: ${issue.message}`, { errors: [{ pointer, ...issue }] });
}

/** @param upstream undefined: none has this name */
function findIssue(tenant: string, name: string, upstream: Upstream | undefined): Issue | null {
  if (upstream === undefined) return { code: 'unknown_upstream', message: `there is no upstream ${name}` };
  const exclusion = whyExcluded(tenant, { name, tenants: upstream.tenants });
  if (exclusion !== null) return { code: tenantNotAllowed, message: exclusion };
  if (upstream.accounts !== 'required') return null;
  return { code: 'unknown_account', message: `the upstream ${name} requires an account, and a callback has none` };
}

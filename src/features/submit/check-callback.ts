/** Checks that the service can sign the callback of a batch, and can call its upstream. */
import type { Queryable } from '../../db/database.ts';
import { readStored } from '../../engine/io/definitions/stored-definitions.ts';
import { type Callback, callbackSecretName } from '../../engine/model/jobs/callback.ts';
import { ProblemError } from '../../system/errors.ts';

/**
 * Throws a ProblemError if the callback of the batch would be impossible.
 * @param pointer to the upstream of the callback in the request
 */
export async function checkCallback(
  { database, signsCallbacks = false }: { readonly database: Queryable; readonly signsCallbacks?: boolean },
  callback: Callback | null,
  pointer = '/callback/upstream',
): Promise<void> {
  if (callback === null) return;
  if (!signsCallbacks) {
    const cause = `callbacks are signed with ${callbackSecretName}, which is not set`;
    throw new ProblemError('callback_secret_missing', `${cause}; set it in every process of the service`);
  }
  const stored = await readStored(database, 'upstreams', callback.upstream);
  if (stored !== undefined && stored.definition.accounts !== 'required') return;
  const [code, message] =
    stored === undefined
      ? ['unknown_upstream', `there is no upstream ${callback.upstream}`]
      : ['unknown_account', `the upstream ${callback.upstream} requires an account, and a callback has none`];
  const errors = [{ pointer, code, message }];
  throw new ProblemError('invalid_request', `the callback: ${message}`, { errors });
}

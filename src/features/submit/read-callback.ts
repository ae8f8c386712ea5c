/** Reads the callback of a JSON batch or a stream. It needs no database; `checkCallback` checks the upstream. */
import type { z } from 'zod';
import { checkPath } from '../../engine/decisions/requests/check-item.ts';
import type { Callback } from '../../engine/model/jobs/callback.ts';
import { ProblemError } from '../../system/errors.ts';
import type { callbackSchema } from './callback-schemas.ts';

/**
 * Throws a ProblemError `invalid_request`.
 * @param pointerPrefix precedes the name of a field in the pointer of an error
 */
export function readCallback(given: z.output<typeof callbackSchema>, pointerPrefix: string): Callback {
  const { upstream, path, events = ['ended'] } = given;
  const issue = checkPath(path);
  if (issue === null) return { upstream, path, events };
  const errors = [{ ...issue, pointer: `${pointerPrefix}path` }];
  throw new ProblemError('invalid_request', `the callback: ${issue.message}`, { errors });
}

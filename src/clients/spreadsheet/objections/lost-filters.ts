/**
 * Keeps back a DELETE that has lost its filter. With `DELETE /members?email={email}`, a row with an empty cell would
 * call `/members?email=`, which many APIs read as "all members". Such a row is not sent. The user gets a warning (an
 * objection) that names it, and the other rows go on.
 */

import { notSentWords } from '../../../system/text-file/not-sent.ts';
import { sentence } from '../../../system/text-file/sentence.ts';
import type { Objection } from './objection.ts';

const { cause, remedy } = notSentWords.unfiltered;
export const emptyFilter = { remedy, option: { name: 'emptyQuery', values: ['send'] } };

export function lostFilterObjections(rows: Pick<Objection, 'rows' | 'count'> | undefined): Objection[] {
  return rows ? [{ ...rows, ...emptyFilter, cause: sentence`not sent, because ${cause}`, isWithheld: true }] : [];
}

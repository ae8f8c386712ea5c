/** The answers of a batch: all at once, or one by one as jobs end. */

import { validate as isUuid } from 'uuid';
import type { Database } from '../../db/database.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import type { Clock } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import type { StoredAnswer } from '../answer-text/stored-answer.ts';
import { followBatch } from '../batches/events/batch-events.ts';
import type { Following } from '../batches/events/batch-watches.ts';
import type { EventPosition } from '../batches/events/event-position.ts';
import { requireBatch } from '../batches/get-batch.ts';
import { type AnswerFilter, readAnswer, readAnswers } from './queries.ts';

export { type ResultAnswer, readResultAnswers } from './queries.ts';

/** The number of items that one statement reads. */
const pageItems = 500;

/** Throws a ProblemError `not_found` if the job is unknown, belongs to another tenant or has no answer. */
export async function getAnswer(
  { database }: { readonly database: Database },
  tenant: string,
  jobId: string,
): Promise<StoredAnswer & { readonly body: Buffer }> {
  const answer = isUuid(jobId) ? await readAnswer(database, tenant, jobId) : null;
  if (answer === null) throw new ProblemError('not_found', `there is no answer to a job ${jobId}`);
  if (answer.lacksElement) return { ...answer, contentType: 'application/json', body: Buffer.from('null') };
  const { body } = answer;
  if (body === null) throw new ProblemError('not_found', `the answer to job ${jobId} was not stored`);
  return { ...answer, body };
}

export interface AnswersOf extends AnswerFilter {
  /** Returns items after this index. -1: from the start. */
  readonly after: number;
}

/** All answers in the order of the items, in groups. Throws a ProblemError `not_found`, also for a batch of another tenant. */
export async function exportAnswers(
  { database }: { readonly database: Database },
  tenant: string,
  batchId: string,
  { after: start, ...filter }: AnswersOf,
): Promise<AsyncIterable<readonly StoredAnswer[]>> {
  const { counts } = await requireBatch(database, tenant, batchId);
  const groups = async function* () {
    for (let after = start; after < counts.total - 1; after += pageItems) {
      yield* readAnswers(database, batchId, { ...filter, after, until: after + pageItems, indexes: null });
    }
  };
  return groups();
}

/** An answer, and the position after it. */
export interface FollowedAnswer {
  readonly answer: StoredAnswer;
  readonly position: string;
}

/**
 * Returns answers as jobs end, from a position on, until the batch has ended or `signal` aborts. The caller ends
 * `following`.
 */
export async function* followAnswers(
  deps: { readonly database: Database; readonly clock: Clock; readonly following: Following },
  batchId: string,
  { after, position, ...filter }: AnswersOf & { position: EventPosition },
  signal: AbortSignal,
): AsyncGenerator<readonly FollowedAnswer[], void> {
  for await (const events of followBatch(deps, { position, everyItem: true }, signal)) {
    const ended = events.flatMap((event) => (event.kind === 'job' && isEnded(event.job.state) ? [event] : []));
    if (ended.length === 0) continue;
    const positions = new Map(ended.map(({ id, job }) => [job.index, id]));
    const indexes = [...positions.keys()];
    const range = { after: Math.max(after, indexes[0]! - 1), until: indexes.at(-1)!, indexes };
    for await (const answers of readAnswers(deps.database, batchId, { ...filter, ...range })) {
      // If a person has retried a job in the meantime, its answer follows when it ends. The end of a row's
      // replacement is no event of this batch, so that row comes now.
      const stillEnded = answers.filter(({ state: now, lastReplacement }) => lastReplacement || (now && isEnded(now)));
      yield stillEnded.map((answer) => ({ answer, position: positions.get(answer.index)! }));
    }
  }
}

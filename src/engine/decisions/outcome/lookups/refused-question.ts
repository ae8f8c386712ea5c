/**
 * Sluice sends lookups and polls about a job. The API may refuse such a GET with a 401, or with a response that a rule
 * reads as `stop`. This file writes the job's error for that case, such as "the poll was answered 401: Invalid API
 * key". Nothing else of that response is stored.
 */

import { storedPhrases } from '../../../../system/stored-phrases.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { firstCharacters, messageOfAnswer } from '../errors/upstream-message.ts';
import type { Reading } from '../meaning.ts';

const maxCharacters = 200;

/** @param seen such as "the poll was answered 403" */
export function describeStop(seen: string, answer: UpstreamAnswer, { rule }: Reading, { answers }: Upstream): string {
  const message = answers.keep === 'none' ? null : messageOfAnswer(answer, rule);
  const ofRule = rule === null ? '' : storedPhrases.stopRule(rule);
  return `${seen}${ofRule}${message === null ? '' : `: ${firstCharacters(message, maxCharacters)}`}`;
}

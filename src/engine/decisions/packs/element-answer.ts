/**
 * The response to a pack has an element for each job, such as `{"id": "b", "message": "no value"}`. This file wraps one
 * element as a response of its own, so that the code for ordinary calls can judge and store it.
 *
 * A job without an element stores the start of the whole response instead. In a pack of 100, that is about 10 kB for
 * each job. Pure.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ResultList } from '../../model/definitions/pack-entry.ts';
import type { RunSettings } from '../../model/definitions/run-settings.ts';
import type { ResponseHead, UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { AnswerBody, keptBytesOf } from '../outcome/answers/answer-body.ts';
import { contentTypeOf } from '../outcome/answers/answer-text.ts';
import { withRules } from '../outcome/rules.ts';

/** The jobs of a pack that have no element store the response itself. Together they store about this much … */
const sharedBytes = 1_048_576;
/** … but each has enough for the message of an error. */
const minShareBytes = 2_000;

/** The element as a response of its own, with the status and the headers of the whole one. */
export function elementAnswer({ status, headers }: ResponseHead, element: Buffer, keptBytes: number): UpstreamAnswer {
  const type = 'application/json';
  return { status, headers: { ...headers, 'content-type': type }, ...cut(element, keptBytes, type) };
}

/**
 * The upstream with rules that judge one element in place of a whole response. The upstream's definition describes each
 * list in the bulk response. For example, `{"list": "/errors", "then": "fail"}` says that an element of `/errors` fails
 * its job. The list's own `rules` come first, and its `then` is the default.
 */
export function withListRules<U extends Upstream & RunSettings>(upstream: U, { rules = [], then }: ResultList): U {
  // `split` means "send it again in a smaller pack". The rules for ordinary calls lack it, so here it means `fail`.
  const ofElement = [...rules, { then }].map((rule) => ({ ...rule, then: rule.then === 'split' ? 'fail' : rule.then }));
  return withRules(upstream, ofElement);
}

/** The start of the whole response, for a job without an element. So many `jobs` share `sharedBytes`. */
export function sharedAnswer(answer: UpstreamAnswer, jobs: number, upstream: Upstream): UpstreamAnswer {
  const share = jobs === 1 ? Infinity : Math.max(minShareBytes, Math.floor(sharedBytes / jobs));
  const limit = Math.min(share, keptBytesOf(upstream));
  if (answer.body.length <= limit) return answer;
  const { body, excerpt } = cut(answer.body, limit, contentTypeOf(answer));
  return { ...answer, body, excerpt, complete: false, truncated: true };
}

function cut(bytes: Buffer, limit: number, contentType: string): Omit<UpstreamAnswer, keyof ResponseHead> {
  const body = new AnswerBody([], limit, bytes.length, contentType);
  return body.finish(body.add(bytes));
}

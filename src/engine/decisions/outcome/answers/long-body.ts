/** Conditions on a body that may be too long to parse. The state of an operation often comes with its whole input or result. */
import { namesOf, parseJson } from '../../../../system/json/json-pointer.ts';
import { jsonAt } from '../../../../system/json/json-spans.ts';
import type { BodyConditions } from '../../../model/definitions/conditions.ts';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { matchesBody } from '../conditions.ts';
import { answerJson, maxParsedBytes } from './answer-json.ts';
import { answerUtf8, contentTypeOf } from './answer-text.ts';

/** null: unknown, because a long body is cut, or a pointer into it has a `*`. */
export function matchesLongBody(
  conditions: BodyConditions,
  answer: Pick<UpstreamAnswer, 'headers' | 'body' | 'uncut'>,
): boolean | null {
  const bytes = answer.uncut ?? answer.body;
  if (bytes.length <= maxParsedBytes) return matchesBody(conditions, answerJson(answer));
  const json = answerUtf8(bytes, contentTypeOf(answer)) ?? bytes;
  if (!/^\s*[[{]/.test(json.toString('utf8', 0, 100))) return false;
  const pointers = Object.keys(conditions);
  const values = pointers.some((pointer) => namesOf(pointer).includes('*')) ? null : jsonAt(json, pointers);
  if (values === null) return null;
  return Object.values(conditions).every((wanted, at) => matchesBody({ '/0': wanted }, [readValue(values[at])]));
}

/** A condition can only ask whether a list or an object is empty, so it is not parsed. */
function readValue(json: Buffer | undefined): unknown {
  if (json === undefined) return undefined;
  const text = json.toString();
  return /^[[{]\s*[^\s\]}]/.test(text) ? ['not empty'] : parseJson(text);
}

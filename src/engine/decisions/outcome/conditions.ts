/**
 * Tests a response against the conditions that a user has written, such as
 * `{"status": "4xx", "body": {"/error/code": "rate_*"}}`. That one matches any 4xx whose JSON has a code that begins
 * with `rate_`. A condition can also name a header, or a text that the body `contains`.
 */
import { valuesAt } from '../../../system/json/json-pointer.ts';
import type { BodyConditions, Conditions } from '../../model/definitions/conditions.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { hasText } from './answers/answer-json.ts';

export function matchesStatus(wantedStatus: Conditions['status'], actual: number): boolean {
  if (wantedStatus === undefined) return true;
  const any = Array.isArray(wantedStatus) ? wantedStatus : [wantedStatus];
  return any.some((one) => one === actual || one === `${Math.floor(actual / 100)}xx`);
}

export function matchesHeaders(conditions: Conditions['header'], headers: UpstreamAnswer['headers']): boolean {
  for (const name in conditions) {
    const given = headers[name.toLowerCase()];
    const matches = (one: unknown) => typeof one === 'string' && matchesText(conditions[name]!, one);
    if (!(Array.isArray(given) ? given.some(matches) : matches(given))) return false;
  }
  return true;
}

/** @param json undefined: the body is not complete JSON, so no value in it is known to be missing */
export function matchesBody(conditions: BodyConditions, json: unknown): boolean {
  return matchesValues(conditions, (pointer) => (json === undefined ? [] : valuesAt(json, pointer)));
}

export function matchesValues(conditions: BodyConditions, at: (pointer: string) => readonly unknown[]): boolean {
  return Object.entries(conditions).every(([pointer, value]) =>
    at(pointer).some((actual) => matchesValue(value, actual)),
  );
}

/** Also matches a body that is cut, because the rest cannot take the text away. */
export function matchesContains(
  text: Conditions['contains'],
  answer: Pick<UpstreamAnswer, 'headers' | 'body' | 'uncut'>,
): boolean {
  return text === undefined || hasText(answer, text);
}

export function isEmpty(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return value === undefined || value === null || value === '';
  return (Array.isArray(value) ? value : Object.keys(value)).length === 0;
}

/** Numbers and texts are compared as texts, because APIs are not consistent about which one a code is. */
export function matchesValue(value: BodyConditions[string], actual: unknown): boolean {
  if (typeof value === 'object' && value !== null) return value.empty === isEmpty(actual);
  if (actual === undefined || (typeof actual === 'object' && actual !== null)) return false;
  return typeof value === 'string' ? matchesText(value, String(actual)) : String(value) === String(actual);
}

function matchesText(value: string, actual: string): boolean {
  return value.endsWith('*') ? actual.startsWith(value.slice(0, -1)) : actual === value;
}

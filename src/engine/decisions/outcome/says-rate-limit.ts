/**
 * Some APIs refuse a call above their rate with a 403, and say so only in the body. Only error codes and messages are read,
 * because the other members may repeat what the job has sent.
 */
import { parseJson } from '../../../system/json/json-pointer.ts';
import { upstreamMessage } from './upstream-message.ts';

const errorMember = /^(?:errors?|(?:error_?)?(?:code|message|msg|description|type)|reason|status|details?|title)$/i;
const exceeded =
  /\brate ?limit(?:ed|s?(?: \w+){0,4} (?:exceeded|reached))\b|\b(?:exceeded|reached|hit)(?: \w+){0,4} rate ?limit|\btoo many requests\b/i;
/** Enough for a list of errors within an error. */
const maxDepth = 5;

export function saysRateLimit(excerpt: string): boolean {
  const texts = errorTexts(parseJson(excerpt) ?? upstreamMessage(excerpt), maxDepth);
  return texts.some((text) => exceeded.test(text.replace(/(?<=[a-z])(?=[A-Z])|[_-]/g, ' ')));
}

function errorTexts(value: unknown, depth: number): string[] {
  if (typeof value === 'string') return [value];
  if (typeof value !== 'object' || value === null || depth === 0) return [];
  return Object.entries(value).flatMap(([name, member]) =>
    Array.isArray(value) || errorMember.test(name) ? errorTexts(member, depth - 1) : [],
  );
}

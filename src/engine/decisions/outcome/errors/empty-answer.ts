/**
 * Recognises the answer of a language model that has ended at its limit of tokens without any text or tool call, as when reasoning
 * has used them all. A rule cannot say "no part has text", so the proposed one describes each part, and where each list ends.
 */
// cspell:ignore Ollama
import { valueAt } from '../../../../system/json/json-pointer.ts';
import { type BodyConditions, maxConditions } from '../../../model/definitions/conditions.ts';
import type { Rule } from '../../../model/definitions/rule.ts';
import { isEmpty } from '../conditions.ts';
import { textOf } from './suspect-forms.ts';

interface Form {
  /** The list of alternative answers, to whose elements the other pointers refer. Absent: the body is the only answer. */
  readonly list?: string;
  readonly ending: string;
  readonly outputs: readonly string[];
  /** A member that tells the form from other data, and from the last event of a stream that has had text. */
  readonly needs?: string;
  /** Only the content type tells it from such an event. */
  readonly isLikeEvent?: true;
}

type Condition = readonly [pointer: string, value: BodyConditions[string]];

const chatOutputs = ['/message/content', '/message/tool_calls', '/message/function_call', '/message/audio'];

const forms: readonly Form[] = [
  // OpenAI's chat completions, completions and responses, which many other providers copy.
  { list: '/choices', ending: '/finish_reason', outputs: chatOutputs, needs: '/message' },
  { list: '/choices', ending: '/finish_reason', outputs: ['/text', '/message', '/delta'], isLikeEvent: true },
  { ending: '/incomplete_details/reason', outputs: ['/output', '/content'] },
  // Anthropic
  { ending: '/stop_reason', outputs: ['/content', '/completion'], needs: '/type' },
  // Gemini's generateContent and interactions
  { list: '/candidates', ending: '/finishReason', outputs: ['/content/parts'], isLikeEvent: true },
  { ending: '/status', outputs: ['/steps', '/outputs'], needs: '/usage/total_input_tokens' },
  // Ollama
  { ending: '/done_reason', outputs: ['/response', '/message/content', '/message/tool_calls'] },
];

const limits = 'length|max_tokens|MAX_TOKENS|max_output_tokens|model_context_window_exceeded|incomplete';
const limit = new RegExp(`^(?:${limits})$`);
const limitInText = new RegExp(`(?:reason|Reason|"status)"\\s*:\\s*"(?:${limits})"`);
const silentType = /^(?:(?:redacted_)?thinking|reasoning|thought|user_input)$/;
/** A model can fill its whole limit with white space. */
const longestBlank = 200;
/** Bounds the work for one list. */
const maxParts = 128;
const missing = { empty: true };

export const emptyMessage = 'the model has reached its limit of tokens without any text or tool call';

/** The scan that spares most responses the parser. */
export function mayEndAtLimit(text: string): boolean {
  return limitInText.test(text);
}

/** null: the body is no such answer. Of several alternatives, none may have text. */
export function findEmptyAnswer(json: unknown): { pointer: string; rule: Rule } | null {
  for (const { list, ending, outputs, needs, isLikeEvent } of forms) {
    const answers = list === undefined ? [json] : valueAt(json, list);
    if (!Array.isArray(answers) || answers.length > maxParts) continue;
    const places = answers.map((_, at) => (list === undefined ? '' : `${list}/${at}`));
    const cut = places.find((place) => limit.test(textOf(valueAt(json, place + ending))));
    if (cut === undefined || (needs !== undefined && isEmpty(valueAt(json, cut + needs)))) continue;
    const pointer = cut + ending;
    const conditions = allOf([
      [[pointer, textOf(valueAt(json, pointer))]],
      needs === undefined ? [] : [[cut + needs, { empty: false }]],
      list === undefined ? [] : [[`${list}/${answers.length}`, missing]],
      ...places.flatMap((place) => outputs.map((output) => blankAt(place + output, valueAt(json, place + output)))),
    ]);
    if (conditions !== null) return { pointer, rule: ruleOf(conditions, isLikeEvent) };
  }
  return null;
}

/** A rule that lacks a part of the description could match an answer with text, so it leaves the decision to a person. */
function ruleOf(conditions: readonly Condition[], isLikeEvent = false): Rule {
  const isExact = conditions.length <= maxConditions && !conditions.some(([, value]) => textOf(value).endsWith('*'));
  return {
    status: '2xx',
    ...(isLikeEvent && { header: { 'content-type': 'application/json*' } }),
    body: Object.fromEntries(conditions.slice(0, maxConditions)),
    then: isExact ? 'fail' : 'hold',
  };
}

/** The conditions which show that this output has nothing. null: it has text, or a part of another kind, such as a tool call. */
function blankAt(pointer: string, value: unknown, levels = 2): Condition[] | null {
  if (isEmpty(value)) return [[pointer, missing]];
  if (typeof value === 'string') return blankText(pointer, value);
  if (!Array.isArray(value) || value.length > maxParts || levels === 0) return null;
  const parts = value.map((part, at) => blankPart(`${pointer}/${at}`, part, levels));
  return allOf([[[`${pointer}/${value.length}`, missing]], ...parts]);
}

function blankPart(pointer: string, part: unknown, levels: number): Condition[] | null {
  const [type, text] = [textOf(valueAt(part, '/type')), valueAt(part, '/text')];
  if (silentType.test(type)) return [[`${pointer}/type`, type]];
  if (valueAt(part, '/thought') === true) return [[`${pointer}/thought`, true]];
  if (typeof text === 'string') return blankText(`${pointer}/text`, text);
  if (type !== 'message' && type !== 'model_output') return null;
  return allOf([[[`${pointer}/type`, type]], blankAt(`${pointer}/content`, valueAt(part, '/content'), levels - 1)]);
}

function blankText(pointer: string, text: string): Condition[] | null {
  if (/\S/.test(text)) return null;
  return [[pointer, text.length > longestBlank ? `${text.slice(0, longestBlank)}*` : text]];
}

function allOf(lists: ReadonlyArray<Condition[] | null>): Condition[] | null {
  return lists.every((list) => list !== null) ? lists.flat() : null;
}

/** Answers of language models that have ended at their limit of tokens. */
import t from 'tap';
import { searchEvents } from '../../../../../../src/engine/decisions/outcome/answers/event-stream.ts';
import { messageOfAnswer } from '../../../../../../src/engine/decisions/outcome/errors/upstream-message.ts';
import { findRuling } from '../../../../../../src/engine/decisions/outcome/rules.ts';
import { findSuspect } from '../../../../../../src/engine/decisions/outcome/suspects/suspect.ts';
import { type Rule, ruleSchema } from '../../../../../../src/engine/model/definitions/rule.ts';
import { answerOf, type PresetCase, presetCases } from '../../../../../support/preset-cases.ts';

const answer = (body: unknown, headers = {}) => answerOf({ status: 200, headers, body } as PresetCase);
const chat = (...messages: object[]) => ({
  id: 'a',
  created: 1,
  choices: messages.map((message) => ({ message: { role: 'assistant', ...message }, finish_reason: 'length' })),
});
const completion = (text: string) => ({ choices: [{ text, finish_reason: 'length' }] });
const response = (...output: object[]) => ({
  status: 'incomplete',
  incomplete_details: { reason: 'max_output_tokens' },
  output,
  usage: { total_tokens: 9 },
});
const claude = (...content: object[]) => ({ type: 'message', content, stop_reason: 'max_tokens' });
const gemini = (...parts: object[]) => ({ candidates: [{ content: { parts }, finishReason: 'MAX_TOKENS' }] });
const interaction = (...steps: object[]) => ({ usage: { total_input_tokens: 9 }, status: 'incomplete', steps });
const text = (text: string) => ({ type: 'text', text });
const thinking = { type: 'thinking', thinking: 'Hm' };
const thought = { text: 'Hm', thought: true };
const reasoning = { type: 'reasoning', summary: [text('Hm')] };

const empty = [
  chat({ content: '' }),
  chat({ content: null, reasoning_content: 'Hm', tool_calls: [] }),
  chat({ content: '\n\n' }),
  chat({ content: [thinking] }),
  chat({ content: '' }, { content: null }),
  completion(''),
  response(),
  response(reasoning),
  response(reasoning, { type: 'message', content: [text('')] }),
  claude(),
  claude(thinking, { type: 'redacted_thinking' }, text(' ')),
  { ...claude(thinking), stop_reason: 'model_context_window_exceeded' },
  { candidates: [{ finishReason: 'MAX_TOKENS' }] },
  gemini({ text: '' }),
  gemini(thought),
  interaction({ type: 'thought' }),
  { response: '', thinking: 'Hm', done_reason: 'length' },
  { message: { content: '', thinking: 'Hm' }, done_reason: 'length' },
];

const plain = [
  chat({ content: '\n\nHello' }),
  chat({ content: [thinking, text('Hello')] }),
  chat({ content: null, tool_calls: [{ id: 'a' }] }),
  chat({ content: null, function_call: { name: 'f' } }),
  chat({ content: null, audio: { transcript: 'Hello' } }),
  chat({ content: '' }, { content: 'Hello' }),
  chat({ content: '' }, { content: '' }, { content: 'Hello' }),
  { choices: [{ message: { content: '' }, finish_reason: 'stop' }] },
  completion('Hello'),
  response(reasoning, { type: 'message', content: [text('Hello')] }),
  response(reasoning, { type: 'function_call' }),
  claude(thinking, text('Hello')),
  claude({ type: 'tool_use', input: {} }),
  gemini(thought, { text: 'Hello' }),
  gemini({ functionCall: { name: 'f' } }),
  interaction({ type: 'thought' }, { type: 'model_output', content: [text('Hello')] }),
  { response: 'Hello', done_reason: 'length' },
  { message: { content: '', tool_calls: [{}] }, done_reason: 'length' },
  { type: 'completion', completion: 'Hello', stop_reason: 'max_tokens' },
  { object: 'thread.message', incomplete_details: { reason: 'max_tokens' }, content: [text('Hello')] },
  { id: 'sub_1', status: 'incomplete', steps: [] },
  { id: 'car_1', model: 'T', status: 'incomplete' },
];

/** The last event of a stream has the ending, and the earlier ones have had the text. */
function matchesStream(rule: Rule): boolean {
  const events = [{ choices: [{ delta: {}, finish_reason: 'length' }] }, completion(''), gemini({ text: '' })];
  const body = events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join('');
  const stream = answer(body, { 'content-type': 'text/event-stream' });
  const search = searchEvents(stream, { rules: [rule], pointers: [] });
  let step = search.next();
  while (!step.done) step = search.next();
  return findRuling([rule], { ...stream, events: step.value }) !== null;
}

for (const body of empty) {
  t.test(`${JSON.stringify(body)} is suspect, and its rule fails no answer that has text`, async (t) => {
    const suspect = findSuspect(answer(body));
    t.match(suspect?.message, /limit of tokens/);
    const rule = ruleSchema.parse(suspect?.rule);
    t.equal(findRuling([rule], answer(body))?.meaning, 'fail');
    t.strictSame(
      plain.filter((other) => findRuling([rule], answer(other)) !== null),
      [],
    );
    t.equal(messageOfAnswer(answer(body), 0), suspect?.message, 'the failed job says why');
    t.notOk(matchesStream(rule));
  });
}

t.test('a rule that cannot describe the whole answer only holds its job', async (t) => {
  for (const body of [chat({ content: '\n'.repeat(5000) }), chat(...Array(30).fill({ content: '' }))]) {
    const rule = ruleSchema.parse(findSuspect(answer(body))?.rule);
    t.equal(findRuling([rule], answer(body))?.meaning, 'hold');
  }
});

t.test('an answer with some text or a tool call is not suspect, nor is a success of a preset', async (t) => {
  const successes = presetCases().filter(({ then }) => then === 'succeeded');
  for (const body of plain) t.equal(findSuspect(answer(body)), null, JSON.stringify(body));
  t.strictSame(
    successes.filter((each) => findSuspect(answerOf(each))?.message.includes('limit of tokens')),
    [],
  );
});

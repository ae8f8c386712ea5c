/** Answers of language models that have ended without any text, tool call, picture or sound. */
import t from 'tap';
import { searchEvents } from '../../../../../../src/engine/decisions/outcome/answers/event-stream.ts';
import { messageOfAnswer } from '../../../../../../src/engine/decisions/outcome/errors/upstream-message.ts';
import { findRuling } from '../../../../../../src/engine/decisions/outcome/rules.ts';
import { findSuspect } from '../../../../../../src/engine/decisions/outcome/suspects/suspect.ts';
import { type Rule, ruleSchema } from '../../../../../../src/engine/model/definitions/rule.ts';
import { readDocument } from '../../../../../support/documents.ts';
import { judge } from '../../../../../support/long-responses.ts';
import { answerOf, type PresetCase, presetCases } from '../../../../../support/preset-cases.ts';

const rulesOf = (name: string): Rule[] =>
  JSON.parse(readDocument(`presets/${name}.json`)).definitions.upstreams[name].rules;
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

const stopped = (message: object, finish_reason: string | null = 'stop') => ({
  object: 'chat.completion',
  choices: [{ message: { role: 'assistant', ...message }, finish_reason }],
});
const completed = (...output: object[]) => ({ object: 'response', status: 'completed', output });
const turn = (...content: object[]) => ({ ...claude(...content), stop_reason: 'end_turn' });
const candidate = (content?: object) => ({ candidates: [{ content, finishReason: 'STOP' }] });
const ofGemini = { usageMetadata: { promptTokenCount: 9 }, modelVersion: 'm' };

const emptyAtLimit = [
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

const emptyAtEnd = [
  stopped({ content: '' }),
  stopped({ content: null, reasoning_content: 'Hm' }),
  stopped({ content: null, refusal: 'No' }),
  stopped({ content: null, tool_calls: [] }, 'tool_calls'),
  stopped({ content: '' }, null),
  { choices: [{ message: { content: '' }, finish_reason: 'stop' }] },
  { object: 'chat.completion', choices: [] },
  { object: 'chat.completion', choices: null },
  { object: 'text_completion', choices: [] },
  { model: 'm', choices: [], usage: { prompt_tokens: 9 } },
  completed(),
  completed(reasoning),
  completed({ type: 'message', content: [{ type: 'refusal', refusal: 'No' }] }),
  { ...response(), incomplete_details: { reason: 'content_filter' } },
  turn(),
  turn(thinking),
  turn(text('')),
  candidate(),
  candidate({ role: 'model' }),
  candidate({ parts: [thought, thought, { text: '\n' }] }),
  candidate({ parts: [{}, { thoughtSignature: 'a' }] }),
  ofGemini,
  { ...ofGemini, candidates: [] },
  { ...interaction({ type: 'thought' }), status: 'completed' },
  { response: '', thinking: 'Hm', done_reason: 'stop' },
];

/** These also have the form of an error, which gives them their message and rule. */
const filtered = [
  stopped({ content: null }, 'content_filter'),
  { choices: [{ finish_reason: 'content_filter' }] },
  { ...turn(), stop_reason: 'refusal' },
  { candidates: [{ finishReason: 'SAFETY' }] },
  { promptFeedback: { blockReason: 'SAFETY' } },
];

const plain = [
  stopped({ content: 'Hello' }),
  stopped({ content: null, tool_calls: [{ id: 'a' }] }, 'tool_calls'),
  stopped({ content: '', images: [{ type: 'image_url' }] }),
  completed({ type: 'image_generation_call', result: 'AAAA' }),
  { ...completed(), status: 'queued' },
  { ...completed(), status: 'cancelled' },
  turn({ type: 'tool_use', input: {} }),
  candidate({ parts: [{ inlineData: { data: 'AAAA' } }] }),
  candidate({ parts: [{}, { functionCall: { name: 'f' }, thoughtSignature: 'a' }] }),
  { ...ofGemini, ...candidate({ parts: [{ text: 'Hello' }] }) },
  { ...interaction(), status: 'in_progress' },
  { response: '', done_reason: 'load' },
  { response: '', done_reason: 'unload' },
  { model: 'm', data: [{ embedding: [1] }], usage: { prompt_tokens: 9 } },
  { object: 'thread.run', status: 'incomplete', incomplete_details: { reason: 'max_prompt_tokens' } },
  { question: 'Why?', choices: [] },
  { job: 'Cook', candidates: [] },
  { type: 'trip', stop_reason: 'fuel' },
  chat({ content: '\n\nHello' }),
  chat({ content: [thinking, text('Hello')] }),
  chat({ content: null, tool_calls: [{ id: 'a' }] }),
  chat({ content: null, function_call: { name: 'f' } }),
  chat({ content: null, audio: { transcript: 'Hello' } }),
  chat({ content: '' }, { content: 'Hello' }),
  chat({ content: '' }, { content: '' }, { content: 'Hello' }),
  completion('Hello'),
  response(reasoning, { type: 'message', content: [text('Hello')] }),
  response(reasoning, { type: 'function_call' }),
  claude(thinking, text('Hello')),
  claude({ type: 'tool_use', input: {} }),
  gemini(thought, { text: 'Hello' }),
  gemini({ functionCall: { name: 'f' } }),
  interaction({ type: 'thought' }, { type: 'model_output', content: [text('Hello')] }),
  { response: 'Hello', done_reason: 'length' },
  { message: { content: '', tool_calls: [{ function: { name: 'f' } }] }, done_reason: 'length' },
  { type: 'completion', completion: 'Hello', stop_reason: 'max_tokens' },
  { object: 'thread.message', incomplete_details: { reason: 'max_tokens' }, content: [text('Hello')] },
  { id: 'sub_1', status: 'incomplete', steps: [] },
  { id: 'car_1', model: 'T', status: 'incomplete' },
];

/** The last event of a stream has the ending, and the earlier ones have had the text. */
function matchesStream(rule: Rule): boolean {
  const events = [
    ...['length', 'stop'].map((finish_reason) => ({ choices: [{ delta: {}, finish_reason }] })),
    { model: 'm', choices: [], usage: { prompt_tokens: 9 } },
    completion(''),
    gemini({ text: '' }),
    candidate(),
    ofGemini,
  ];
  const body = events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join('');
  const stream = answer(body, { 'content-type': 'text/event-stream' });
  const search = searchEvents(stream, { rules: [rule], pointers: [] });
  let step = search.next();
  while (!step.done) step = search.next();
  return findRuling([rule], { ...stream, events: step.value }) !== null;
}

for (const body of [...emptyAtLimit, ...emptyAtEnd]) {
  t.test(`${JSON.stringify(body)} is suspect, and its rule fails no answer that has text`, async (t) => {
    const suspect = findSuspect(answer(body));
    t.match(suspect?.message, /without any text or tool call/);
    t.equal(/limit of tokens/.test(suspect?.message ?? ''), (emptyAtLimit as object[]).includes(body));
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

t.test('an answer with some text or a tool call is not suspect, nor is other data', async (t) => {
  for (const body of plain) t.equal(findSuspect(answer(body)), null, JSON.stringify(body));
});

t.test('under no preset is an empty answer a plain success, or an answer with text suspect', async (t) => {
  const verdict = async (name: string, body: unknown): Promise<string> => {
    const { outcome, response } = await judge(answer(body), { rules: rulesOf(name) });
    return response?.suspect ? 'suspect' : outcome!;
  };
  for (const name of ['openai', 'anthropic', 'gemini']) {
    for (const body of [...emptyAtLimit, ...emptyAtEnd, ...filtered]) {
      t.not(await verdict(name, body), 'success', `${name}: ${JSON.stringify(body)}`);
    }
    for (const body of plain) t.not(await verdict(name, body), 'suspect', `${name}: ${JSON.stringify(body)}`);
  }
  t.strictSame(
    presetCases()
      .filter((each) => each.then === 'succeeded' && findSuspect(answerOf(each))?.message.includes('without any text'))
      .map(({ when }) => when),
    [],
  );
});

t.test('a success rule declares an empty answer harmless, unless it only exempts an ending', async (t) => {
  const empty = answer(candidate());
  const onEnding = { body: { '/candidates/0/finishReason': 'STOP' }, then: 'success' };
  const proposed = { ...findSuspect(empty)!.rule, then: 'success' };
  for (const rules of [[onEnding], [{ status: 200, then: 'success' }], [proposed, ...rulesOf('gemini')]]) {
    t.equal((await judge(empty, { rules })).response?.suspect, null);
  }
  const others = { body: { '/candidates/0/finishReason': { empty: false } }, then: 'fail' };
  t.match((await judge(empty, { rules: [onEnding, others] })).response?.suspect?.message, /before \/rules\/0/);
});

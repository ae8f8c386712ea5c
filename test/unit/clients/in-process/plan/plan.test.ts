/** From the options of a run without a service to its definitions. */
import { join } from 'node:path';
import t from 'tap';
import { parseRate, parseTimeout } from '../../../../../src/clients/in-process/plan/options.ts';
import { type LocalPlan, type LocalRequest, planLocal } from '../../../../../src/clients/in-process/plan/plan.ts';
import { variableReader } from '../../../../../src/clients/in-process/plan/variables.ts';
import { checkDefinitions } from '../../../../../src/engine/decisions/definitions/check-config-file.ts';
import { hasCredentials, listPresets } from '../../../../../src/features/definitions/presets.ts';
import { strictly } from '../../../../support/patterns.ts';

const origin = 'http://127.0.0.1:1';
const plan = (request: Partial<LocalRequest>, environment = {}) =>
  planLocal({ origin, headers: [], ...request }, environment);
const sizesOf = ({ rateLimits }: LocalPlan) => [...rateLimits.values()].flatMap(({ limit }) => limit ?? []);

t.test('a rate is read in its usual spellings, and is never faster than written', async (t) => {
  const rates = {
    '20/s': [20, 1],
    '600/Min': [600, 60],
    '190/10s': [190, 10],
    '10000/day': [10_000, 86_400],
    '5 per 2 hours': [5, 7_200],
    '0.5/sec': [1, 2],
    '2.5/s': [2, 1],
  };
  for (const [text, [limit, per]] of Object.entries(rates)) t.same(parseRate(text), { limit, per }, text);
  for (const text of ['20', '0/s', '-1/s', '5/0s', '1/100ms', '1/32d', '10.000/day', '10,000/day', '1e3/s', '']) {
    t.throws(() => parseRate(text), { code: 'commander.invalidArgument' }, text);
  }
});

t.test('of two rates with one period the lower applies, and without a rate the headers of the API do', async (t) => {
  t.same(sizesOf(plan({ rate: ['5/s', '9/s', '100/min'].map(parseRate) })), [100, 5]);
  t.equal(plan({}).definition.rate_headers, 'auto');
});

t.test('every preset gives valid definitions for another address', async (t) => {
  t.throws(() => plan({ preset: 'ses' }), /signs its calls, which needs a service/);
  for (const { name, secrets } of listPresets().filter((preset) => !hasCredentials(preset))) {
    const made = plan({ preset: name }, Object.fromEntries(secrets.map((secret) => [secret, 'value'])));
    const file = { upstreams: { [made.upstream]: made.definition }, rate_limits: Object.fromEntries(made.rateLimits) };
    t.same(
      checkDefinitions(file, { upstreams: new Set(), queues: new Set() }, { secrets: new Set(made.secrets.keys()) }),
      [],
      name,
    );
  }
});

t.test('a header and a rate replace those of the preset with the same name or period', async (t) => {
  const made = plan({
    preset: 'hubspot',
    rate: [parseRate('500/10s')],
    headers: [['Authorization', 'Bearer own']],
  });
  t.same(sizesOf(made), [625_000, 500]);
  t.same([...made.secrets.values()], ['own']);
});

t.test('a timeout needs a unit, and is at most two hours', async (t) => {
  t.same(['90s', '5min', '2h'].map(parseTimeout), [90_000, 300_000, 7_200_000]);
  for (const text of ['90', '0s', '121min']) t.throws(() => parseTimeout(text), /with its unit/, text);
});

t.test('a limit of a preset changes with its burst, and an unknown one is refused', async (t) => {
  const resized = (name: string) =>
    plan({ preset: 'anthropic', headers: [['x-api-key', 'a']], presetLimit: [[name, 20_000]] }).rateLimits.get(name);
  t.match(resized('anthropic-input'), strictly({ limit: 20_000, burst: 19_600 }));
  t.throws(() => resized('tokens'), /has no limit "tokens".*anthropic-input/);
  t.throws(() => plan({ presetLimit: [['a', 1]] }), /needs --preset/);
});

t.test('a limit of a preset cannot be changed if --rate replaces it', async (t) => {
  const withRate = (name: string) =>
    plan({ preset: 'openai', rate: [{ limit: 1_000, per: 60 }], presetLimit: [[name, 10]] }, { OPENAI_KEY: 'a' });
  t.throws(() => withRate('openai-requests'), /both set openai-requests/);
  for (const name of ['openai-tokens', 'openai-requests-day']) t.equal(withRate(name).rateLimits.get(name)?.limit, 10);
});

t.test('the variables of headers and of the query are known by name', async (t) => {
  const { secretVersions } = plan({ headers: [['X-Key', `\${A}`]], path: `/?key=\${B}` }, { A: 'a', B: 'b' });
  t.same(
    secretVersions.map(({ sources }) => sources),
    [['A'], ['B']],
  );
});

t.test('a preset that cannot work is refused', async (t) => {
  t.throws(() => plan({ preset: 'strip' }), /did you mean.*stripe/);
  t.throws(() => plan({ preset: 'stripe' }), /set STRIPE_KEY in the environment/);
  t.throws(() => plan({ preset: 'shopify', origin: undefined }), /give yours with --to/);
});

t.test('the definition has no value of a header, except harmless ones', async (t) => {
  const headers = [
    ['Authorization', 'Basic base64=='],
    ['Cookie', 'sid=first; other=second'],
    ['X-Own', `one two \${B}`],
    ['Content-Type', 'text/plain'],
  ] as const;
  const { definition, secrets, maskedHeaders } = plan({ headers }, { B: `\${C}` });
  t.same([...secrets.values()], ['base64==', 'sid', 'first', 'other', 'second', 'one two ', `\${C}`]);
  t.notMatch(JSON.stringify(definition.headers), /base64|first|second|one two/);
  t.match(maskedHeaders, strictly({ authorization: /^Basic \*+$/, 'content-type': 'text/plain' }));
});

t.test('a variable in a header loses the line break at its end', async (t) => {
  const withToken = (A: string) => plan({ headers: [['Authorization', `Bearer \${A}`]] }, { A });
  t.same([...withToken('token\r\n').secrets.values()], ['token']);
  t.same(withToken('token\r\n').definition.headers, withToken('token').definition.headers);
});

t.test('a header that cannot be sent is refused without its value', async (t) => {
  t.throws(
    () => plan({ headers: [['A', `\${A}`]] }, { A: 'two\nlines' }),
    /^the header "A" has a value with characters/,
  );
  t.throws(() => plan({ headers: [['A', `\${A`]] }), /does not begin a/);
  t.throws(() => plan({ headers: [['Idempotency-Key', 'a']] }), /carries the idempotency key/);
});

t.test('a variable comes from the environment first, then from the file', async (t) => {
  const folder = t.testdir({
    utf8: '\ufeffA=file\r\nB="b # b"\r\nEMPTY=\r\n',
    utf16: Buffer.from('\ufeffB=wide\r\n', 'utf16le'),
    western: Buffer.from('A=1\nB=é\n', 'latin1'),
  });
  const read = variableReader({ A: 'environment' }, join(folder, 'utf8'));
  t.same([read('A'), read('B'), variableReader({}, join(folder, 'utf16'))('B')], ['environment', 'b # b', 'wide']);
  t.throws(() => variableReader({}, join(folder, 'western'))('B'), /save it as UTF-8 \(line 2\)$/);
  for (const name of ['EMPTY', 'constructor']) t.throws(() => read(name), /has no value/);
});

t.test("a run spaces GitHub's writes, but neither its reads nor GraphQL", async (t) => {
  const isSpaced = (method: string | undefined, path: string) =>
    plan({ preset: 'github', method, path }, { GITHUB_TOKEN: 'value' }).rateLimits.has('github-content-second');
  for (const method of [undefined, 'POST', 'PATCH', 'DELETE']) t.ok(isSpaced(method, '/repos/o/r/issues'), method);
  t.notOk(isSpaced('GET', '/repos/o/r/issues'));
  t.notOk(isSpaced('POST', '/graphql'));
  t.notOk(isSpaced('POST', '/api/graphql'));
});

t.test('only its attempts count, also under a preset that tries for a day', async (t) => {
  t.hasStrict(plan({}).definition.retry, { max_attempts: null, for_s: 0 });
  const ofPreset = plan({ preset: 'notion' }, { NOTION_TOKEN: 'a-token-of-the-test' });
  t.hasStrict(ofPreset.definition.retry, { max_attempts: 25, for_s: 0 });
});

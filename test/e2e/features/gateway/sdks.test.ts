/**
 * The providers' own SDKs judge the gateway. Each makes its calls twice to one API on loopback: directly, and through the gateway
 * with the provider's preset. The requests at the API, the headers of the responses and the SDK's results must be equal, apart from
 * the changes that the guide, docs/reference/live-calls.md and src/features/gateway/headers.ts list.
 */

import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { findPreset } from '../../../../src/features/definitions/presets.ts';
import { Anthropic } from '../../../../tools/exports/anthropic.ts';
import { Octokit } from '../../../../tools/exports/github.ts';
import { OpenAI } from '../../../../tools/exports/openai.ts';
import { Stripe } from '../../../../tools/exports/stripe.ts';
import { useComposedService } from '../../../support/composed-service.ts';
import {
  comparable,
  eventStream,
  json,
  type Responder,
  type SeenRequest,
  startRecordingApi,
} from '../../../support/recording-api.ts';

const token = 'token-of-the-provider';
const presets = ['openai', 'anthropic', 'stripe', 'github'].map((name) => findPreset(name)!);
const text = 'Zoë & Co: 1+1=2, 100% "sure" [a/b]\n🙂';
/** Every byte, so that no decoding as text can pass. */
const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
const file = () => new File([bytes], 'a.png', { type: 'image/png' });

/** How an SDK reaches the API. */
interface Way {
  readonly url: string;
  readonly key: string;
  readonly fetch: typeof fetch;
  /** For an SDK without a base path. */
  readonly fetchOfHost: typeof fetch;
}

const openai = ({ url, key, fetch }: Way, maxRetries = 0) =>
  new OpenAI({ baseURL: `${url}/v1`, apiKey: key, fetch, maxRetries });
const anthropic = ({ url, key, fetch }: Way, maxRetries = 0) =>
  new Anthropic({ baseURL: url, apiKey: key, authToken: null, fetch, maxRetries, openTelemetry: false });
const github = ({ url, key, fetch }: Way) => new Octokit({ baseUrl: url, auth: key, request: { fetch } });
const stripe = ({ url, key, fetchOfHost }: Way) => {
  const { hostname: host, port } = new URL(url);
  const httpClient = Stripe.createFetchHttpClient(fetchOfHost);
  return new Stripe(key, { host, port, protocol: 'http', httpClient, telemetry: false, maxNetworkRetries: 0 });
};

const ids = { 'x-request-id': 'req_1', 'request-id': 'req_1' };
const reply =
  (status: number, body: unknown, headers: object = {}): Responder =>
  (response) =>
    response.writeHead(status, { ...json, ...ids, ...headers }).end(JSON.stringify(body));
const events =
  (...all: string[]): Responder =>
  (response) => {
    response.writeHead(200, { ...eventStream, ...ids });
    for (const event of all) response.write(`${event}\n\n`);
    response.end();
  };
const data = (value: object) => `data: ${JSON.stringify(value)}`;
const named = (type: string, value: object = {}) => `event: ${type}\n${data({ type, ...value })}`;
const download: Responder = (response) => response.writeHead(200, { 'content-type': 'image/png' }).end(bytes);
const hex = (buffer: ArrayBuffer) => Buffer.from(buffer).toString('hex');

const chat = { model: 'model', max_tokens: 100, messages: [{ role: 'user' as const, content: text }] };
const usage = { input_tokens: 12, output_tokens: 3 };
const message = { id: 'msg_1', type: 'message', role: 'assistant', model: 'model', content: [], usage };
const chunk = (delta: object, finish_reason: string | null = null) =>
  data({ id: 'chat_1', object: 'chat.completion.chunk', choices: [{ index: 0, delta, finish_reason }] });
const payment = { amount: 500, currency: 'eur', description: text, metadata: { 'a b': 'c' } };
const repo = { owner: 'o', repo: 'r' };

interface Case {
  readonly upstream: string;
  readonly respond: Responder;
  readonly call: (way: Way) => Promise<unknown>;
  /** A part of the result or the error, as JSON. It shows that the direct call did what the case is about. */
  readonly shows: string;
}

const cases: Readonly<Record<string, Case>> = {
  'OpenAI: a call': {
    upstream: 'openai',
    respond: reply(200, { id: 'chat_1', choices: [{ message: { content: text } }] }),
    call: (way) => openai(way).chat.completions.create(chat),
    shows: 'Zoë',
  },
  'OpenAI: a failing call': {
    upstream: 'openai',
    respond: reply(400, { error: { message: text, type: 'invalid_request_error', param: 'model' } }),
    call: (way) => openai(way).chat.completions.create(chat),
    shows: 'BadRequestError',
  },
  'OpenAI: a failing server': {
    upstream: 'openai',
    respond: reply(500, { error: { message: text, type: 'server_error' } }),
    call: (way) => openai(way).chat.completions.create(chat),
    shows: 'InternalServerError',
  },
  'OpenAI: a stream': {
    upstream: 'openai',
    respond: events(chunk({ role: 'assistant', content: 'a ' }), chunk({ content: text }, 'stop'), 'data: [DONE]'),
    call: (way) => openai(way).chat.completions.stream(chat).finalChatCompletion(),
    shows: 'a Zoë',
  },
  'OpenAI: an upload': {
    upstream: 'openai',
    respond: reply(200, { id: 'file_1' }),
    call: (way) => openai(way).files.create({ purpose: 'vision', file: file() }),
    shows: 'file_1',
  },
  'OpenAI: a download': {
    upstream: 'openai',
    respond: download,
    call: async (way) => hex(await (await openai(way).files.content('file_1')).arrayBuffer()),
    shows: bytes.toString('hex'),
  },
  'Anthropic: a call': {
    upstream: 'anthropic',
    respond: reply(200, { ...message, content: [{ type: 'text', text }] }),
    call: (way) => anthropic(way).messages.create(chat),
    shows: 'Zoë',
  },
  'Anthropic: a failing call': {
    upstream: 'anthropic',
    respond: reply(404, { type: 'error', error: { type: 'not_found_error', message: text } }),
    call: (way) => anthropic(way).messages.create(chat),
    shows: 'NotFoundError',
  },
  'Anthropic: a stream': {
    upstream: 'anthropic',
    respond: events(
      named('message_start', { message }),
      named('content_block_start', { index: 0, content_block: { type: 'text', text: 'a ' } }),
      named('content_block_delta', { index: 0, delta: { type: 'text_delta', text } }),
      named('content_block_stop', { index: 0 }),
      named('message_delta', { delta: { stop_reason: 'end_turn' }, usage }),
      named('message_stop'),
    ),
    call: (way) => anthropic(way).messages.stream(chat).finalMessage(),
    shows: 'a Zoë',
  },
  'Anthropic: an error inside a stream': {
    upstream: 'anthropic',
    respond: events(
      named('message_start', { message }),
      named('error', { error: { type: 'api_error', message: text } }),
    ),
    call: (way) => anthropic(way).messages.stream(chat).finalMessage(),
    shows: 'api_error',
  },
  'Anthropic: an upload': {
    upstream: 'anthropic',
    respond: reply(200, { id: 'file_1' }),
    call: (way) => anthropic(way).beta.files.upload({ file: file() }),
    shows: 'file_1',
  },
  'Stripe: a call': {
    upstream: 'stripe',
    respond: reply(200, { id: 'pi_1', description: text }),
    call: (way) => stripe(way).paymentIntents.create(payment, { idempotencyKey: 'order-7' }),
    shows: 'Zoë',
  },
  'Stripe: a failing call': {
    upstream: 'stripe',
    respond: reply(402, { error: { type: 'card_error', code: 'card_declined', message: text } }),
    call: (way) => stripe(way).paymentIntents.create(payment, { idempotencyKey: 'order-8' }),
    shows: 'StripeCardError',
  },
  'Stripe: paging': {
    upstream: 'stripe',
    respond(response, request) {
      const isLast = request.url.includes('starting_after');
      reply(200, { object: 'list', data: [{ id: isLast ? 'cus_2' : 'cus_1' }], has_more: !isLast })(response, request);
    },
    call: (way) => stripe(way).customers.list({ limit: 1 }).autoPagingToArray({ limit: 10 }),
    shows: '[{"id":"cus_1"},{"id":"cus_2"}]',
  },
  'Stripe: an upload': {
    upstream: 'stripe-files',
    respond: reply(200, { id: 'file_1' }),
    call: (way) =>
      stripe(way).files.create(
        { purpose: 'dispute_evidence', file: { data: bytes, name: 'a.png', type: 'image/png' } },
        { idempotencyKey: 'file-1' },
      ),
    shows: 'file_1',
  },
  'Octokit: a call': {
    upstream: 'github-content',
    respond: reply(201, { number: 1, title: text }, { etag: '"1"' }),
    call: async (way) =>
      (await github(way).request('POST /repos/{owner}/{repo}/issues', { ...repo, title: text })).data,
    shows: 'Zoë',
  },
  'Octokit: a failing call': {
    upstream: 'github',
    respond: reply(404, { message: 'Not Found' }),
    call: (way) => github(way).request('GET /repos/{owner}/{repo}/contents/{path}', { ...repo, path: 'a b/ë.md' }),
    shows: 'RequestError',
  },
  'Octokit: a resource that has not changed': {
    upstream: 'github',
    respond: (response) => response.writeHead(304, { etag: '"1"' }).end(),
    call: (way) => github(way).request('GET /repos/{owner}/{repo}', { ...repo, headers: { 'if-none-match': '"1"' } }),
    shows: 'Not modified',
  },
  'Octokit: an upload': {
    upstream: 'github-content',
    respond: reply(201, { name: 'a.png' }),
    async call(way) {
      const upload = { data: bytes, headers: { 'content-type': 'image/png' } };
      return (await github(way).request('POST /repos/o/r/releases/1/assets?name=a.png', upload)).data;
    },
    shows: 'a.png',
  },
  'Octokit: paging, and a repository that has moved': {
    upstream: 'github',
    respond(response, request) {
      const moved = `http://${request.headers.host}/repositories/1/issues`;
      const page = Number(/page=(\d)/.exec(request.url)?.[1] ?? 1);
      const link = `<${moved}?page=${page + 1}>; rel="next", <${moved}?page=3>; rel="last"`;
      if (request.url.startsWith('/repos/')) reply(301, {}, { location: moved })(response, request);
      else reply(200, [page], page < 3 ? { link } : {})(response, request);
    },
    async call(way) {
      const all: unknown[] = [];
      // As @octokit/plugin-paginate-rest does. A page outside the gateway would bring Sluice's key to the API.
      for (let url: string | undefined = '/repos/o/r/issues'; url !== undefined;) {
        const page: { data: unknown[]; headers: { link?: string } } = await github(way).request({ method: 'GET', url });
        all.push(...page.data);
        url = /<([^<>]+)>;\s*rel="next"/.exec(page.headers.link ?? '')?.[1];
      }
      return all;
    },
    shows: '[1,2,3]',
  },
};

t.test('one service, with the presets', async (t) => {
  const secrets = Object.fromEntries(presets.flatMap((preset) => preset.secrets.map((name) => [name, token])));
  const { url, client, key } = await useComposedService(t, secrets);
  let respond: Responder;
  const api = await startRecordingApi(t, (response, request) => respond(response, request));
  for (const { definitions } of presets) {
    for (const [name, upstream] of Object.entries(definitions.upstreams)) {
      await client.putUpstream(name, api.url, {
        ...upstream,
        base_url: api.url,
        timeout_ms: 60_000,
        gateway: true,
        rewrite_urls: false,
      });
    }
    for (const [name, limit] of Object.entries(definitions.rate_limits)) await client.putRateLimit(name, limit);
  }

  /** Without `upstream`, the calls go directly. */
  async function record(call: Case['call'], upstream?: string) {
    const base = upstream === undefined ? api.url : `${url}/gateway/${upstream}`;
    const responses: unknown[] = [];
    const noting: typeof fetch = async (input, init) => {
      const response = await fetch(input, init);
      if (response.url.startsWith('http')) responses.push(headOf(response, base));
      return response;
    };
    const sluice = new SluiceClient({ baseUrl: url, apiKey: key, fetch: noting });
    const access =
      upstream === undefined ? { key: token, fetchOfHost: noting } : { key, fetchOfHost: sluice.fetch(upstream) };
    const result = JSON.stringify(await call({ url: base, fetch: noting, ...access }).catch(describe));
    const requests = api.seen.splice(0).map(comparable).map(withBearer);
    // An error of Anthropic's SDK names the path that the SDK has called.
    return { result: result.replace(`path: /gateway/${upstream}/`, 'path: /'), requests, responses };
  }

  for (const [name, each] of Object.entries(cases)) {
    t.test(`${name} is the same through the gateway`, async (t) => {
      respond = each.respond;
      const direct = await record(each.call);
      t.ok(direct.result.includes(each.shows), direct.result.slice(0, 200));
      t.strictSame(await record(each.call, each.upstream), direct);
    });
  }

  t.test('an SDK does not see a throttle of the API', async (t) => {
    const throttle = reply(429, { error: { code: 'rate_limit_exceeded' } }, { 'retry-after': '0' });
    respond = (response, request) =>
      (api.seen.length === 1 ? throttle : reply(200, { id: 'chat_1' }))(response, request);
    const { result, requests } = await record((way) => openai(way).chat.completions.create(chat), 'openai');
    t.equal(result, '{"id":"chat_1"}');
    t.strictSame(requests, [requests[0], requests[0]]);
  });

  t.test("an SDK reports Sluice's own 429 as a rate limit, and does not repeat it", async (t) => {
    respond = reply(200, {});
    await client.putRateLimit('one', { limit: 1, per: 3600, upstreams: ['openai', 'anthropic'] });
    await record((way) => openai(way).models.retrieve('model'), 'openai');
    for (const { result, requests, responses } of [
      await record((way) => openai(way, 2).chat.completions.create(chat), 'openai'),
      await record((way) => anthropic(way, 2).messages.create(chat), 'anthropic'),
    ]) {
      t.strictSame([JSON.parse(result).name, requests.length, responses.length], ['RateLimitError', 0, 1]);
      t.match(JSON.parse(result).message, /The quota of one is used up/);
    }
  });
});

/** The upstream supplies the credentials. Its key may travel in another header or scheme than that of the SDK. */
function withBearer({ headers: { authorization, 'x-api-key': key, ...others }, ...request }: SeenRequest): SeenRequest {
  return {
    ...request,
    headers: { ...others, authorization: authorization?.replace(/^token /, 'Bearer ') ?? `Bearer ${key}` },
  };
}

/** What a program can learn from the error of an SDK. */
function describe(error: Error): object {
  const {
    status,
    statusCode,
    code,
    type,
    requestID,
    requestId,
    error: body,
  } = error as Error & Record<string, unknown>;
  const { name } = error.constructor;
  return { name, message: error.message, status, statusCode, code, type, requestID, requestId, body };
}

/** Without the headers of the connection and the headers that the gateway adds. URLs are relative to `base`. */
function headOf({ status, url, headers }: Response, base: string): object {
  const dropped =
    /^(date|vary|connection|keep-alive|transfer-encoding|content-(length|security-policy)|x-(content-type-options|accel-buffering))$/;
  const kept = [...headers].filter(([name]) => !dropped.test(name));
  return { status, url: url.replace(base, ''), headers: kept.map((pair) => pair.join(': ').replaceAll(base, '')) };
}

/**
 * Official SDKs page, upload and follow links: directly, and through a gateway that has API keys and the presets of `--gateway`.
 * The API must see the same requests both times. An SDK can reach only the origins of its run, so it can neither go around the
 * gateway nor call its provider.
 */
// cspell:ignore genai vertexai

import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { findPreset, forGateway } from '../../../../src/features/definitions/presets.ts';
import { Anthropic } from '../../../../tools/exports/anthropic.ts';
import { createPartFromUri, GoogleGenAI } from '../../../../tools/exports/gemini.ts';
import { Octokit } from '../../../../tools/exports/github.ts';
import { WebClient } from '../../../../tools/exports/slack.ts';
import { twilio } from '../../../../tools/exports/twilio.ts';
import { useComposedService } from '../../../support/composed-service.ts';
import { comparable, json, type SeenRequest, startRecordingApi } from '../../../support/recording-api.ts';

const token = 'token-of-the-provider';
const sid = `AC${'1'.repeat(32)}`;
const presets = ['slack', 'twilio', 'gemini', 'anthropic', 'github'].map((name) => forGateway(findPreset(name)!));
const text = 'Zoë & Co: 1+1=2, 100% "sure"';
const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));

/** The API, and its second host for uploads. */
interface Hosts {
  readonly api: string;
  readonly files: string;
}

interface Way extends Hosts {
  readonly url: string;
  readonly key: string;
  /** undefined: the calls go directly. */
  readonly sluice?: SluiceClient;
  /** Throws unless this run may call the URL. */
  checkUrl(url: string): void;
}

interface Case {
  readonly upstream: string;
  /** In the order of the requests. */
  readonly responses: (hosts: Hosts) => [body: object, headers?: object][];
  readonly call: (way: Way) => Promise<unknown>;
  readonly result: unknown;
}

const retryConfig = { retries: 0 };
const slack = ({ url, key }: Way) => new WebClient(key, { slackApiUrl: `${url}/api/`, retryConfig });
const gemini = ({ url, key }: Way) => new GoogleGenAI({ apiKey: key, vertexai: false, httpOptions: { baseUrl: url } });

function slackWithUploads(way: Way): WebClient {
  if (way.sluice === undefined) return slack(way);
  const api = way.sluice.fetch('slack-post', { baseUrl: way.api });
  const files = way.sluice.fetch('slack-files', { baseUrl: way.files });
  return new WebClient(undefined, {
    slackApiUrl: `${way.api}/api/`,
    retryConfig,
    fetch: (url, init) => (String(url).startsWith(`${way.files}/`) ? files : api)(url, init),
  });
}

function twilioAt({ url, key, checkUrl }: Way): twilio.Twilio {
  const client = twilio(sid, key);
  client.api.baseUrl = url;
  client.messaging.baseUrl = url;
  client.httpClient.axios.interceptors.request.use((request) => {
    checkUrl(request.url!);
    return request;
  });
  return client;
}

async function collect<Item>(items: AsyncIterable<Item>, pick: (item: Item) => unknown): Promise<unknown[]> {
  const all: unknown[] = [];
  for await (const item of items) all.push(pick(item));
  return all;
}

const followComments: Case = {
  upstream: 'github',
  responses: ({ api }) => [
    [{ comments_url: `${api}/repos/o/r/issues/1/comments`, labels_url: `${api}/repos/o/r/labels{/name}` }],
    [[text]],
    [['bug']],
  ],
  async call({ url, key }) {
    const { request } = new Octokit({ baseUrl: url, auth: key });
    const { data } = await request('GET /repos/o/r/issues/1');
    return [(await request(data.comments_url)).data, (await request(data.labels_url, { name: 'bug' })).data];
  },
  result: [[text], ['bug']],
};

const cases: Readonly<Record<string, Case>> = {
  'Slack: a message': {
    upstream: 'slack-post',
    responses: () => [[{ ok: true, ts: '1.2' }]],
    call: async (way) => (await slack(way).chat.postMessage({ channel: 'C1', text, token: way.key })).ts,
    result: '1.2',
  },
  'Slack: paging': {
    upstream: 'slack-post',
    responses: () => [[{ ok: true, response_metadata: { next_cursor: 'a=' } }], [{ ok: true }]],
    call: (way) => collect(slack(way).paginate('conversations.list'), (page) => page.ok),
    result: [true, true],
  },
  'Slack: an upload to a second host': {
    upstream: 'slack-post',
    responses: ({ files }) => [
      [{ ok: true, file_id: 'F1', upload_url: `${files}/upload/v1/a` }],
      [{}],
      [{ ok: true, files: [{ id: 'F1' }] }],
    ],
    call: async (way) =>
      (await slackWithUploads(way).filesUploadV2({ file: bytes, filename: 'a.png' })).files[0]?.files,
    result: [{ id: 'F1' }],
  },
  'Twilio: a message with media': {
    upstream: 'twilio',
    responses: () => [[{ sid: 'SM1' }]],
    call: async (way) => (await twilioAt(way).messages.create({ to: '+1', body: text, mediaUrl: ['a', 'b'] })).sid,
    result: 'SM1',
  },
  'Twilio: paging by path': {
    upstream: 'twilio',
    responses: () => [
      [{ messages: [{ sid: 'SM1' }], next_page_uri: `/2010-04-01/Accounts/${sid}/Messages.json?Page=1` }],
      [{ messages: [{ sid: 'SM2' }], next_page_uri: null }],
    ],
    call: async (way) => (await twilioAt(way).messages.list()).map((message) => message.sid),
    result: ['SM1', 'SM2'],
  },
  'Twilio: paging by URL': {
    upstream: 'twilio',
    responses: ({ api }) => [
      [{ services: [{ sid: 'MG1' }], meta: { key: 'services', next_page_url: `${api}/v1/Services?Page=1` } }],
      [{ services: [{ sid: 'MG2' }], meta: { key: 'services', next_page_url: null } }],
    ],
    call: async (way) => (await twilioAt(way).messaging.v1.services.list()).map((service) => service.sid),
    result: ['MG1', 'MG2'],
  },
  'Gemini: paging': {
    upstream: 'gemini',
    responses: () => [[{ files: [{ name: 'files/a' }], nextPageToken: 'a=' }], [{ files: [{ name: 'files/b' }] }]],
    call: async (way) => collect(await gemini(way).files.list(), (file) => file.name),
    result: ['files/a', 'files/b'],
  },
  'Gemini: an upload whose URI goes into a prompt': {
    upstream: 'gemini',
    responses: ({ api }) => [
      [{}, { 'x-goog-upload-url': `${api}/upload/v1beta/files?upload_id=1&upload_protocol=resumable` }],
      [{ file: { uri: `${api}/v1beta/files/a` } }, { 'x-goog-upload-status': 'final' }],
      [{ candidates: [{ content: { parts: [{ text }] }, finishReason: 'STOP' }] }],
    ],
    async call(way) {
      const { files, models } = gemini(way);
      const { uri } = await files.upload({ file: new Blob([bytes], { type: 'image/png' }) });
      return (await models.generateContent({ model: 'model', contents: [createPartFromUri(uri!, 'image/png')] })).text;
    },
    result: text,
  },
  'Anthropic: results_url': {
    upstream: 'anthropic',
    responses: ({ api }) => [
      [{ results_url: `${api}/v1/messages/batches/b/results` }],
      [{ custom_id: 'a' }, { 'content-type': 'application/binary' }],
    ],
    async call({ url, key }) {
      const client = new Anthropic({ baseURL: url, apiKey: key, authToken: null, maxRetries: 0, openTelemetry: false });
      return collect(await client.messages.batches.results('b'), (line) => line.custom_id);
    },
    result: ['a'],
  },
  'Octokit: comments_url and a URL template': followComments,
};

t.test('one service, with the presets', async (t) => {
  const secrets = Object.fromEntries(presets.flatMap((preset) => preset.secrets.map((name) => [name, token])));
  const { url, client, key } = await useComposedService(t, { ...secrets, TWILIO_BASIC: btoa(`${sid}:${token}`) });
  let responses: ReturnType<Case['responses']> = [];
  const startHost = () =>
    startRecordingApi(t, (response) => {
      const [body, headers] = responses.shift()!;
      const sent = Buffer.from(JSON.stringify(body));
      response.writeHead(200, { ...json, 'content-length': sent.length, ...headers }).end(sent);
    });
  const [api, files] = [await startHost(), await startHost()];
  const hosts = { api: api.url, files: files.url };
  const upstreams = presets.flatMap(({ definitions }) => Object.entries(definitions.upstreams));
  // A route can name only an upstream that exists.
  upstreams.sort(([, a], [, b]) => (a.routes?.length ?? 0) - (b.routes?.length ?? 0));
  for (const [name, upstream] of upstreams) {
    await client.putUpstream(name, api.url, { ...upstream, base_url: api.url, timeout_ms: 60_000 });
  }
  const headers = { authorization: 'Bearer ${SLACK_TOKEN}' };
  await client.putUpstream('slack-files', files.url, {
    gateway: true,
    rewrite_urls: false,
    headers,
    timeout_ms: 60_000,
  });

  async function record(each: Case, through: 'direct' | 'gateway') {
    const origins = through === 'direct' ? [api.url, files.url] : [url];
    const checkUrl = (called: string) => {
      if (!origins.includes(new URL(called).origin)) throw new Error(`the SDK may not call ${called}`);
    };
    const { fetch } = globalThis;
    globalThis.fetch = async (input, init) => {
      checkUrl(input instanceof Request ? input.url : String(input));
      return fetch(input, init);
    };
    try {
      responses = each.responses(hosts);
      api.seen.length = files.seen.length = 0;
      const access =
        through === 'direct'
          ? { url: api.url, key: token }
          : { url: `${url}/gateway/${each.upstream}`, key, sluice: new SluiceClient({ baseUrl: url, apiKey: key }) };
      return { result: await each.call({ ...hosts, ...access, checkUrl }), seen: [...api.seen, ...files.seen] };
    } finally {
      globalThis.fetch = fetch;
    }
  }

  for (const [name, each] of Object.entries(cases)) {
    t.test(`${name} is the same through the gateway`, async (t) => {
      const direct = await record(each, 'direct');
      const live = await record(each, 'gateway');
      t.strictSame([direct.result, live.result], [each.result, each.result]);
      t.strictSame(live.seen.map(withOneCredential), direct.seen.map(withOneCredential));
      t.notOk(JSON.stringify(live.seen).includes(key), 'the Sluice key is in no request');
    });
  }

  t.test('without rewrite_urls, a link in a body leads around the gateway', async (t) => {
    await client.putUpstream('plain', api.url, { gateway: true, rewrite_urls: false, timeout_ms: 60_000 });
    await t.rejects(record({ ...followComments, upstream: 'plain' }, 'gateway'), /may not call .*\/comments/);
  });
});

/** The upstream sends the provider's token once, and perhaps in another header or scheme than the SDK. */
function withOneCredential(request: SeenRequest): object {
  const { headers, body, ...line } = comparable(request);
  const { authorization, 'x-api-key': key, ...others } = headers;
  // The upstream adds its `Content-Type` also where no body needs one.
  if (body === '') delete others['content-type'];
  const fields = body.split('&').filter((field) => field !== `token=${token}`);
  return { ...line, headers: others, credential: key ?? authorization?.replace(/^(token|Bearer) /, ''), fields };
}

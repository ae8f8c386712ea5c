/**
 * The providers' own SDKs judge the presets. Each call goes to one server on loopback twice, with the SDK and with Sluice. The
 * method, the path, the media type, the decoded body, the credentials and the headers that the API requires must be equal.
 */

import t from 'tap';
import { Anthropic } from '../../../tools/exports/anthropic.ts';
import { Octokit } from '../../../tools/exports/github.ts';
import { OpenAI } from '../../../tools/exports/openai.ts';
import { Stripe } from '../../../tools/exports/stripe.ts';
import { twilio } from '../../../tools/exports/twilio.ts';
import type { Item } from '../../support/intake.ts';
import { account, token, usePresetStage } from '../../support/preset-stage.ts';
import { demands, type Understood, useStrictApi } from '../../support/strict-api.ts';

const text = 'Zoë & Co: 1+1=2, 100% "sure" [a/b]\n🙂';
/** Every byte, so that no decoding as text can pass. */
const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
const file = { filename: 'a.png', content_type: 'image/png', base64: bytes.toString('base64') };

const stripe = (url: string) => {
  const { hostname: host, port } = new URL(url);
  return new Stripe(token, { host, port, protocol: 'http', telemetry: false, maxNetworkRetries: 0 });
};
const openai = (url: string) => new OpenAI({ apiKey: token, baseURL: `${url}/v1`, maxRetries: 0 });
const anthropic = (url: string) => new Anthropic({ apiKey: token, baseURL: url, maxRetries: 0, openTelemetry: false });
const github = (url: string) => new Octokit({ auth: token, baseUrl: url });
const messages = (url: string) => {
  const client = twilio(account, token);
  client.api.baseUrl = url;
  return client.messages;
};

const payment = {
  amount: 500,
  currency: 'eur',
  description: text,
  receipt_email: '',
  automatic_payment_methods: { enabled: true },
  expand: ['customer', 'latest_charge'],
  metadata: { order: '007', 'a b': 'c' },
};
const subscription = { customer: 'cus_1', items: [{ price: 'price_1', quantity: 2 }, { price: 'price_2' }] };
const prompt = [{ role: 'user' as const, content: text }];
const chat = { model: 'model', max_completion_tokens: 100, temperature: 0.2, messages: prompt };
const response = { model: 'model', max_output_tokens: 100, input: text };
const message = { model: 'model', max_tokens: 8192, messages: prompt };
const issue = { title: text, labels: ['bug', 'help wanted'] };
const sms = `/2010-04-01/Accounts/${account}/Messages.json`;
const [to, from] = ['+15005550001', '+15005550006'];

interface Call {
  readonly item: Item & { readonly upstream: string };
  readonly sdk: (url: string) => Promise<unknown>;
  /** Headers that the API does not require, but that must be equal too. */
  readonly headers?: readonly string[];
}

const calls: Readonly<Record<string, Call>> = {
  'Stripe: a payment with nested members': {
    item: { upstream: 'stripe', path: '/v1/payment_intents', body: payment, idempotency_key: 'order-7' },
    sdk: (url) => stripe(url).paymentIntents.create(payment, { idempotencyKey: 'order-7' }),
    headers: ['idempotency-key'],
  },
  'Stripe: a list of objects': {
    item: { upstream: 'stripe', path: '/v1/subscriptions', body: subscription },
    sdk: (url) => stripe(url).subscriptions.create(subscription),
  },
  'Stripe: null clears a field': {
    item: { upstream: 'stripe', path: '/v1/customers/cus_1', body: { metadata: { order: null } } },
    sdk: (url) => stripe(url).customers.update('cus_1', { metadata: { order: null } }),
  },
  'Stripe: a GET with a query': {
    item: { upstream: 'stripe', method: 'GET', path: '/v1/customers?limit=3' },
    sdk: (url) => stripe(url).customers.list({ limit: 3 }),
  },
  'Stripe: an upload with a nested field': {
    item: {
      upstream: 'stripe-files',
      path: '/v1/files',
      body: { purpose: 'dispute_evidence', 'file_link_data[create]': true, file },
    },
    sdk: (url) =>
      stripe(url).files.create({
        purpose: 'dispute_evidence',
        file_link_data: { create: true },
        file: { data: bytes, name: 'a.png', type: 'image/png' },
      }),
  },
  'OpenAI: a chat completion': {
    item: { upstream: 'openai', path: '/v1/chat/completions', body: chat },
    sdk: (url) => openai(url).chat.completions.create(chat),
  },
  'OpenAI: a response': {
    item: { upstream: 'openai', path: '/v1/responses', body: response },
    sdk: (url) => openai(url).responses.create(response),
  },
  'OpenAI: an upload': {
    item: {
      upstream: 'openai',
      path: '/v1/files',
      headers: { 'content-type': 'multipart/form-data' },
      body: { purpose: 'vision', file },
    },
    sdk: (url) =>
      openai(url).files.create({ purpose: 'vision', file: new File([bytes], 'a.png', { type: 'image/png' }) }),
  },
  'Anthropic: a message': {
    item: { upstream: 'anthropic', path: '/v1/messages', body: message },
    sdk: (url) => anthropic(url).messages.create(message),
  },
  'GitHub: a new issue': {
    item: { upstream: 'github-content', path: '/repos/o/r/issues', body: issue },
    sdk: (url) => github(url).request('POST /repos/{owner}/{repo}/issues', { owner: 'o', repo: 'r', ...issue }),
    headers: ['accept'],
  },
  'GitHub: a GET with a query': {
    item: { upstream: 'github', method: 'GET', path: '/repos/o/r/issues?state=all' },
    sdk: (url) => github(url).request('GET /repos/{owner}/{repo}/issues', { owner: 'o', repo: 'r', state: 'all' }),
    headers: ['accept'],
  },
  'Twilio: a message': {
    item: { upstream: 'twilio', path: sms, body: { To: to, From: from, Body: text, SmartEncoded: true } },
    sdk: (url) => messages(url).create({ to, from, body: text, smartEncoded: true }),
  },
  'Twilio: a list, written as a string': {
    item: { upstream: 'twilio', path: sms, body: 'To=%2B15005550001&MediaUrl=a&MediaUrl=b' },
    sdk: (url) => messages(url).create({ to, mediaUrl: ['a', 'b'] }),
  },
};

t.test('one worker, and an API for each call', async (t) => {
  const { define, send } = await usePresetStage(t);

  for (const [name, { item, sdk, headers = [] }] of Object.entries(calls)) {
    t.test(`${name} arrives as the SDK sends it`, async (t) => {
      const api = await useStrictApi(t, item.upstream);
      await sdk(api.url);
      await define(item.upstream, api.url);
      await send(item);
      t.same(api.refused, []);
      // The API requires a user agent, but each program sends its own.
      const names = [...Object.keys(demands[item.upstream]!.headers ?? {}), ...headers].filter(
        (name) => name !== 'user-agent',
      );
      const compared = (request: Understood) => ({ ...request, headers: names.map((name) => request.headers[name]) });
      t.equal(api.accepted.length, 2);
      const [ofSdk, ofSluice] = api.accepted.map(compared);
      t.strictSame(ofSluice, ofSdk);
    });
  }
});

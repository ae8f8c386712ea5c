/**
 * A server on loopback that stands for the API behind a preset, and keeps the requests that it gets. It refuses a request without
 * the credentials, the headers or the encoding that the real API requires. The demands come from the sources that each preset
 * names. They are written down here a second time, so that a preset cannot agree with itself.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { Test } from 'tap';
import { type SeenRequest, startRecordingApi } from './recording-api.ts';

const json = 'application/json';
const form = 'application/x-www-form-urlencoded';
const multipart = 'multipart/form-data';

export interface Demands {
  /** The headers that can carry the credentials. The first group of each pattern is the secret. */
  readonly credentials: Readonly<Record<string, RegExp>>;
  /** Other headers that the API requires. */
  readonly headers?: Readonly<Record<string, RegExp>>;
  /** The media types that it reads; default: JSON. */
  readonly types?: readonly string[];
  /** Default: any length. */
  readonly longestKey?: number;
}

const whole = /^(.+)$/;
const date = /^\d{4}-\d\d-\d\d$/;
const bearer = { authorization: /^Bearer (.+)$/ };
const github = { credentials: { authorization: /^(?:Bearer|token) (.+)$/ }, headers: { 'user-agent': whole } };

/** By the name of the upstream. */
export const demands: Readonly<Record<string, Demands>> = {
  airtable: { credentials: bearer },
  anthropic: { credentials: { ...bearer, 'x-api-key': whole }, headers: { 'anthropic-version': date } },
  gemini: { credentials: { 'x-goog-api-key': whole } },
  github,
  'github-content': github,
  gmail: { credentials: bearer },
  graph: { credentials: bearer },
  hubspot: { credentials: bearer },
  meta: { credentials: bearer, types: [json, form, multipart] },
  monday: { credentials: { authorization: whole } },
  notion: { credentials: bearer, headers: { 'notion-version': date } },
  openai: { credentials: bearer, types: [json, multipart] },
  orders: { credentials: { 'x-amz-access-token': whole } },
  profiles: {
    credentials: { authorization: /^Klaviyo-API-Key (.+)$/ },
    headers: { revision: date },
    types: [json, 'application/vnd.api+json'],
  },
  quickbooks: { credentials: bearer },
  salesforce: { credentials: bearer },
  ses: {
    credentials: { authorization: /^AWS4-HMAC-SHA256 Credential=([^/]+)\/\d{8}\/us-east-1\/ses\/aws4_request, / },
    headers: { 'x-amz-date': /^\d{8}T\d{6}Z$/ },
  },
  shopify: { credentials: { 'x-shopify-access-token': whole } },
  'slack-post': { credentials: bearer, types: [json, form] },
  stripe: { credentials: bearer, types: [form], longestKey: 255 },
  'stripe-files': { credentials: bearer, types: [multipart], longestKey: 255 },
  twilio: { credentials: { authorization: /^Basic ([A-Za-z0-9+/]+=*)$/ }, types: [form] },
  xero: { credentials: bearer, headers: { 'xero-tenant-id': whole }, longestKey: 128 },
};

/** A request as the API understands it. */
export interface Understood {
  readonly method: string;
  readonly path: string;
  readonly secret: string | undefined;
  /** Without parameters; undefined: the request has no body. */
  readonly type: string | undefined;
  /** JSON, or the fields of a form in the order of their names. */
  readonly body: unknown;
  readonly headers: IncomingHttpHeaders;
}

export interface Reply {
  /** `lost`: the connection breaks instead. */
  readonly status: number | 'lost';
  readonly headers?: Readonly<Record<string, string>>;
  /** A text is sent as it is. */
  readonly body?: object | string;
}

export interface StrictApi {
  readonly url: string;
  readonly accepted: readonly Understood[];
  /** The reasons. */
  readonly refused: readonly string[];
}

/** @param replies to the accepted requests, in order; after them, 200 with `{}` */
export async function useStrictApi(t: Test, upstream: string, replies: readonly Reply[] = []): Promise<StrictApi> {
  const accepted: Understood[] = [];
  const refused: string[] = [];
  const { url } = await startRecordingApi(t, async (response, request) => {
    const { understood, refusal: message } = await judgeRequest(request, upstream);
    const reply: Reply =
      message === null ? (replies[accepted.length] ?? { status: 200 }) : { status: 400, body: { message } };
    if (message === null) accepted.push(understood);
    else refused.push(message);
    if (reply.status === 'lost') return void response.destroy();
    response.writeHead(reply.status, { 'content-type': json, ...reply.headers });
    response.end(typeof reply.body === 'string' ? reply.body : JSON.stringify(reply.body ?? {}));
  });
  return { url, accepted, refused };
}

/** Decodes a request to the API of this upstream. `refusal` is the reason why the API refuses it; null: it does not. */
async function judgeRequest({ method, url: path, headers, body: text }: SeenRequest, upstream: string) {
  const bytes = Buffer.from(text, 'latin1');
  const type = bytes.length === 0 ? undefined : (headers['content-type']?.split(';')[0] ?? 'none');
  const body = type === undefined ? null : await decode(type, headers['content-type'], bytes).catch(() => undefined);
  const understood: Understood = { method, path, headers, type, body, secret: secretIn(headers, demands[upstream]!) };
  return { understood, refusal: findRefusal(understood, demands[upstream]!) };
}

async function decode(type: string, contentType = '', bytes: Buffer): Promise<unknown> {
  const body = new Response(bytes, { headers: { 'content-type': contentType } });
  if (type !== form && type !== multipart) return body.json();
  const fields: [string, unknown][] = [];
  for (const [name, value] of await body.formData()) {
    if (typeof value === 'string') fields.push([name, value]);
    else fields.push([name, { name: value.name, type: value.type, bytes: Buffer.from(await value.arrayBuffer()) }]);
  }
  // JSON that is only labelled as a form reads as one field with a strange name.
  if (fields.some(([name]) => !/^\w/.test(name))) throw new Error('not a form');
  return fields.sort(([a], [b]) => a.localeCompare(b));
}

function secretIn(headers: IncomingHttpHeaders, { credentials }: Demands): string | undefined {
  return Object.entries(credentials)
    .map(([name, pattern]) => pattern.exec(String(headers[name] ?? ''))?.[1])
    .find((secret) => secret !== undefined);
}

function findRefusal({ secret, headers, type, body }: Understood, demanded: Demands): string | null {
  const { types = [json], longestKey = Number.POSITIVE_INFINITY } = demanded;
  if (secret === undefined) return 'no credentials';
  for (const [name, pattern] of Object.entries(demanded.headers ?? {})) {
    if (!pattern.test(String(headers[name] ?? ''))) return `no valid ${name}`;
  }
  if ((headers['idempotency-key']?.length ?? 0) > longestKey) return 'the key is too long';
  if (type !== undefined && !types.includes(type)) return `cannot read ${type}`;
  return body === undefined ? `the body is not ${type}` : null;
}

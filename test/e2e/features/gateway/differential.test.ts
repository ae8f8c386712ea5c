/**
 * Makes each drawn call directly and through the gateway, and compares what node:http reads at both ends. The comparison
 * may allow only what docs/reference/live-calls.md and src/features/gateway/headers.ts list.
 * `FUZZ_SEED=2 FUZZ_RUNS=1000` draws other and more calls.
 */

import { once } from 'node:events';
import { Agent, type IncomingMessage, type OutgoingMessage, type ServerResponse, request as send } from 'node:http';
import * as fc from 'fast-check';
import t from 'tap';
import { systemClock } from '../../../../src/system/clock.ts';
import { sha256 } from '../../../../src/system/sha256.ts';
import { useComposedService } from '../../../support/composed-service.ts';
import { startRecordingApi } from '../../../support/recording-api.ts';
import { bySize } from '../../../support/size.ts';
import { type DrawnCall, drawnCall, encoders } from './drawn-calls.ts';

const seed = Number(process.env.FUZZ_SEED ?? 1);
const numRuns = Number(process.env.FUZZ_RUNS ?? bySize({ small: 60, full: 150 }));
const secret = 'a-secret-of-the-api';
const hopByHop = ['connection', 'keep-alive', 'transfer-encoding'];

t.test(`both ends see the same with and without the gateway (seed ${seed})`, async (t) => {
  const { url, client, key } = await useComposedService(t, { API_KEY: secret });
  let call: DrawnCall;
  const api = await startRecordingApi(t, (response) => respond(response, call));
  const plain = {
    gateway: true,
    rewrite_urls: false,
    timeout_ms: 60_000,
    headers: { authorization: 'Bearer ${API_KEY}' },
  };
  const rules = [{ body: { '/error': 'busy' }, then: 'throttle' }];
  await client.putUpstream('plain', api.url, plain);
  await client.putUpstream('reading', api.url, { ...plain, rules, live_streams: true, rewrite_urls: true });
  await client.putUpstream('public', api.url, { ...plain, headers: {} });
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const observe = async (baseUrl: string, token: string | null) => {
    const atCaller = await makeCall(call, baseUrl, token, agent);
    const atApi = api.seen.splice(0).map(({ method, url, headers, body }) => ({
      method,
      url: url.replace(/%(22|27|5E|7B|7D)/g, decodeURIComponent).replace(/^([^?]*)\?$/, '$1'),
      // Repeated headers become one line, which cannot end with a space.
      headers: Object.entries(without(headers, [...hopByHop, 'content-length', 'accept-encoding']))
        .map(([name, value]) => `${name}: ${value}`.trimEnd())
        .sort(),
      body: digest(Buffer.from(body, 'latin1')),
    }));
    return { atCaller, atApi };
  };

  for (const [index, drawn] of (await fc.sample(drawnCall, { seed, numRuns })).entries()) {
    call = drawn;
    // Only a call without secrets gets the packed bytes of a range.
    const isPublic = call.response.status === 206 && isPacked(call);
    const upstream = isPublic ? 'public' : index % 2 === 0 ? 'plain' : 'reading';
    const direct = await observe(api.url, isPublic ? null : secret);
    const live = await observe(`${url}/gateway/${upstream}`, key);
    const name = `call ${index} at ${upstream}, ${call.request.method} with ${call.response.status}`;
    t.strictSame(live.atApi, [direct.atApi[0]], `the request of ${name}`);
    const { found, wanted } = withListedDifferences(live.atCaller, direct.atCaller, call, upstream === 'reading');
    t.strictSame(found, wanted, `the response of ${name}`);
  }
});

interface SeenResponse {
  readonly status: number | undefined;
  readonly headers: object;
  /** null: it has broken off. */
  readonly body: string | null;
}

function withListedDifferences(live: SeenResponse, direct: SeenResponse, call: DrawnCall, rewritesUrls: boolean) {
  const { status, content, type } = call.response;
  const isDecoded = status !== 206 && isPacked(call);
  const ignored = [...hopByHop, ...(rewritesUrls && type === 'application/json' ? ['content-length'] : [])];
  const added = ['content-security-policy', 'x-content-type-options', 'x-accel-buffering', 'vary', 'date'];
  return {
    found: { ...live, headers: without(live.headers, [...ignored, ...added]) },
    wanted: {
      status: direct.status,
      headers: without(direct.headers, [...ignored, ...(isDecoded ? ['content-encoding', 'content-length'] : [])]),
      body: isDecoded && direct.body !== null && hasResponseBody(call) ? digest(content) : direct.body,
    },
  };
}

async function makeCall(call: DrawnCall, baseUrl: string, token: string | null, agent: Agent): Promise<SeenResponse> {
  const { method, path, query, headers, hasBody, content, pieces } = call.request;
  const { origin, host } = new URL(baseUrl);
  const lines = [['Host', host], ['User-Agent', 'sdk'], ...headers];
  if (token !== null) lines.push(['Authorization', `Bearer ${token}`]);
  if (hasBody) lines.push(...describeBody(call.request, content.length));
  if (call.response.status === 206) lines.push(['Range', `bytes=${call.response.range.join('-')}`]);
  const target = `${baseUrl.slice(origin.length)}${path}${query === null ? '' : `?${query}`}`;
  const request = send(origin, { method, path: target, headers: lines.flat(), agent }).on('error', () => undefined);
  const responded = once(request, 'response');
  if (hasBody) await writeInPieces(request, content, pieces);
  request.end();
  const [response] = (await responded) as [IncomingMessage];
  const read = await response.toArray().catch(() => null);
  return { status: response.statusCode, headers: response.headersDistinct, body: read && digest(Buffer.concat(read)) };
}

async function respond(response: ServerResponse, call: DrawnCall): Promise<void> {
  const { status, headers, content, coding, range, pieces, hasEarlyHints } = call.response;
  const breaksOff = call.response.breaksOff && hasResponseBody(call);
  const stored = encoders[coding](content);
  const body = status === 206 ? stored.subarray(range[0], range[1] + 1) : stored;
  const lines: string[][] = [...headers];
  if (status !== 204) lines.push(...describeBody(call.response, body.length + Number(breaksOff)));
  if (coding !== 'identity') lines.push(['Content-Encoding', coding]);
  if (status === 206) lines.push(['Content-Range', `bytes ${range[0]}-${range[0] + body.length - 1}/${stored.length}`]);
  if (hasEarlyHints) response.writeEarlyHints({ link: '</a.css>; rel=preload' });
  response.sendDate = false;
  response.writeHead(status, lines.flat());
  if (hasResponseBody(call)) await writeInPieces(response, body, pieces);
  if (breaksOff) response.socket?.end();
  else response.end();
}

function isPacked({ response: { coding } }: DrawnCall): boolean {
  return coding !== 'identity' && coding !== 'unknown';
}

function hasResponseBody({ request, response }: DrawnCall): boolean {
  return request.method !== 'HEAD' && response.status !== 204 && response.status !== 304;
}

function describeBody({ type, hasLength }: DrawnCall[keyof DrawnCall], length: number): string[][] {
  return [['Content-Type', type], hasLength ? ['Content-Length', String(length)] : ['Transfer-Encoding', 'chunked']];
}

async function writeInPieces(
  out: OutgoingMessage,
  body: Buffer,
  pieces: DrawnCall['request']['pieces'],
): Promise<void> {
  let rest = body;
  for (const { bytes, pauseMs } of [...pieces, { bytes: body.length, pauseMs: 0 }]) {
    out.write(rest.subarray(0, bytes));
    rest = rest.subarray(bytes);
    if (rest.length === 0) return;
    if (pauseMs > 0) await systemClock.sleep(pauseMs);
  }
}

function without(headers: object, names: readonly string[]): object {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !names.includes(name)));
}

function digest(bytes: Buffer): string {
  return `${bytes.length} bytes, ${sha256(bytes)}`;
}

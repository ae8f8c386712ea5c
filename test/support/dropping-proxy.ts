/** An HTTP proxy on loopback that loses a part of a streamed submission, and ends the request as if it were whole. */
import { createServer, request as forward, type IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { listen } from './listen.ts';
import type { Scope } from './scope.ts';

export interface Loss {
  /** Drops whole lines, by their index from 0. Blank lines count too. */
  readonly lines?: readonly number[] | ((index: number) => boolean);
  /** Drops the bytes from `from` up to, but without, `to`. */
  readonly bytes?: { readonly from: number; readonly to: number };
  /** Joins two half lines: line `from` up to the text `at`, and line `to` from that text on. The lines between are dropped. */
  readonly join?: { readonly from: number; readonly to: number; readonly at: string };
  /** Which submissions lose something: only the first (the default), each, or those for whose number from 0 it is true. */
  readonly when?: 'once' | 'always' | ((submission: number) => boolean);
}

export interface DroppingProxy {
  readonly url: string;
  /** The headers of each streamed submission so far. */
  readonly submissions: readonly IncomingMessage['headers'][];
}

/** All other requests pass unchanged. The `Host` header is kept, so a page works through the proxy too. */
export async function droppingProxy(t: Scope, targetUrl: string, loss: Loss): Promise<DroppingProxy> {
  const { when = 'once' } = loss;
  const submissions: IncomingMessage['headers'][] = [];
  const isDue = (number: number) => (typeof when === 'function' ? when(number) : when === 'always' || number === 0);
  const server = createServer(async (request, response) => {
    const headers = { ...request.headers };
    const isStream = request.method === 'POST' && headers['content-type']?.includes('ndjson') === true;
    let body: AsyncIterable<Buffer> = request;
    if (isStream && isDue(submissions.push(request.headers) - 1)) {
      body = withoutLines(withoutBytes(request, loss), loss);
      if (headers['content-length'] !== undefined) {
        const whole = await buffer(body).catch(() => undefined);
        if (whole === undefined) return;
        headers['content-length'] = String(whole.length);
        body = Readable.from([whole]);
      }
    }
    const { hostname, port } = new URL(targetUrl);
    const far = forward({ hostname, port, path: request.url, method: request.method, headers, agent: false });
    far.on('response', (answer) => {
      response.writeHead(answer.statusCode!, { ...answer.headers, connection: 'keep-alive' }).flushHeaders();
      answer.on('error', () => response.destroy()).pipe(response);
    });
    far.on('error', () => response.destroy());
    response.on('close', () => far.destroy());
    if (isStream) far.flushHeaders();
    Readable.from(body)
      .on('error', () => far.destroy())
      .pipe(far);
  });
  return { url: `http://127.0.0.1:${await listen(t, server)}`, submissions };
}

async function* withoutBytes(pieces: AsyncIterable<Buffer>, { bytes }: Loss): AsyncGenerator<Buffer> {
  const { from, to } = bytes ?? { from: 0, to: 0 };
  let passed = 0;
  for await (const piece of pieces) {
    yield Buffer.concat([piece.subarray(0, Math.max(0, from - passed)), piece.subarray(Math.max(0, to - passed))]);
    passed += piece.length;
  }
}

async function* withoutLines(pieces: AsyncIterable<Buffer>, { lines = [], join }: Loss): AsyncGenerator<Buffer> {
  let index = -1;
  const kept = (line: string): string => {
    index += 1;
    if (typeof lines === 'function' ? lines(index) : lines.includes(index)) return '';
    if (join === undefined || index < join.from || index > join.to) return line;
    if (index === join.from) return line.slice(0, line.indexOf(join.at));
    return index === join.to ? line.slice(line.indexOf(join.at)) : '';
  };
  let rest = '';
  for await (const piece of pieces) {
    // In Latin-1, each byte is one character.
    const parts = (rest + piece.toString('latin1')).split('\n');
    rest = parts.pop()!;
    yield Buffer.from(parts.map((line) => kept(`${line}\n`)).join(''), 'latin1');
  }
  if (rest !== '') yield Buffer.from(kept(rest), 'latin1');
}

/** A proxy that replaces the service's words about problems by nonsense, to show that no client decides by them. */
import { createServer, request } from 'node:http';
import { createInterface } from 'node:readline';
import { listen } from './listen.ts';
import type { Scope } from './scope.ts';

export const nonsense = 'Twas brillig';

/** Gives its URL. */
export async function nonsenseProxy(t: Scope, serviceUrl: string): Promise<string> {
  const server = createServer((incoming, outgoing) => {
    const headers = { ...incoming.headers, 'accept-encoding': 'identity' };
    const forwarded = request(`${serviceUrl}${incoming.url}`, { method: incoming.method, headers }, (response) => {
      const { 'content-length': _, ...kept } = response.headers;
      outgoing.writeHead(response.statusCode!, kept);
      response.on('error', () => outgoing.destroy());
      if (!/json|event-stream/.test(kept['content-type'] ?? '')) return void response.pipe(outgoing);
      createInterface(response)
        .on('line', (line) => outgoing.write(`${line.replace(/\{.*/, garble)}\n`))
        .on('error', () => outgoing.destroy())
        .on('close', () => outgoing.end());
    });
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()));
    outgoing.on('close', () => outgoing.writableEnded || forwarded.destroy());
  });
  return `http://127.0.0.1:${await listen(t, server)}`;
}

/** The text of a rule is data. */
function garble(json: string): string {
  return JSON.stringify(JSON.parse(json), function (this: { is?: string }, name, value) {
    const isPiece = name === 'text' && this.is !== undefined && this.is !== 'rule';
    return typeof value === 'string' && (isPiece || name === 'title' || name === 'advice') ? nonsense : value;
  });
}

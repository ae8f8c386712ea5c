/**
 * Sends the files of the pages for browsers, which `npm run build` puts into dist/dashboard. They are open, because they have no
 * data: a page calls the API with the visitor's key.
 *
 * The names of the files stay the same in every version, and browsers ask each time whether a file has changed. So a page that
 * one replica sent also works with the files of another replica during an upgrade. Only the parts of a script have
 * a hash in their names, because each fits only one version.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { z } from 'zod';
import { ProblemError } from '../../system/errors.ts';

const folder = fileURLToPath(new URL('../../../dist/dashboard/', import.meta.url));

export interface PageFile {
  /** A file in dist/dashboard, or a function that makes the text. */
  readonly source: string | (() => Promise<string>);
  readonly type: string;
  readonly contentSecurityPolicy: string;
  readonly change?: (text: string) => string;
}

const openRoute = { config: { scope: 'open' }, schema: { hide: true } } as const;

export function sendPageFile(app: FastifyInstance, url: string, file: PageFile, querystring?: z.ZodObject): void {
  app.get(url, { ...openRoute, schema: { ...openRoute.schema, querystring } }, senderOf(file));
}

/** Sends the scripts that are in a folder. A request chooses one of them, and never names a path. */
export function sendScripts(app: FastifyInstance, url: string, under: string, contentSecurityPolicy: string): void {
  const type = 'text/javascript; charset=utf-8';
  let senders: Map<string, ReturnType<typeof senderOf>> | undefined;
  app.get<{ Params: { name: string } }>(`${url}:name`, openRoute, async (request, reply) => {
    senders ??= new Map(
      readdirSync(folder + under).map((name) => [
        name,
        senderOf({ source: under + name, type, contentSecurityPolicy }),
      ]),
    );
    const send = senders.get(request.params.name);
    if (send === undefined) throw new ProblemError('not_found', 'there is no such path');
    return send(request, reply);
  });
}

/** The file is read at the first request for it, because most processes never send it. */
function senderOf(file: PageFile) {
  let prepared: ReturnType<typeof prepare> | undefined;
  return async (request: FastifyRequest, reply: FastifyReply) => {
    if (prepared === undefined) {
      const text = typeof file.source === 'string' ? readFileSync(folder + file.source, 'utf8') : await file.source();
      prepared ??= prepare(file.change?.(text) ?? text);
    }
    const { plain, zipped, etag } = prepared;
    reply.headers({
      'cache-control': 'no-cache',
      'content-security-policy': file.contentSecurityPolicy,
      'referrer-policy': 'no-referrer',
      'x-content-type-options': 'nosniff',
      vary: 'accept-encoding',
      etag,
    });
    if (request.headers['if-none-match'] === etag) return reply.code(304).send();
    if (!/\bgzip\b/.test(request.headers['accept-encoding'] ?? '')) return reply.type(file.type).send(plain);
    return reply.type(file.type).header('content-encoding', 'gzip').send(zipped);
  };
}

function prepare(text: string) {
  const plain = Buffer.from(text);
  // Weak, because the same tag stands for the compressed form.
  const etag = `W/"${createHash('sha256').update(plain).digest('base64url')}"`;
  return { plain, zipped: gzipSync(plain), etag };
}

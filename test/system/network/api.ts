/** An API on a host of a test network. It accepts every request, and its log is the judge. */
import http from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import type { Readable } from 'node:stream';
import { createAuthority } from '../../support/certificates.ts';
import type { Host } from './host.ts';
import type { Network } from './network.ts';

export type Protocol = 'plain HTTP' | 'TLS' | 'HTTP/2';

export interface Api {
  readonly host: Host;
  readonly url: string;
  /** The `tls` of an upstream that calls this API. */
  readonly tls: { readonly ca: string } | null;
  /** The path of each request without its slash, in the order of arrival. */
  readonly values: readonly string[];
}

const authority = createAuthority();

/** Points the name to a new host. With `closes`, each call needs a new connection. */
export async function startApi(
  network: Network,
  name: string,
  protocol: Protocol,
  { closes = false } = {},
): Promise<Api> {
  const host = await network.addHost();
  const values: string[] = [];
  const onRequest = (
    request: Readable & { url?: string | undefined },
    response: http.ServerResponse | http2.Http2ServerResponse,
  ) => {
    // An API may act before it notices that the request was cancelled, so the head counts.
    values.push(request.url!.split(/[/?]/)[1]!);
    if (closes) response.setHeader('connection', 'close');
    request.resume().on('end', () => response.end('{}'));
  };
  const servers = {
    'plain HTTP': () => http.createServer(onRequest),
    TLS: () => https.createServer(authority.issue(name), onRequest),
    'HTTP/2': () => http2.createSecureServer(authority.issue(name), onRequest),
  };
  const isPlain = protocol === 'plain HTTP';
  // Node's servers would close a silent connection, and so refuse a late request that others accept.
  const server = Object.assign(servers[protocol](), { headersTimeout: 0, requestTimeout: 0, keepAliveTimeout: 0 });
  await host.listen(server, isPlain ? 80 : 443);
  network.resolver.set(name, host.address);
  return { host, values, url: `${isPlain ? 'http' : 'https'}://${name}`, tls: isPlain ? null : { ca: authority.ca } };
}

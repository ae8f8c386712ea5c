/**
 * Identifies the caller and checks its scopes. Every route names the scope that it needs in `config.scope`; a route without
 * one cannot be registered. The check runs before the body is read.
 *
 * With a bootstrap key, every request needs a key. Without one, which is possible only on a loopback address, a request without
 * a key has all scopes of the default tenant. A request with an unknown key is always refused, because its sender expects to
 * act for another tenant. The gateway is the exception, because an SDK always sends some key.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { defaultTenant, type Principal, type Scope, scopes } from '../system/access.ts';
import { hashOfKey, isSameHash } from '../system/api-key.ts';
import { ProblemError } from '../system/errors.ts';

declare module 'fastify' {
  interface FastifyRequest {
    /** Set before the handler runs; on open routes it has no scopes. */
    principal: Principal;
  }
  interface FastifyContextConfig {
    /** What a key must allow for this route. `any`: every key will do. `open`: no key is needed. */
    scope?: Scope | 'any' | 'open';
    /** Its requests come from the SDKs of other APIs. */
    isGateway?: true;
  }
}

const anonymous: Principal = { tenant: defaultTenant, scopes: new Set(), key: null, name: null };
const anybody: Principal = { tenant: defaultTenant, scopes: new Set(scopes), key: null, name: null };
const bootstrap: Principal = { ...anybody, key: 'bootstrap', name: 'SLUICE_ADMIN_KEY' };

/** Where SDKs put their API key. */
export const sdkKeyHeaders: readonly string[] = ['authorization', 'x-api-key', 'api-key', 'x-goog-api-key'];

export interface AuthOptions {
  /** The bootstrap key, with all scopes; it works without the database. Without one, requests need no key. */
  readonly adminKey: string | undefined;
  /** The owner of a stored key, or null. */
  readonly identify: (key: string) => Promise<Principal | null>;
}

/** Adds the check to all routes. */
export function addAuth(app: FastifyInstance, { adminKey, identify }: AuthOptions): void {
  app.addHook('onRoute', ({ method, url, config }) => {
    if (config?.scope === undefined) throw new Error(`${method} ${url} names no scope`);
  });
  app.decorateRequest('principal', { getter: () => anonymous });
  const expected = adminKey === undefined ? undefined : hashOfKey(adminKey);

  const principalOf = async (request: FastifyRequest, reply: FastifyReply): Promise<Principal> => {
    const { isGateway } = request.routeOptions.config;
    const keys = isGateway ? sdkKeys(request) : bearerKeys(request);
    for (const key of keys) {
      if (expected !== undefined && isSameHash(hashOfKey(key), expected)) return bootstrap;
      const principal = await identify(key);
      if (principal !== null) return principal;
    }
    if (expected === undefined && (keys.length === 0 || isGateway)) return anybody;
    if (keys.length === 0) {
      challenge(reply);
      throw new ProblemError('unauthorized', 'send a key as "Authorization: Bearer …"');
    }
    challenge(reply, 'error="invalid_token"');
    const orNone = expected === undefined ? '; this service also takes requests without one' : '';
    throw new ProblemError('unauthorized', `the key is not known${orNone}`);
  };

  app.addHook('onRequest', async (request, reply) => {
    // A path that does not exist has no scope: it needs a key all the same, so that paths cannot be tried out.
    const { scope } = request.routeOptions.config;
    if (scope === 'open') return;
    if (adminKey === undefined) refuseOtherSites(request);
    const principal = await principalOf(request, reply);
    Object.defineProperty(request, 'principal', { value: principal });
    if (principal.key !== null) request.facts.key_id = principal.key;
    if (scope !== undefined && scope !== 'any' && !principal.scopes.has(scope)) {
      challenge(reply, 'error="insufficient_scope"', `scope="${scope}"`);
      throw new ProblemError('forbidden', `this needs a key with the scope ${scope}`);
    }
  });
}

/** Returns the bearer token (RFC 6750, section 2.1) without validating it, if there is one. */
function bearerKeys({ headers: { authorization = '' } }: FastifyRequest): string[] {
  return /^Bearer(?: |$)/i.test(authorization) ? [authorization.slice(7).trim()] : [];
}

/** An SDK may send a second key that it has found in its environment, so all are tried. */
function sdkKeys({ headers }: FastifyRequest): string[] {
  const keys = sdkKeyHeaders.map((name) => {
    const value = String(headers[name] ?? '');
    if (name !== 'authorization') return value;
    const [, scheme = '', key = ''] = /^(bearer|token|basic) +(.*)/i.exec(value) ?? [];
    if (scheme.toLowerCase() !== 'basic') return key;
    return /:(.*)/.exec(Buffer.from(key, 'base64').toString())?.[1] ?? '';
  });
  return keys.filter((key) => key !== '');
}

/** Sets WWW-Authenticate, which is required for a 401 and optional for a 403 (RFC 6750, section 3). */
function challenge(reply: FastifyReply, ...more: readonly string[]): void {
  reply.header('www-authenticate', `Bearer ${['realm="sluice"', ...more].join(', ')}`);
}

/**
 * Without keys, a web page that is open in a browser on this machine could change things by a form or a plain fetch. Browsers
 * mark such requests (`Sec-Fetch-Site`, `Origin`). If the page's own host name resolves to this machine (DNS rebinding), its
 * requests have no such mark, but they have that name in `Host`.
 */
function refuseOtherSites({ method, headers, routeOptions }: FastifyRequest): void {
  const { host, origin } = headers;
  if (host !== undefined && !isLoopback(`http://${host}`)) {
    throw new ProblemError(
      'forbidden',
      'without a key, call this service as 127.0.0.1 or localhost; or configure a key',
    );
  }
  const site = headers['sec-fetch-site'] ?? 'none';
  // At the gateway, a GET uses the upstream's credentials too, and another port of this machine is another site.
  const isForeign = routeOptions.config.isGateway
    ? (site !== 'none' && site !== 'same-origin') || (origin !== undefined && portOf(origin) !== portOf(host))
    : site === 'cross-site' && method !== 'GET' && method !== 'HEAD';
  if (isForeign || (origin !== undefined && !isLoopback(origin))) {
    throw new ProblemError('forbidden', 'a page of another site may not use this service; configure a key');
  }
}

function portOf(hostOrOrigin = ''): string | undefined {
  return /:\d+$/.exec(hostOrOrigin)?.[0];
}

/** Whether a URL names this machine, whatever the port. */
function isLoopback(url: string): boolean {
  const hostname = URL.canParse(url) ? new URL(url).hostname : '';
  return /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/.test(hostname);
}

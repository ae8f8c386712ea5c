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
import { hashOfKey, idOfApiKey, isSameHash } from '../system/api-key.ts';
import { ProblemError } from '../system/errors.ts';
import { guardOpenService } from './open-service.ts';
import { allKeysOf, type KeyPlace, keysAt, type SentKey, usualPlaces } from './sdk-keys.ts';
import { requestedTenant } from './tenant-header.ts';

declare module 'fastify' {
  interface FastifyRequest {
    /** Set before the handler runs; on open routes it has no scopes. */
    principal: Principal;
    /** The key that identified the caller; null: none did. */
    acceptedKey: SentKey | null;
  }
  interface FastifyContextConfig {
    /** What a key must allow for this route. `any`: every key will do. `open`: no key is needed. */
    scope?: Scope | 'any' | 'open';
    /** A second scope that opens the route. */
    orScope?: Scope;
    /** Its requests come from the SDKs of other APIs. */
    isGateway?: true;
  }
}

const anonymous: Principal = { tenant: defaultTenant, scopes: new Set(), key: null, name: null };
const anybody: Principal = { tenant: defaultTenant, scopes: new Set(scopes), key: null, name: null };
const bootstrap: Principal = { ...anybody, key: 'bootstrap', name: 'SLUICE_ADMIN_KEY' };

export interface AuthOptions {
  /** The bootstrap key, with all scopes; it works without the database. Without one, requests need no key. */
  readonly adminKey: string | undefined;
  /** The owner of a stored key. null: the key is not known. */
  readonly identify: (key: string) => Promise<Principal | 'revoked' | null>;
  /** Where the upstream of a live call sends its own credentials. */
  readonly readPlaces: (request: FastifyRequest) => Promise<readonly KeyPlace[]>;
}

export class RevokedKeyError extends ProblemError {}

export function isIdentified({ principal }: FastifyRequest): boolean {
  return principal !== anonymous;
}

/** Adds the check to all routes. */
export function addAuth(app: FastifyInstance, { adminKey, identify, readPlaces }: AuthOptions): void {
  app.addHook('onRoute', ({ method, url, config }) => {
    if (config?.scope === undefined) throw new Error(`${method} ${url} names no scope`);
  });
  app.decorateRequest('principal', { getter: () => anonymous });
  app.decorateRequest('acceptedKey', null);
  const expected = adminKey === undefined ? undefined : hashOfKey(adminKey);

  async function* sdkKeys(request: FastifyRequest): AsyncGenerator<SentKey> {
    const { raw } = request;
    yield* keysAt(usualPlaces, raw);
    // A request with nothing like a key costs no read. Comparing more than the shape would let it test hundreds of guesses.
    const looksLikeKey = (text: string) => text.length === adminKey?.length || idOfApiKey(text) !== null;
    if (allKeysOf(raw).some(looksLikeKey)) yield* keysAt(await readPlaces(request), raw);
  }

  const principalOf = async (request: FastifyRequest, reply: FastifyReply): Promise<Principal> => {
    const { isGateway } = request.routeOptions.config;
    let hasKey = false;
    let isRevoked = false;
    for await (const key of isGateway ? sdkKeys(request) : bearerKeys(request)) {
      hasKey = true;
      const isBootstrap = expected !== undefined && isSameHash(hashOfKey(key.text), expected);
      const principal = isBootstrap ? bootstrap : await identify(key.text);
      isRevoked ||= principal === 'revoked';
      if (principal === null || principal === 'revoked') continue;
      request.acceptedKey = key;
      return principal;
    }
    if (expected === undefined && (!hasKey || isGateway)) return anybody;
    if (!hasKey) {
      challenge(reply);
      throw new ProblemError('unauthorized', 'send a key as "Authorization: Bearer …"');
    }
    challenge(reply, 'error="invalid_token"');
    const orNone = expected === undefined ? '; this service also takes requests without one' : '';
    if (isRevoked) throw new RevokedKeyError('unauthorized', `the key was revoked${orNone}`);
    throw new ProblemError('unauthorized', `the key is not known${orNone}`);
  };

  app.addHook('onRequest', async (request, reply) => {
    // A path that does not exist has no scope: it needs a key all the same, so that paths cannot be tried out.
    const { scope, orScope } = request.routeOptions.config;
    if (scope === 'open') return;
    if (adminKey === undefined) await guardOpenService(request);
    const principal = await principalOf(request, reply);
    Object.defineProperty(request, 'principal', { value: principal, writable: true });
    if (principal.key !== null) request.facts.key_id = principal.key;
    if (scope !== undefined && scope !== 'any') requireScope(reply, scope, 'this', orScope);
    const tenant = requestedTenant(request.headers, principal);
    if (tenant === principal.tenant) return;
    requireScope(reply, 'admin', 'acting for another tenant');
    request.principal = { ...principal, tenant };
    request.facts.key_tenant = principal.tenant;
  });
}

/** Throws ProblemError `forbidden`. */
export function requireScope(reply: FastifyReply, scope: Scope, action: string, orScope?: Scope): void {
  const given = reply.request.principal.scopes;
  if (given.has(scope) || (orScope !== undefined && given.has(orScope))) return;
  challenge(reply, 'error="insufficient_scope"', `scope="${scope}"`);
  throw new ProblemError(
    'forbidden',
    `${action} needs a key with the scope ${scope}${orScope ? ` or ${orScope}` : ''}`,
  );
}

/** Returns the bearer token (RFC 6750, section 2.1) without validating it, if there is one. */
function bearerKeys({ headers: { authorization = '' } }: FastifyRequest): SentKey[] {
  if (!/^Bearer(?: |$)/i.test(authorization)) return [];
  return [{ in: 'header', name: 'authorization', text: authorization.slice(7).trim() }];
}

/** Sets WWW-Authenticate, which is required for a 401 and optional for a 403 (RFC 6750, section 3). */
export function challenge(reply: FastifyReply, ...more: readonly string[]): void {
  reply.header('www-authenticate', `Bearer ${['realm="sluice"', ...more].join(', ')}`);
}

/**
 * auth.ts checks a key when its request begins. But an upload can take minutes, and a stream days, and an operator may
 * delete the key meanwhile, at any replica. So such a request reads its key again before it stores or sends more.
 * A request that ends within a second makes no further read. Live calls always finish.
 */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Clock } from '../system/clock.ts';
import { type AuthOptions, challenge, RevokedKeyError } from './auth.ts';

declare module 'fastify' {
  interface FastifyRequest {
    /** When the stored key of this request was last read. null: it has no key that can be deleted. */
    keyReadMs: number | null;
    /** Throws RevokedKeyError if the key is deleted. It trusts a read that is younger than `trustMs`. */
    recheckKey(trustMs?: number): Promise<void>;
  }
}

/** A fast download then costs one read a second, and not one for each piece. */
const usualTrustMs = 1_000;

/** Must be called after `addAuth`, and before the routes are registered. */
export function addKeyRecheck(app: FastifyInstance, clock: Clock, identify: AuthOptions['identify']): void {
  const isDue = ({ keyReadMs }: FastifyRequest, trustMs = usualTrustMs): boolean =>
    keyReadMs !== null && clock.monotonicMs() - keyReadMs >= trustMs;

  app.decorateRequest('keyReadMs', null);
  app.decorateRequest('recheckKey', async function (this: FastifyRequest, trustMs?: number): Promise<void> {
    if (!isDue(this, trustMs)) return;
    // A failed read proves no deletion, and a stream must survive a restart of the database.
    const owner = await identify(this.acceptedKey!.text).catch(() => this.principal);
    if (owner === null || owner === 'revoked') throw new RevokedKeyError('unauthorized', 'the key was revoked');
    this.keyReadMs = clock.monotonicMs();
  });
  app.addHook('onRequest', (request, _reply, done) => {
    const { key } = request.principal;
    const isStored = key !== null && key !== 'bootstrap';
    if (isStored && !request.routeOptions.config.isGateway) request.keyReadMs = clock.monotonicMs();
    done();
  });
  // The body has arrived by now.
  app.addHook('preHandler', (request, _reply, done) => {
    if (isDue(request)) request.recheckKey().then(() => done(), done);
    else done();
  });
  app.addHook('onError', (_request, reply, error, done) => {
    if (error instanceof RevokedKeyError) challenge(reply, 'error="invalid_token"');
    done();
  });
}

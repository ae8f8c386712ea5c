/**
 * Counts the live calls that end with an error of Sluice, also before authentication. Only the names of defined upstreams are
 * counted, so a caller cannot make the history or the metrics grow. No response waits for this.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { orm } from '../../db/orm.ts';
import { upstreams } from '../../db/schema.ts';
import { withoutQuote } from '../../engine/io/live/ticket-refusal.ts';
import { isIdentified, RevokedKeyError } from '../../http/auth.ts';
import { asProblem } from '../../http/error-handler.ts';
import type { ProblemError } from '../../system/errors.ts';
import type { GatewayDependencies } from './live-call.ts';

/** A flood of refused calls causes one query in this time. */
const namesValidMs = 10_000;

/** Returns an `onError` hook. */
export function createRefusalCounter({
  database,
  clock,
  journal,
}: GatewayDependencies): (request: FastifyRequest, reply: FastifyReply, error: Error) => Promise<void> {
  let names = Promise.resolve(new Set<string>());
  let readAtMs = Number.NEGATIVE_INFINITY;

  async function isDefined(upstream: string): Promise<boolean> {
    if (clock.monotonicMs() - readAtMs >= namesValidMs) {
      readAtMs = clock.monotonicMs();
      const earlier = names;
      const read = orm(database).select({ name: upstreams.name }).from(upstreams);
      names = read.then((rows) => new Set(rows.map(({ name }) => name))).catch(() => earlier);
    }
    return (await names).has(upstream);
  }

  return async (request, _reply, error) => {
    const { upstream } = request.params as { readonly upstream: string };
    const problem = asProblem(error, request.routeOptions.bodyLimit);
    const count = () =>
      journal.liveCallEnded(upstream, problem.code, withoutQuote(problem.message), storedResult(request, problem));
    if (journal.knowsUpstream(upstream) || request.facts?.upstream === upstream) count();
    else void isDefined(upstream).then((isKnown) => isKnown && count());
  };
}

/** Every refusal of a stranger is stored as `unauthorized`, which raises no alert (`fn.live_refusals`). */
function storedResult(request: FastifyRequest, problem: ProblemError): string {
  if (problem instanceof RevokedKeyError) return 'key_revoked';
  return problem.code === 'forbidden' && !isIdentified(request) ? 'unauthorized' : problem.code;
}

/**
 * Whether a 503 with Retry-After says that a gateway has lost its server. By default, Varnish adds that header to its page for any
 * failed fetch, also if the server has done the work. The API's own 503 with Retry-After is only a throttle.
 */
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';

const failureWords = /backend (?:fetch|read|write) (?:failed|error)|guru meditation|upstream connect error/i;

export function isGatewayFailure({ status, headers, excerpt }: UpstreamAnswer): boolean {
  // Varnish names itself only in the responses that it makes.
  return status === 503 && (headers.server === 'Varnish' || failureWords.test(excerpt));
}

/**
 * Recognises the 503 that a gateway writes itself when its server fails. The server may have done the work, so the call is in doubt,
 * as after a 502. Any other 503 says that the request was not handled (RFC 9110, 15.6.4).
 */
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';

const failurePages = [
  // Varnish and Fastly. Varnish's page is the same whether or not the call has reached the server.
  /backend (?:fetch|read|write) (?:failed|error)|guru meditation|varnish cache server/i,
  // Envoy. Its "no healthy upstream" has none of these words.
  /upstream connect error/i,
  // Heroku, also after a timeout or a closed connection.
  /error-pages\/application-error\.html/,
];

const notPassedOn = [
  // Envoy has got no connection or no stream, or its circuit breaker is open.
  /reset reason: (?:local |remote )?(?:connection (?:failure|timeout)|overflow|refused stream reset)/i,
  // Varnish's page begins with the reason that a limiter has given, or that Fastly has found.
  /Error 503 (?:too many requests|rate[ -]?limit|throttled|throttling|backend is unhealthy|backend\.max_conn|connection refused)/i,
];

export function isGatewayFailure({ status, headers, excerpt }: UpstreamAnswer): boolean {
  if (status !== 503 || notPassedOn.some((words) => words.test(excerpt))) return false;
  // Varnish names itself only in the responses that it makes.
  return headers.server === 'Varnish' || failurePages.some((words) => words.test(excerpt));
}

/** The 503s that gateways write themselves, by what they say about the call. */
import { response } from './packed-jobs.ts';

const html = { 'content-type': 'text/html' };

function ofVarnish(reason: string, headers: Record<string, string> = { 'retry-after': '5' }) {
  const page = `<h1>Error 503 ${reason}</h1><h3>Guru Meditation:</h3><p>Varnish cache server</p>`;
  return response(503, page, { ...html, server: 'Varnish', ...headers });
}

function ofEnvoy(text: string) {
  return response(503, text, { 'content-type': 'text/plain', server: 'envoy' });
}

const reset = 'upstream connect error or disconnect/reset before headers.';

/** The server may have got the call. */
export const failedServer = {
  Varnish: ofVarnish('Backend fetch failed'),
  Envoy: ofEnvoy(`${reset} reset reason: connection termination`),
  'Envoy after a retry': ofEnvoy(`${reset} retried and the latest reset reason: remote reset`),
  'Envoy without a reason': ofEnvoy(reset),
  'Varnish with a page of its operator': response(503, '<p>Sorry</p>', { ...html, server: 'Varnish' }),
  Fastly: response(503, '<h1>Error 503 first byte timeout</h1><p>Varnish cache server</p>', html),
  Heroku: response(503, '<iframe src="//www.herokucdn.com/error-pages/application-error.html">', html),
};

export const notPassedOn = {
  "nginx's limiter": response(503, '<h1>503 Service Temporarily Unavailable</h1>', { ...html, server: 'nginx' }),
  "Varnish's limiter": ofVarnish('Too Many Requests'),
  'Fastly without a healthy server': ofVarnish('Backend is unhealthy', {}),
  'Fastly without a free connection': ofVarnish('Backend.max_conn reached', {}),
  'Envoy without a server': ofEnvoy('no healthy upstream'),
  'Envoy without a connection': ofEnvoy(`${reset} reset reason: remote connection failure`),
  'Envoy after a slow connection': ofEnvoy(`${reset} retried and the latest reset reason: connection timeout`),
  "Envoy's circuit breaker": ofEnvoy(`${reset} reset reason: overflow`),
  'Envoy after a refused stream': ofEnvoy(`${reset} reset reason: remote refused stream reset`),
};

/** A distant HAProxy that tracks its clients by connection. It therefore counts a connection without a request as a call. */
import type { Scope } from '../../test/support/scope.ts';
import { startRealServer } from '../../test/system/real/real-server.ts';
import type { Case } from '../../test/system/sending/cases.ts';
import { authority, delayPort } from '../limiters/distant.ts';

export interface Counts {
  readonly accepted: number;
  readonly refused: number;
  readonly connections: number;
  /** Without a request, also if the handshake still ran at the end. */
  readonly empty: number;
}

export interface CountingHaproxy {
  readonly url: string;
  stop(): Promise<Counts>;
}

export async function startCountingHaproxy(scope: Scope, each: Case): Promise<CountingHaproxy> {
  const { cert, key } = authority.issue('127.0.0.1');
  const haproxy = await startRealServer(scope, 'haproxy', ({ port }) => ({
    args: ['-db', '-f', 'haproxy.cfg'],
    files: {
      'api.pem': cert + key,
      'haproxy.cfg': `global
          nbthread 1
          maxconn 400
          log stdout format raw local0
        frontend api
          mode http
          bind 127.0.0.1:${port} ssl crt api.pem ssl-max-ver TLSv1.2 alpn http/1.1
          timeout client 1h
          ${each.connections === 'closed' ? 'option httpclose' : ''}
          log global
          log-format "call %ST %cp"
          stick-table type ip size 10 expire 1h store http_req_rate(${each.per}s)
          tcp-request connection track-sc0 src
          http-request deny deny_status 429 if { sc_http_req_rate(0) gt ${each.limit} }
          http-request return status 200 content-type application/json string {}\n`,
    },
  }));
  let connections = 0;
  return {
    url: `https://127.0.0.1:${await delayPort(scope, haproxy.port, each.roundTripMs, () => connections++)}`,
    async stop() {
      const opened = connections;
      const calls = [...(await haproxy.stop()).matchAll(/^call (200|429) (\d+)$/gm)];
      const accepted = calls.filter(([, status]) => status === '200').length;
      const used = new Set(calls.map(([, , clientPort]) => clientPort));
      return { accepted, refused: calls.length - accepted, connections: opened, empty: opened - used.size };
    },
  };
}

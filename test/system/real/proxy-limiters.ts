/** The rate limiters of nginx and HAProxy, each as a process with its own access log. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Scope } from '../../support/scope.ts';
import { type Limiter, parseLog } from './limiter.ts';
import { startNginx, startRealServer } from './real-server.ts';

/** `limit_req`, which refuses with 503 unless `status` is given. @param options such as `burst=10 nodelay` */
export function startNginxLimitReq(t: Scope, perSecond: number, options = '', status = 503): Promise<Limiter> {
  const perMinute = Math.round(perSecond * 60);
  return startLoggingNginx(
    t,
    // `return` in this location would respond before the limiter runs.
    `limit_req zone=full ${options}; limit_req zone=half ${options}; limit_req_status ${status};
     try_files /none @accept;`,
    `limit_req_zone $full zone=full:1m rate=${perMinute}r/m;
     limit_req_zone $half zone=half:1m rate=${Math.ceil(perMinute / 2)}r/m;`,
  );
}

/** `limit_conn`, which refuses with 503. */
export function startNginxLimitConn(t: Scope, full: number, half: number, backendUrl: string): Promise<Limiter> {
  return startLoggingNginx(
    t,
    `limit_conn full ${full}; limit_conn half ${half}; proxy_pass ${backendUrl};`,
    'limit_conn_zone $full zone=full:1m; limit_conn_zone $half zone=half:1m;',
  );
}

/** A zone ignores calls with an empty key. A file decides whether `$full` or `$half` is set, so no reload is needed. */
export async function startLoggingNginx(t: Scope, location: string, zones = ''): Promise<Limiter> {
  const nginx = await startNginx(
    t,
    (port) => `${zones}
      log_format calls '$msec $status $request_uri $request_time';
      server {
        listen 127.0.0.1:${port};
        access_log calls.log calls; error_log stderr crit;
        set $full all; set $half "";
        if (-f halved) { set $full ""; set $half all; }
        location / { ${location} }
        location @accept { default_type application/json; return 200 '{}'; }
      }`,
  );
  const flag = join(nginx.folder, 'halved');
  return {
    url: `http://127.0.0.1:${nginx.port}`,
    setHalved: (halved) => (halved ? writeFile(flag, '') : rm(flag, { force: true })),
    async stop() {
      await nginx.stop();
      return parseLog(await nginx.read('calls.log'));
    },
  };
}

/** Refuses with 429 while `http_req_rate` is above the limit. Refused calls count too. */
export async function startHaproxy(t: Scope, limit: number, perSeconds: number): Promise<Limiter> {
  const haproxy = await startRealServer(t, 'haproxy', ({ port }) => ({
    args: ['-db', '-f', 'haproxy.cfg'],
    files: {
      'haproxy.cfg': `global
          nbthread 1
          maxconn 400
          log stdout format raw local0
          set-var proc.limit int(${limit})
        frontend api
          mode http
          bind 127.0.0.1:${port}
          timeout client 60s
          log global
          log-format "%Ts.%ms %ST %HP"
          stick-table type ip size 10 expire 1h store http_req_rate(${perSeconds}s)
          http-request set-var(proc.limit) url_param(to),add(0) if { path /limit }
          http-request return status 204 if { path /limit }
          http-request track-sc0 src
          http-request deny deny_status 429 if { sc_http_req_rate(0),sub(proc.limit) gt 0 }
          http-request return status 200 content-type application/json string {}\n`,
    },
  }));
  const url = `http://127.0.0.1:${haproxy.port}`;
  return {
    url,
    setHalved: async (halved) => void (await fetch(`${url}/limit?to=${halved ? limit / 2 : limit}`)),
    stop: async () => parseLog(await haproxy.stop()),
  };
}

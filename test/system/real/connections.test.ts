/** `sluice run` against nginx, nghttpd and tinyproxy. The servers' own logs judge the rate limit and the number of calls. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { fullestInterval } from '../../../src/testing/practice-api/fullest-interval.ts';
import { createAuthority } from '../../support/certificates.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { type Service, startService } from '../../support/service.ts';
import { type RealServer, startNginx, startRealServer } from './real-server.ts';

const numbers = Array.from({ length: 45 }, (_, n) => n);
/** A server on a busy machine logs late, so the slack is generous. */
const limit = { limit: 20, per: 1, slack_ms: 500 };

const authority = createAuthority();
const { cert, key } = authority.issue('127.0.0.1');
const serverFiles = { 'ca.pem': authority.ca, 'cert.pem': cert, 'key.pem': key };
const client = authority.issue('sluice');
const secret = (name: string) => `\${${name}}`;
const clientTls = { ca: authority.ca, cert: client.cert, key: secret('CLIENT_KEY') };

interface Logged {
  readonly n: number;
  readonly atMs: number;
}

async function startSluice(t: Test, port: number, tls: object | null, env: Record<string, string> = {}) {
  const { connectionString } = await createTestDatabase(t);
  const keyFile = join(t.testdir({ 'key.pem': client.key, calls: numbers.map(callOf).join('\n') }), 'key.pem');
  const service = await startService(t, {
    databaseUrl: connectionString,
    env: { SLUICE_SECRETS: 'CLIENT_KEY', CLIENT_KEY_FILE: keyFile, ...env },
  });
  await service.client.putUpstream('api', `https://127.0.0.1:${port}`, { tls, timeout_ms: 30_000 });
  await service.client.putRateLimit('api', { ...limit, upstreams: ['api'] });
  return service;
}

function callOf(n: number): string {
  return JSON.stringify({ idempotency_key: `k${n}`, upstream: 'api', method: 'POST', path: `/n/${n}`, body: { n } });
}

/** Each server responds with the number of the call. */
async function runFile(t: Test, { url }: Service): Promise<void> {
  const program = startProgram(t, ['run', 'calls', '--out', 'answers', '--url', url], { cwd: t.testdirName });
  const { code, stderr } = await program.ended;
  t.equal(code, 0, 'sluice run succeeds', { stderr });
  const lines = (await readFile(join(t.testdirName, 'answers'), 'utf8')).trim().split('\n');
  t.same(
    lines
      .map((line) => JSON.parse(line))
      .sort((a, b) => a.index - b.index)
      .map(({ state, body }) => [state, body]),
    numbers.map((n) => ['succeeded', { n }]),
    'each call has its own answer',
  );
}

function judge(t: Test, log: readonly Logged[]): void {
  t.same(
    log.map(({ n }) => n).sort((a, b) => a - b),
    numbers,
    'the server got each call once',
  );
  const { count } = fullestInterval(
    log.map(({ atMs }) => atMs),
    limit.per * 1000,
  );
  t.ok(count <= limit.limit, `the fullest second of its log has ${count} calls`);
}

/** Offers both protocols, requires a client certificate, and compresses although the request asks for no coding. */
function startStrictNginx(t: Test): Promise<RealServer> {
  const http = (port: number) => `
    log_format calls '$msec $uri $remote_addr $server_protocol $ssl_client_s_dn $sent_http_content_encoding';
    server {
      listen 127.0.0.1:${port} ssl http2;
      ssl_protocols TLSv1.2 TLSv1.3;
      ssl_certificate cert.pem; ssl_certificate_key key.pem;
      ssl_client_certificate ca.pem; ssl_verify_client on;
      access_log calls.log calls;
      location / { proxy_pass http://unix:inner.sock; proxy_http_version 1.1; proxy_set_header accept-encoding gzip; }
    }
    server {
      listen unix:inner.sock;
      gzip on; gzip_types application/json; gzip_min_length 1; default_type application/json;
      location ~ ^/n/(\\d+)$ { return 200 '{"n":$1}'; }
    }`;
  return startNginx(t, http, serverFiles);
}

async function logOf(nginx: RealServer): Promise<Array<Logged & { readonly how: string }>> {
  await nginx.stop();
  return [...(await nginx.read('calls.log')).matchAll(/^(\S+) \/n\/(\d+) (.*)$/gm)].map(([, seconds, n, how]) => ({
    n: Number(n),
    atMs: Number(seconds) * 1000,
    how: how!,
  }));
}

/** Its own connections come from 127.0.0.2, so a server's log shows which calls it has carried. */
function startTinyproxy(t: Test): Promise<RealServer> {
  return startRealServer(t, 'tinyproxy', ({ port }) => ({
    args: ['-d', '-c', 'tinyproxy.conf'],
    files: {
      'tinyproxy.conf': `Port ${port}\nListen 127.0.0.1\nBind 127.0.0.2\nTimeout 60\nBasicAuth me opensesame\n`,
    },
  }));
}

t.test('nginx with gzip, a private authority and a required client certificate', async (t) => {
  const nginx = await startStrictNginx(t);
  await runFile(t, await startSluice(t, nginx.port, clientTls));
  const log = await logOf(nginx);
  judge(t, log);
  t.same(new Set(log.map(({ how }) => how)), new Set(['127.0.0.1 HTTP/1.1 CN=sluice gzip']));
});

t.test('nghttpd, which offers only HTTP/2', async (t) => {
  const nghttpd = await startRealServer(t, 'nghttpd', ({ port }) => ({
    args: ['--verbose', '--echo-upload', '--address=127.0.0.1', String(port), 'key.pem', 'cert.pem'],
    files: serverFiles,
  }));
  await runFile(t, await startSluice(t, nghttpd.port, { ca: authority.ca }));
  const lines = (await nghttpd.stop()).matchAll(/\[ *([\d.]+)\] recv \(stream_id=\d+\) :path: \/n\/(\d+)/g);
  judge(
    t,
    [...lines].map(([, seconds, n]) => ({ n: Number(n), atMs: Number(seconds) * 1000 })),
  );
});

t.test('tinyproxy, named in HTTPS_PROXY', async (t) => {
  const [nginx, { port }] = await Promise.all([startStrictNginx(t), startTinyproxy(t)]);
  const service = await startSluice(t, nginx.port, clientTls, {
    HTTPS_PROXY: `http://me:opensesame@127.0.0.1:${port}`,
  });
  await runFile(t, service);
  const log = await logOf(nginx);
  judge(t, log);
  t.same(new Set(log.map(({ how }) => how)), new Set(['127.0.0.2 HTTP/1.1 CN=sluice gzip']));
  t.match(
    service.lines.find(({ msg }) => msg === 'calls go through a proxy'),
    strictly({ https_proxy: `http://127.0.0.1:${port}` }),
  );
  t.notMatch(JSON.stringify(service.lines), /opensesame/);
});

t.test('a password that tinyproxy refuses needs action', async (t) => {
  const [nginx, { port }] = await Promise.all([startStrictNginx(t), startTinyproxy(t)]);
  const service = await startSluice(t, nginx.port, clientTls, { https_proxy: `http://me:wrong@127.0.0.1:${port}` });
  await service.client.submit('api', [{ idempotency_key: 'k', path: '/n/0' }]);
  const problem = await eventually('a problem', async () => {
    const { problems } = (await (await fetch(`${service.url}/admin/overview`)).json()) as { problems: object[] };
    return problems[0];
  });
  t.match(
    problem,
    strictly({ kind: 'cannot_connect', needs_action: true, title: /the proxy asks for valid credentials/ }),
  );
  t.same(await logOf(nginx), []);
});

/** Calls through a proxy: tunnels, credentials, the address check and the permit. */
import { createServer, type RequestListener } from 'node:http';
import { createSecureServer } from 'node:http2';
import { createServer as createTlsServer } from 'node:https';
import t, { type Test } from 'tap';
import { readProxies } from '../../../../../src/engine/io/outbound/proxies.ts';
import { lastingFailure } from '../../../../../src/engine/model/jobs/connection-failure.ts';
import type { Lookup } from '../../../../../src/system/names/resolver.ts';
import { createAuthority } from '../../../../support/certificates.ts';
import { eventually } from '../../../../support/eventually.ts';
import { type HttpProxyOptions, startHttpProxy } from '../../../../support/http-proxy.ts';
import { listen } from '../../../../support/listen.ts';
import { strictly } from '../../../../support/patterns.ts';
import { answered, type Call, setupSender } from '../../../../support/setup-sender.ts';

const authority = createAuthority();
const identity = authority.issue('api.test', '127.0.0.1');
const kinds = ['http', 'https', 'h2'] as const;

const unknown: Lookup = (_name, _options, callback) =>
  callback(Object.assign(new Error('unknown'), { code: 'ENOTFOUND' }), []);

interface Options extends HttpProxyOptions {
  readonly user?: string;
  readonly NO_PROXY?: string;
  readonly lookup?: Lookup;
}

/** By default, only the proxy knows the host api.test. */
async function setup(t: Test, kind: (typeof kinds)[number], options: Options = {}) {
  const { user = '', NO_PROXY, lookup = unknown } = options;
  const received: string[] = [];
  const respond: RequestListener = ({ url, headers }, response) => {
    received.push(`${url}${headers['proxy-authorization'] ?? ''}`);
    response.end();
  };
  const servers = {
    http: () => createServer(respond),
    https: () => createTlsServer(identity, respond),
    h2: () => createSecureServer(identity, respond as () => void),
  };
  const port = await listen(t, servers[kind]());
  const proxy = await startHttpProxy(t, options);
  const scheme = kind === 'http' ? 'http' : 'https';
  const proxies = readProxies({ [`${scheme}_proxy`]: proxy.url.replace('//', `//${user}`), NO_PROXY }, []);
  const { send, clock } = setupSender(t, { proxies, lookup, connectionsPerOrigin: 1 });
  const call = (path: string, more: Partial<Call> = {}, host = 'api.test') =>
    send({ url: new URL(`${scheme}://${host}:${port}${path}`), tls: { ca: authority.ca }, ...more });
  return { call, received, asked: proxy.asked, port, clock };
}

for (const kind of kinds) {
  t.test(`${kind}: calls share a tunnel, and the upstream never sees the proxy's password`, async (t) => {
    const { call, received, asked, port } = await setup(t, kind, { credentials: 'me:p@ss', user: 'me:p%40ss@' });
    for (const path of ['/1', '/2']) answered(await call(path, { allowPrivateAddresses: false }));
    t.same(received, ['/1', '/2']);
    t.same(asked, Array(kind === 'h2' ? 2 : 1).fill(`CONNECT api.test:${port}`));
  });

  t.test(`${kind}: a permit that runs out while the tunnel opens lets nothing through`, async (t) => {
    let tunnels = 0;
    const onTunnel = () => {
      tunnels += 1;
      return 200;
    };
    const { call, received } = await setup(t, kind, { onTunnel });
    t.same(await call('/late', { mayStillSend: () => tunnels === 0 }), { kind: 'permit_expired' });
    const opened = tunnels;
    answered(await call('/next'));
    t.same(received, ['/next']);
    t.equal(tunnels, opened, 'the next call found the tunnel open');
  });
}

t.test('proxy: false and NO_PROXY connect directly', async (t) => {
  const off = await setup(t, 'https');
  answered(await off.call('/', { proxy: false }, '127.0.0.1'));
  t.same(off.asked, []);
  answered(await off.call('/', {}, '127.0.0.1'));
  t.equal(off.asked.length, 1, 'the control');
  const listed = await setup(t, 'https', { NO_PROXY: '127.0.0.1' });
  answered(await listed.call('/', {}, '127.0.0.1'));
  t.same(listed.asked, []);
});

t.test('a private address, or a name that leads to one, is refused before the proxy is asked', async (t) => {
  const lookup: Lookup = (_name, _options, callback) => callback(null, [{ address: '127.0.0.1', family: 4 }]);
  const { call, asked } = await setup(t, 'https', { lookup });
  for (const host of ['127.0.0.1', 'api.test'])
    t.match(
      await call('/', { allowPrivateAddresses: false }, host),
      strictly({ kind: 'not_sent', code: 'address_refused' }),
    );
  t.same(asked, []);
});

t.test('a resolver that never responds leaves the host to the proxy', async (t) => {
  let isAsked = false;
  const { call, received, clock } = await setup(t, 'http', { lookup: () => (isAsked = true) });
  const result = call('/', { allowPrivateAddresses: false, connectTimeoutMs: 400_000 });
  await eventually('the resolver to be asked', () => isAsked);
  await clock.pass(200_000);
  answered(await result);
  t.equal(received[0], '/');
});

t.test('what the proxy refuses is not sent, and needs action unless it may pass', async (t) => {
  for (const [status, cause] of [
    [200, 'the proxy asks for valid credentials'],
    [403, 'the proxy refuses the connection'],
    [502, undefined],
    [0, undefined],
  ] as const) {
    const options = { credentials: 'me:right', user: 'me:wrong@', onTunnel: () => status };
    const { call, received, asked } = await setup(t, 'https', options);
    const result = await call('/');
    t.match(result, strictly({ kind: 'not_sent', error: /^the proxy http:\/\/127\.0\.0\.1:\d+ / }));
    t.equal(lastingFailure(JSON.stringify(result))?.cause, cause);
    t.notMatch(JSON.stringify(result), /wrong/);
    t.same([asked.length, received], [1, []]);
  }
});

t.test('a proxy that opens no tunnel to an http upstream gets the requests themselves', async (t) => {
  const options = { credentials: 'me:right', onTunnel: () => 403 };
  const { call, received, asked, port } = await setup(t, 'http', { ...options, user: 'me:right@' });
  answered(await call('/1'));
  t.same(await call('/late', { mayStillSend: () => false }), { kind: 'permit_expired' });
  t.same(asked, [`CONNECT api.test:${port}`, `POST http://api.test:${port}/1`]);
  t.same(received, ['/1']);
  t.match(await (await setup(t, 'http', options)).call('/'), strictly({ kind: 'not_sent', code: 'proxy_credentials' }));
});

for (const password of ['p@ss/word+of the~proxy', 'pw']) {
  t.test(`an error page that quotes the request has no password of ${password.length} characters`, async (t) => {
    const token = 'token~of-the-upstream';
    const proxy = createServer(({ headers }, response) => {
      const quote = `${headers['proxy-authorization']} ${headers.authorization} operator:${password}`;
      // Squid also puts the request into a link, and escapes the tilde there.
      const link = encodeURIComponent(quote).replaceAll('~', '%7E');
      response.writeHead(503, { 'x-quote': quote }).end(`Unreachable: ${quote} <a href="mailto:?body=${link}">`);
    }).on('connect', (_request, socket) => socket.end('HTTP/1.1 403 No\r\ncontent-length: 0\r\n\r\n'));
    const http_proxy = `http://operator:${encodeURIComponent(password)}@127.0.0.1:${await listen(t, proxy)}`;
    const { send } = setupSender(t, { proxies: readProxies({ http_proxy }, []), lookup: unknown });
    const call = { url: new URL('http://api.test/'), headers: { authorization: token }, secrets: [token] };
    for (const _first of [true, false]) {
      const { body, excerpt, headers } = answered(await send(call)).answer;
      const kept = `${body} ${excerpt} ${headers['x-quote']}`;
      t.match(kept, /^Unreachable: \*{8}/);
      for (const part of [btoa(`operator:${password}`).slice(0, 14), 'of-the-upstream', 'proxy', ':pw', '%3Apw'])
        t.notOk(kept.includes(part), part);
    }
  });
}

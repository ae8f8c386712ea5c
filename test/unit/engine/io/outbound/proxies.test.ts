import t from 'tap';
import { proxyFor, readProxies } from '../../../../../src/engine/io/outbound/proxies.ts';
import { strictly } from '../../../../support/patterns.ts';

const through = (env: Record<string, string>, url: string) => proxyFor(readProxies(env, []), new URL(url))?.origin;

t.test('each variable serves its scheme, and lower case wins unless it is empty', async (t) => {
  t.equal(through({ HTTPS_PROXY: 'http://a:1' }, 'https://api.test'), 'http://a:1');
  t.equal(through({ HTTPS_PROXY: 'http://a:1' }, 'http://api.test'), undefined);
  t.equal(through({ HTTP_PROXY: 'http://a:1' }, 'https://api.test'), undefined);
  t.equal(through({ HTTP_PROXY: 'a:1', http_proxy: 'b:2' }, 'http://api.test'), 'http://b:2');
  t.equal(through({ HTTP_PROXY: 'a:1', http_proxy: '' }, 'http://api.test'), 'http://a:1');
  t.equal(through({ HTTP_PROXY: 'a:1', no_proxy: '*', NO_PROXY: 'x' }, 'http://api.test'), undefined);
});

t.test('NO_PROXY covers hosts with their subdomains, ports and blocks of addresses', async (t) => {
  for (const [NO_PROXY, covered, other] of [
    ['API.test', 'api.test', 'myapi.test'],
    ['x, .api.test', 'eu.api.test', 'api.test.other'],
    ['*.api.test', 'api.test.', 'test'],
    ['api.test:443', 'api.test', 'api.test:8443'],
    ['127.0.0.1', '127.0.0.1:9', '127.0.0.10'],
    ['0.0.1 10.0.0.0/8 127.0.0.1/99', '10.1.2.3', '127.0.0.1'],
    ['::1', '[::1]:9', '[::2]'],
    ['[::1]:9', '[::1]:9', '[::1]'],
    ['fd00::/8', '[fd12::1]', '10.0.0.1'],
  ] as const) {
    const env = { HTTPS_PROXY: 'proxy:1', NO_PROXY };
    t.same(
      [through(env, `https://${covered}`), through(env, `https://${other}`)],
      [undefined, 'http://proxy:1'],
      NO_PROXY,
    );
  }
});

t.test('a proxy that cannot be used is a fault that does not repeat the password', async (t) => {
  for (const https_proxy of ['socks5://me:hidden@a:1', 'http://me:hidden%@a', 'http://me:12/hidden@a', 'http://']) {
    const issues: string[] = [];
    t.equal(readProxies({ https_proxy }, issues).https, undefined);
    t.match(issues, strictly([/^https_proxy: must be an http or https URL/]));
    t.notMatch(issues[0], /hidden/);
  }
});

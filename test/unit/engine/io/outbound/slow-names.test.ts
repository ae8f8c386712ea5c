import t, { type Test } from 'tap';
import { lastingFailure } from '../../../../../src/engine/model/jobs/connection-failure.ts';
import { eventually } from '../../../../support/eventually.ts';
import { strictly } from '../../../../support/patterns.ts';
import { answer, rawUpstream } from '../../../../support/raw-upstream.ts';
import { answered, setupSender } from '../../../../support/setup-sender.ts';
import { stalledLookups } from '../../../../support/stalled-lookups.ts';

/** Each call needs a connection of its own. */
async function setup(t: Test, options = {}) {
  const upstream = await rawUpstream(t, ({ socket }) => socket.end(answer(200, '', ['connection: close'])));
  const dns = stalledLookups({ 'api.test': '127.0.0.1' });
  return { upstream, dns, ...setupSender(t, { lookup: dns.lookup, ...options }) };
}

t.test('a host that was reached before goes on while five new names get no answer', async (t) => {
  const { upstream, dns, send, clock } = await setup(t);
  answered(await send({ url: upstream.url('/', 'api.test') }));
  for (const n of [1, 2, 3, 4, 5]) void send({ url: upstream.url('/', `dead${n}.test`) });
  await eventually('both threads to be taken', () => dns.running().length === 2);
  await clock.pass(1_000);
  answered(await send({ url: upstream.url('/', 'api.test') }));
  const refused = await send({ url: upstream.url('/', 'api.test'), allowPrivateAddresses: false });
  t.match(refused, strictly({ kind: 'not_sent', code: 'address_refused' }), 'the earlier address is checked');
});

t.test('calls that wait for names leave an eighth of the slots, and spend nothing for that', async (t) => {
  const { upstream, dns, send, clock } = await setup(t, { slots: 16 });
  const ended: string[] = [];
  const calls = Array.from({ length: 16 }, (_, n) =>
    send({ url: upstream.url('/', `slow${n % 2}.test`) }).then(({ kind }) => ended.push(kind)),
  );
  await eventually('both lookups', () => dns.running().length === 2);
  await clock.pass(1_000);
  await eventually('two calls to give way', () => ended.length >= 2);
  await dns.endRunning('127.0.0.1');
  await Promise.all(calls);
  t.strictSame(ended, ['permit_expired', 'permit_expired', ...Array(14).fill('answered')]);
});

for (const [limit, code, text] of [
  ['connectTimeoutMs', 'connect_timeout', 'no connection within 5000 ms'],
  ['timeoutMs', 'timeout', 'not finished within 5000 ms'],
] as const) {
  t.test(`a call whose ${limit} ends during the lookup names the resolver`, async (t) => {
    const { upstream, dns, send, clock } = await setup(t);
    const call = send({ url: upstream.url('/', 'dead.test'), [limit]: 5_000 });
    await eventually('the lookup', () => dns.running().length === 1);
    await clock.pass(5_000);
    t.same(await call, { kind: 'not_sent', code, error: `${text}: the resolver has not answered` });
  });
}

t.test('a resolver that fails or is silent is no unknown host', async (t) => {
  for (const error of [
    'getaddrinfo EAI_AGAIN api.test',
    'getaddrinfo EAI_FAIL api.test',
    'no connection within 5000 ms: the resolver has not answered',
  ])
    t.match(lastingFailure(error)?.cause, /resolver/, error);
  t.equal(lastingFailure('getaddrinfo ENOTFOUND api.test')?.cause, 'the host name is unknown');
});

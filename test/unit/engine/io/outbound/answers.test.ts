import { createHash } from 'node:crypto';
import t from 'tap';
import { costsInAnswer } from '../../../../../src/engine/decisions/outcome/answers/costs-in-answer.ts';
import { findRuling } from '../../../../../src/engine/decisions/outcome/rules.ts';
import { findSuspect } from '../../../../../src/engine/decisions/outcome/suspects/suspect.ts';
import { causeOf } from '../../../../../src/engine/decisions/reports/cause.ts';
import type { Obstacle } from '../../../../../src/engine/decisions/reports/obstacle.ts';
import { freePort } from '../../../../support/free-port.ts';
import { containing, strictly } from '../../../../support/patterns.ts';
import { answer, rawUpstream } from '../../../../support/raw-upstream.ts';
import { answered, setupSender } from '../../../../support/setup-sender.ts';

const sha256 = (bytes: Buffer | string) => createHash('sha256').update(bytes).digest('hex');
const excerptBytes = 64 * 1024;
const maxRead = excerptBytes + 1024 * 1024;

t.test('the request goes out as it was given, and nothing else with it', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => socket.write(answer(200)));
  const { send } = setupSender(t);
  const body = '{"a":"é😀\\u0000"}';
  await send({
    url: upstream.url('/v1/x?a=1&b=%20'),
    body,
    headers: { 'content-type': 'application/json', 'x-a': '' },
  });
  const bytes = Buffer.from(body);
  t.equal(
    Buffer.from(upstream.received(), 'latin1').toString(),
    [
      'POST /v1/x?a=1&b=%20 HTTP/1.1',
      `host: 127.0.0.1:${upstream.port}`,
      'connection: keep-alive',
      'content-type: application/json',
      'x-a: ',
      `content-length: ${bytes.length}`,
      '',
      body,
    ].join('\r\n'),
  );
});

t.test('without a body, POST says so and GET says nothing', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => socket.write(answer(200)));
  const { send } = setupSender(t);
  await send({ url: upstream.url('/post'), body: null });
  t.match(upstream.received(), containing('content-length: 0'));
  await send({ url: upstream.url('/get'), method: 'GET', body: null });
  t.notMatch(upstream.received().split('GET ')[1], 'content-length');
});

t.test('a header given twice arrives as both (aaronpowell/httpstatus#153)', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write(answer(429, '', ['Retry-After: 1', 'X-One: 1', 'retry-after: 30']));
  });
  const { send } = setupSender(t);
  t.match(
    answered(await send({ url: upstream.url() })).answer,
    strictly({
      status: 429,
      headers: { 'retry-after': ['1', '30'], 'x-one': '1' },
    }),
  );
});

t.test('an error status keeps its body and its connection (nodejs/undici#4222)', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }, _request, index) => {
    socket.write(index === 0 ? answer(500, '{"err":"x"}') : answer(200));
  });
  const { send } = setupSender(t, { connectionsPerOrigin: 1 });
  t.match(
    answered(await send({ url: upstream.url() })).answer,
    strictly({
      status: 500,
      excerpt: '{"err":"x"}',
      truncated: false,
    }),
  );
  t.equal(answered(await send({ url: upstream.url() })).answer.status, 200);
  t.equal(upstream.connections.length, 1);
});

t.test('an endless body is cut, and the digest is over what was read', async (t) => {
  const chunk = Buffer.alloc(16 * 1024, 'e');
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write('HTTP/1.1 200 X\r\ntransfer-encoding: chunked\r\n\r\n');
    const pour = () => {
      while (!socket.destroyed && socket.write(`4000\r\n${chunk}\r\n`));
      socket.once('drain', pour);
    };
    pour();
  });
  const { send } = setupSender(t);
  const result = answered(await send({ url: upstream.url() }));
  t.match(result.answer, strictly({ status: 200, truncated: true }));
  t.equal(result.answer.excerpt.length, excerptBytes);
  t.equal(result.answer.sha256, sha256(Buffer.alloc(maxRead, 'e')));
  t.notOk('bodyError' in result, 'what is cut by rule is no fault');
  await upstream.connections[0]?.closed;
});

t.test('a body up to the bound is read whole; one byte more is cut', async (t) => {
  for (const [length, connections] of [
    [maxRead, 1],
    [maxRead + 1, 2],
  ] as const) {
    const body = Buffer.alloc(length, 'b');
    const upstream = await rawUpstream(t, ({ socket }) => socket.write(answer(200, body)));
    const { send } = setupSender(t, { connectionsPerOrigin: 1 });
    const { answer: first } = answered(await send({ url: upstream.url() }));
    t.equal(first.sha256, sha256(body.subarray(0, maxRead)));
    t.equal(first.truncated, true);
    await send({ url: upstream.url() });
    t.equal(upstream.connections.length, connections, `${length} bytes`);
  }
});

t.test('the excerpt is the whole body up to 64 KiB, and says when it is not', async (t) => {
  const sizes = [0, 1, excerptBytes - 1, excerptBytes, excerptBytes + 1];
  const upstream = await rawUpstream(t, ({ socket }, _request, index) =>
    socket.write(answer(200, Buffer.alloc(sizes[index] ?? 0, 'b'))),
  );
  const { send } = setupSender(t);
  for (const size of sizes) {
    const { answer } = answered(await send({ url: upstream.url() }));
    t.equal(answer.excerpt.length, Math.min(size, excerptBytes), `${size} bytes`);
    t.equal(answer.truncated, size > excerptBytes, `${size} bytes`);
    t.equal(answer.sha256, sha256(Buffer.alloc(size, 'b')));
  }
});

t.test('an excerpt does not end in half a character, and has no NUL', async (t) => {
  const bodies = [
    Buffer.from(`a${'é'.repeat(excerptBytes)}`),
    Buffer.from(`${'x'.repeat(excerptBytes - 1)}😀`),
    Buffer.from('a\0b'),
    Buffer.from([0x66, 0xff]),
  ];
  const upstream = await rawUpstream(t, ({ socket }, _request, index) => socket.write(answer(200, bodies[index])));
  const { send } = setupSender(t);
  const excerpts: string[] = [];
  for (const body of bodies) {
    const { answer } = answered(await send({ url: upstream.url() }));
    excerpts.push(answer.excerpt);
    t.equal(answer.sha256, sha256(body));
  }
  t.equal(excerpts[0], `a${'é'.repeat(excerptBytes / 2 - 1)}`);
  t.equal(excerpts[1], 'x'.repeat(excerptBytes - 1));
  t.equal(excerpts[2], 'a\ufffdb');
  t.equal(excerpts[3], 'f\ufffd');
});

t.test('a Content-Length that promises more than comes is an answer with a broken body', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => socket.end('HTTP/1.1 200 X\r\ncontent-length: 10\r\n\r\nabc'));
  const { send } = setupSender(t);
  const result = answered(await send({ url: upstream.url() }));
  t.match(
    result,
    strictly({ answer: { status: 200, excerpt: 'abc', truncated: true }, bodyError: /other side closed/ }),
  );
  t.equal(result.bodyTimedOut, undefined);
});

t.test('what comes beyond a Content-Length does not reach the next call', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }, request) => {
    const honest = answer(200, request.includes('/second') ? 'second' : 'ab');
    socket.write(request.includes('/first') ? Buffer.concat([honest, answer(500, 'smuggled')]) : honest);
  });
  const { send } = setupSender(t, { connectionsPerOrigin: 1 });
  t.equal(answered(await send({ url: upstream.url('/first') })).answer.excerpt, 'ab');
  t.match(answered(await send({ url: upstream.url('/second') })).answer, strictly({ status: 200, excerpt: 'second' }));
});

t.test(
  'redirects are not followed, whatever the status and wherever they lead (nodejs/undici#872, formbricks/formbricks#7877)',
  async (t) => {
    const elsewhere = await rawUpstream(t, ({ socket }) => socket.write(answer(200)));
    const location = elsewhere.url('/secret').href;
    const statuses = [301, 302, 303, 307, 308];
    const upstream = await rawUpstream(t, ({ socket }, _request, index) =>
      socket.write(answer(statuses[index] ?? 500, '', [`location: ${location}`])),
    );
    const { send } = setupSender(t);
    for (const status of statuses) {
      const { answer } = answered(await send({ url: upstream.url(), headers: { authorization: 'x', cookie: 'y' } }));
      t.match(answer, strictly({ status, headers: { location } }));
    }
    t.equal(elsewhere.connections.length, 0);
  },
);

t.test('interim answers are passed over', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write('HTTP/1.1 102 X\r\nretry-after: 9\r\n\r\nHTTP/1.1 103 X\r\nlink: <x>\r\n\r\n');
    socket.write(answer(201, 'done'));
  });
  const { send } = setupSender(t);
  const { answer: final } = answered(await send({ url: upstream.url() }));
  t.match(final, strictly({ status: 201, excerpt: 'done' }));
  t.notOk('retry-after' in final.headers);
});

for (const [what, response, error] of [
  ['what is no HTTP', 'SSH-2.0-OpenSSH_9.7\r\n', /does not match the HTTP/],
  ['a head too large to read', answer(200, '', [`x-a: ${'a'.repeat(100_000)}`]), /UND_ERR_HEADERS_OVERFLOW/],
] as const) {
  t.test(`${what} is no answer`, async (t) => {
    const upstream = await rawUpstream(t, ({ socket }) => socket.write(response));
    const { send } = setupSender(t);
    t.match(await send({ url: upstream.url() }), strictly({ kind: 'no_answer', reason: 'reset', error }));
    await upstream.connections[0]?.closed;
  });
}

t.test('an interim answer is none, if nothing follows it', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => socket.end('HTTP/1.1 103 X\r\n\r\n'));
  const { send } = setupSender(t);
  t.match(await send({ url: upstream.url() }), strictly({ kind: 'no_answer', reason: 'reset' }));
});

t.test('headers of almost 64 KiB are read', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => socket.write(answer(200, '', [`x-a: ${'a'.repeat(65_400)}`])));
  t.equal((await setupSender(t).send({ url: upstream.url() })).kind, 'answered');
});

t.test('an API whose responses cannot be read is not said to be down', async (t) => {
  const { send } = setupSender(t);
  for (const [response, cause] of [
    [answer(200, '', [`x-a: ${'a'.repeat(65_536)}`]), /^Sluice cannot read the responses of api: .* over 64 KiB/],
    [answer(200, '', ['no name: 1']), /^Sluice cannot read .* not valid HTTP .*header/],
    ['SSH-2.0-OpenSSH_9.7\r\n', /not valid HTTP/],
    ['HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab', /not valid HTTP/],
    ['HTTP/1.1 101 Switching\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n', /not valid HTTP/],
    ['', /^api is down/],
  ] as const) {
    const upstream = await rawUpstream(t, ({ socket }) => socket.end(response));
    const result = await send({ url: upstream.url() });
    const outage = { is: 'outage', name: 'api', until: null, status: null, partitions: 0, partition_keys: [] };
    t.match(causeOf({ ...result, ...outage } as unknown as Obstacle, new Date()), strictly(cause));
  }
});

t.test('an API whose 502 has a broken body is down', async (t) => {
  const { send } = setupSender(t);
  for (const rest of [
    'content-length: 100\r\n\r\nshort',
    'transfer-encoding: chunked\r\n\r\nff\r\nshort',
    'transfer-encoding: chunked\r\n\r\nno size\r\n',
  ]) {
    const response = `HTTP/1.1 502 Bad Gateway\r\nconnection: close\r\n${rest}`;
    const upstream = await rawUpstream(t, ({ socket }) => socket.end(response));
    const result = await send({ url: upstream.url() });
    const call = result.kind === 'answered' && { status: result.answer.status, error: result.bodyError };
    const outage = { is: 'outage', name: 'api', until: null, partitions: 0, partition_keys: [], ...call };
    t.match(causeOf(outage as unknown as Obstacle, new Date()), strictly(/^api is down.*502/));
  }
});

t.test('nobody listening is not sent', async (t) => {
  const port = await freePort();
  const { send } = setupSender(t);
  t.match(
    await send({ url: new URL(`http://127.0.0.1:${port}/`) }),
    strictly({
      kind: 'not_sent',
      code: 'ECONNREFUSED',
      error: /ECONNREFUSED/,
    }),
  );
});

t.test('no TLS where TLS is wanted is not sent', async (t) => {
  const upstream = await rawUpstream(t);
  const { send } = setupSender(t);
  const url = upstream.url();
  url.protocol = 'https:';
  const call = send({ url });
  while (upstream.connections[0] === undefined) await new Promise(setImmediate);
  upstream.connections[0].socket.write('HTTP/1.1 400 no TLS here\r\n\r\n');
  t.match(await call, strictly({ kind: 'not_sent', error: /SSL|TLS|wrong version/i }));
});

t.test(
  'a header that no request can hold is not sent, named without its value, and costs no connection (CVE-2023-23936)',
  async (t) => {
    const upstream = await rawUpstream(t, ({ socket }) => socket.write(answer(200)));
    const { send } = setupSender(t, { connectionsPerOrigin: 1 });
    const secret = 'line one\r\nx-injected: 1';
    for (const headers of [
      { authorization: secret },
      { 'x-emoji': '😀' },
      { 'bad name': '1' },
      { 'transfer-encoding': 'chunked' },
      { expect: '100-continue' },
    ]) {
      const result = await send({ url: upstream.url('/bad'), headers });
      t.match(result, strictly({ kind: 'not_sent', code: 'invalid_header' }));
      t.notMatch(JSON.stringify(result), 'injected');
    }
    t.equal(upstream.connections.length, 0);
    answered(await send({ url: upstream.url(), headers: { host: 'api.example.test', 'x-latin': 'é' } }));
    t.match(upstream.received(), /host: api\.example\.test\r\n/);
  },
);

t.test('the cause of an unsendable secret names its header, and not base_url', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => socket.write(answer(200)));
  const result = await setupSender(t).send({ url: upstream.url(), headers: { 'x-key': 'one\ntwo' } });
  const { error } = result as { error: string };
  const now = new Date(0);
  const about = {
    kind: 'upstream',
    name: 'api',
    partitions: 0,
    partition_keys: [],
    since: now.toISOString(),
    until: null,
  };
  for (const obstacle of [
    { is: 'unsent', error },
    { is: 'failing', jobs: 1, status: null, message: error, is_unreached: true },
  ]) {
    const cause = causeOf({ ...about, ...obstacle } as unknown as Obstacle, now);
    t.match(cause, /header x-key/);
    t.notMatch(cause, /base_url/);
  }
});

t.test('secrets that an answer repeats are blotted out, in the body and in headers', async (t) => {
  const secrets = ['abcdefgh', 'abcdefgh-and-more', 'short'];
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write(
      answer(401, '{"key":"abcdefgh-and-more","also":"abcdefgh","short":"short"}', [
        'x-echo: abcdefgh!',
        'x-echo: abcdefgh?',
      ]),
    );
  });
  const { send } = setupSender(t);
  const { answer: kept } = answered(await send({ url: upstream.url(), secrets }));
  t.match(kept.excerpt, /^\{"key":"\*+","also":"\*{8}","short":"short"\}$/);
  t.same(kept.headers['x-echo'], ['********!', '********?']);
  t.equal(kept.sha256, sha256('{"key":"abcdefgh-and-more","also":"abcdefgh","short":"short"}'));
});

t.test('a secret is blotted out as JSON and URLs spell it, too', async (t) => {
  const secret = 'pa"ss\\word/+=&';
  const echo = `${JSON.stringify({ secret })} ?key=${encodeURIComponent(secret)} ${secret}`;
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write(answer(400, echo, [`location: /x?key=${encodeURIComponent(secret)}`]));
  });
  const { send } = setupSender(t);
  const { answer: kept } = answered(await send({ url: upstream.url(), secrets: [secret] }));
  t.match(kept.excerpt, /^\{"secret":"\*+"\} \?key=\*+ \*+$/);
  t.equal(kept.headers.location, '/x?key=********');
});

t.test('a secret across the end of the excerpt, or across two packets, is blotted out whole', async (t) => {
  const secret = 'abcdefghijklmnop';
  const upstream = await rawUpstream(t, ({ socket }, _request, index) => {
    if (index === 0) return socket.write(answer(200, `${'x'.repeat(excerptBytes - 10)}${secret}${'y'.repeat(100)}`));
    socket.write('HTTP/1.1 200 X\r\ncontent-length: 18\r\n\r\n<abcdefgh', () => {
      setImmediate(() => socket.write('ijklmnop>'));
    });
  });
  const { send } = setupSender(t);
  const { answer: first } = answered(await send({ url: upstream.url(), secrets: [secret] }));
  t.equal(first.excerpt, `${'x'.repeat(excerptBytes - 10)}${'*'.repeat(10)}`);
  const { answer: second } = answered(await send({ url: upstream.url(), secrets: [secret] }));
  t.equal(second.excerpt, `<${'*'.repeat(16)}>`);
});

t.test('a secret in which an answer breaks off is blotted out as far as it came', async (t) => {
  const secrets = ['abcdefghijklmnop', 'other-secret'];
  const bodies = ['<abcdefghijklmno', '<abcd', '<abc', '<other-secre', '<abcdefghijklmnop>'];
  const upstream = await rawUpstream(t, ({ socket }, _request, index) => {
    socket.write(`HTTP/1.1 200 X\r\ncontent-length: 100\r\n\r\n${bodies[index]}`, () => socket.destroy());
  });
  const { send } = setupSender(t);
  const kept: string[] = [];
  for (const _ of bodies) kept.push(answered(await send({ url: upstream.url(), secrets })).answer.excerpt);
  t.same(kept, [`<${'*'.repeat(15)}`, '<****', '<abc', `<${'*'.repeat(11)}`, `<${'*'.repeat(16)}>`]);
});

t.test('secrets in the text of an error are blotted out', async (t) => {
  const { send } = setupSender(t, {
    lookup: (hostname, _options, callback) =>
      callback(Object.assign(new Error(`no ${hostname}`), { code: 'ENOTFOUND' }), []),
  });
  const result = await send({ url: new URL('http://secret-name.test/'), secrets: ['secret-name'] });
  t.same(result, { kind: 'not_sent', code: 'ENOTFOUND', error: 'no ********.test (ENOTFOUND)' });
});

t.test('rules and settle_from read their part of a response, however little is stored', async (t) => {
  const { send } = setupSender(t);
  for (const [bytes, keepBytes, isRead] of [
    [4_194_304, 20, true],
    [4_194_305, 20, false],
    [4_194_304, 4_194_304, true],
    [4_194_305, 4_194_304, false],
  ] as const) {
    const upstream = await rawUpstream(t, ({ socket }) => {
      socket.write(answer(200, '{"ok":false,"used":7}'.padStart(bytes)));
    });
    const given = answered(await send({ url: upstream.url(), keepBytes, ruleBytes: 4_194_304 })).answer;
    t.equal(findRuling([{ body: { '/ok': false }, then: 'fail' }], given) !== null, isRead);
    t.same(costsInAnswer({ tokens: ['/used'] }, given), isRead ? { tokens: 7 } : null);
    t.equal(given.body.length, Math.min(bytes, keepBytes));
  }
});

t.test('the last result of a bulk call gets the same verdict at 10 kB and at 3 MB', async (t) => {
  const { send } = setupSender(t);
  const good = { index: { _id: 'document-1', status: 201, result: 'created' } };
  for (const bytes of [10_000, 3_000_000]) {
    const items = Array(Math.round(bytes / JSON.stringify(good).length)).fill(good);
    const body = JSON.stringify({ items: [...items, { error: 'refused' }], wait: 7 });
    const upstream = await rawUpstream(t, ({ socket }) => void socket.write(answer(200, body)));
    const given = answered(await send({ url: upstream.url(), keepBytes: 4_194_304 })).answer;
    for (const conditions of [
      { status: 200 },
      { body: { '/wait': 7 } },
      { body: { '/items/*/error': 'ref*' } },
      { body: { '/items': { empty: false } } },
      { body: { '/id': { empty: true } } },
      { contains: 'refused' },
    ]) {
      const ruling = findRuling([{ ...conditions, then: 'throttle', retry_after: '/wait' }], given);
      t.same(ruling?.waits, ['7'], `${bytes} bytes, ${JSON.stringify(conditions)}`);
    }
    t.equal(findSuspect(given)?.message, 'refused');
  }
});

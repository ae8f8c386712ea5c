import dns from 'node:dns';
import { inspect } from 'node:util';
import t from 'tap';
import { Client } from '../../../src/db/client.ts';
import { meaningOf } from '../../../src/db/error-meaning.ts';

/** The errors of a connection by promise, and by callback as the pool makes it. No name exists. */
async function connectErrors(t, connectionString) {
  t.capture(dns, 'lookup', (hostname, _options, callback) => {
    const error = Object.assign(new Error(`getaddrinfo ENOTFOUND ${hostname}`), { code: 'ENOTFOUND', hostname });
    setImmediate(callback, error);
  });
  return [
    await new Client({ connectionString }).connect().catch((error) => error),
    await new Promise((resolve) => new Client({ connectionString }).connect(resolve)),
  ];
}

for (const rest of ['/sesame@db', '/sesame@db:5432/jobs', ',sesame/x@db/jobs', '?user=sesame@db/jobs']) {
  t.test(`a host that may be a part of the password stays out of the error: ${rest}`, async (t) => {
    for (const error of await connectErrors(t, `postgresql://me:a@open${rest}`)) {
      t.notMatch(inspect(error, { depth: 9 }).replace(/^\s+at .*$/gm, ''), /open|sesame/);
      t.match(error.message, /%40/);
      t.equal(meaningOf(error), 'passing', 'the host may be right, and appear later');
    }
  });
}

t.test('any other unknown host is named', async (t) => {
  for (const error of await connectErrors(t, 'postgresql://me:a%40b@misspelt/jobs')) t.match(error.message, /misspelt/);
});

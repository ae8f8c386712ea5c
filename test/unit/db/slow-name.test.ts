import dns from 'node:dns';
import { createServer } from 'node:net';
import t from 'tap';
import { Client } from '../../../src/db/client.ts';
import { meaningOf } from '../../../src/db/error-meaning.ts';
import { listen } from '../../support/listen.ts';
import { stalledLookups } from '../../support/stalled-lookups.ts';

t.test('a deadline that ends during the lookup names the resolver', async (t) => {
  const lookups = stalledLookups({});
  t.capture(dns, 'lookup', lookups.lookup);
  const client = new Client({ connectionString: 'postgresql://me@silent.test/jobs', connectionTimeoutMillis: 1 });
  const error = await client.connect().catch((error: Error) => error);
  await lookups.endRunning();
  t.equal(error.message, 'the resolver has not answered for silent.test');
  t.equal(meaningOf(error), 'passing');
});

t.test('a server that was reached before is reached while its name gets no answer', async (t) => {
  let connections = 0;
  const server = createServer((socket) => {
    connections += 1;
    socket.destroy();
  });
  const connectionString = `postgresql://me@db.test:${await listen(t, server)}/jobs`;
  const lookups = stalledLookups({ 'db.test': '127.0.0.1' });
  t.capture(dns, 'lookup', lookups.lookup);
  await t.rejects(new Client({ connectionString }).connect());
  delete lookups.records['db.test'];
  await t.rejects(new Client({ connectionString }).connect());
  t.same([connections, lookups.running()], [2, ['db.test']]);
});

/** A proxy like the one of Neon: each connection has its own session, with a changed process id and few settings of the start. */
import { connect, createServer } from 'node:net';
import t, { type Test } from 'tap';
import { reserveForRun } from '../../../src/db/database-of-runs.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { listen } from '../../support/listen.ts';
import { containing } from '../../support/patterns.ts';
import { startService } from '../../support/service.ts';

const passedOn = new Set(['user', 'database', 'application_name', 'options']);
const tlsRequestBytes = 8;

async function startProxy(t: Test, connectionString: string): Promise<string> {
  const url = new URL(connectionString);
  const { hostname, port } = url;
  const proxy = createServer((near) => {
    const onStartup = (packet: Buffer): unknown => {
      if (packet.length === tlsRequestBytes) return near.once('data', onStartup).write('N');
      const far = connect(Number(port), hostname).on('error', () => near.destroy());
      near.once('close', () => far.destroy());
      far.write(withFewSettings(packet));
      let sentKey = false;
      far.on('data', (piece: Buffer) => {
        // BackendKeyData.
        const at = sentKey ? -1 : piece.indexOf('K\0\0\0\x0c');
        if (at !== -1) piece.writeInt32BE(-7, at + 5);
        sentKey ||= at !== -1;
      });
      return near.pipe(far).pipe(near);
    };
    near.once('data', onStartup);
  });
  url.host = `127.0.0.1:${await listen(t, proxy)}`;
  return url.href;
}

function withFewSettings(packet: Buffer): Buffer {
  const pairs = [...packet.toString('utf8', 8).matchAll(/([^\0]+)\0[^\0]*\0/g)];
  const kept = pairs.flatMap(([pair, name]) => (passedOn.has(name!) ? [pair] : [])).join('');
  const changed = Buffer.concat([packet.subarray(0, 8), Buffer.from(`${kept}\0`)]);
  changed.writeInt32BE(changed.length);
  return changed;
}

t.test('a run reserves a database behind the proxy, and a second run is refused', async (t) => {
  const url = await startProxy(t, (await createTestDatabase(t)).connectionString);
  const first = await reserveForRun(url);
  if (typeof first === 'string') return t.fail(first);
  t.equal(await reserveForRun(url), 'other_run');
  await first.release();
});

t.test('behind the proxy, a service works with German dates, and listens', async (t) => {
  const { connectionString, database } = await createTestDatabase(t);
  const name = new URL(connectionString).pathname.slice(1);
  await database.query(`alter database ${name} set DateStyle = 'German'`);
  await database.query(`alter database ${name} set TimeZone = 'Asia/Tokyo'`);
  const { client } = await startService(t, { databaseUrl: await startProxy(t, connectionString) });
  await client.putUpstream('api', 'http://127.0.0.1:1');
  const runAt = '2999-02-01T03:04:05.000Z';
  const { items } = await client.submit('api', [{ idempotency_key: 'later', path: '/', run_at: runAt }]);
  t.match(JSON.stringify(await client.job(items[0]!.job_id!)), containing(runAt));
  await eventually('a session that listens', async () => {
    const sessions = await database.query(
      `select from pg_stat_activity where datname = current_database() and application_name = 'sluice listen'`,
    );
    return sessions.length === 1;
  });
});

/** The user at the other end of real connections, by Linux's own tables. */
import { once } from 'node:events';
import * as fs from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import * as os from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';

const skip = process.platform !== 'linux' && 'only Linux has these tables';
const me = process.geteuid?.();

/** @param redirect gives the file to open in place of a table */
async function load(t: Test, redirect = (path: string, _count: number) => path, release = '6.1.0-18-amd64') {
  const opened: string[] = [];
  const { findOwner, refuseOtherUser } = await t.mockImport<typeof import('../../../src/system/connection-owner.ts')>(
    '../../../src/system/connection-owner.ts',
    {
      'node:fs/promises': { open: (path: string) => fs.open(redirect(path, opened.push(path))) },
      'node:os': { endianness: os.endianness, release: () => release },
    },
  );
  return { findOwner, refuseOtherUser, opened };
}

async function openConnection(t: Test, host = '127.0.0.1', target = host) {
  const server = createServer({ allowHalfOpen: true }).listen(0, host);
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, target);
  const [accepted] = (await once(server, 'connection')) as [Socket];
  server.close();
  t.teardown(() => {
    client.destroy();
    accepted.destroy();
  });
  return { client, accepted };
}

/** Writes a table with the client's row, in the columns of gVisor. */
async function writeTable(t: Test, { localPort, remotePort }: Socket, uid: number, inode: number): Promise<string> {
  const address = os.endianness() === 'LE' ? '0100007F' : '7F000001';
  const ends = [remotePort, localPort].map((port) => `${address}:${port!.toString(16).toUpperCase().padStart(4, '0')}`);
  const owner = `${String(uid).padStart(5)}        0 ${String(inode).padStart(8)}`;
  const path = join(t.testdir(), 'tcp');
  await fs.writeFile(
    path,
    `   1: ${ends.join(' ')} 01 00000000:00000000 00:00000000 00000000 ${owner} 1 0000000000000000 0 0 0 0 -1\n`,
  );
  return path;
}

t.test('the owner is found over IPv4, IPv6 and a mapped address', { skip }, async (t) => {
  const { findOwner } = await load(t);
  for (const [host, target] of [['127.0.0.1'], ['127.0.0.2'], ['::1'], ['127.0.0.1', '::ffff:127.0.0.1']]) {
    t.equal(await findOwner((await openConnection(t, host, target)).accepted), me, target ?? host);
  }
});

t.test('connections share a reading, and a known connection needs none', { skip }, async (t) => {
  const { findOwner, opened } = await load(t);
  const connections = await Promise.all(Array.from({ length: 5 }, () => openConnection(t)));
  const findAll = () => Promise.all(connections.map(({ accepted }) => findOwner(accepted)));
  t.strictSame(await findAll(), [me, me, me, me, me]);
  t.strictSame(await findAll(), [me, me, me, me, me]);
  t.strictSame(opened, ['/proc/net/tcp']);
});

t.test('a client that has closed its socket does not pass for root', { skip }, async (t) => {
  const { findOwner } = await load(t);
  const { client, accepted } = await openConnection(t);
  client.destroy();
  await once(accepted.resume(), 'end');
  t.equal(await findOwner(accepted), undefined);
});

t.test('a row that one reading has skipped is found by the next', { skip }, async (t) => {
  const { findOwner } = await load(t, (path, count) => (count === 1 ? '/dev/null' : path));
  t.equal(await findOwner((await openConnection(t)).accepted), me);
});

t.test('without the tables, the owner is unknown', { skip }, async (t) => {
  const { findOwner } = await load(t, (path) => `${path}-absent`);
  t.equal(await findOwner((await openConnection(t)).accepted), undefined);
});

t.test('a reading that fails does not spoil the next', { skip }, async (t) => {
  const { findOwner } = await load(t, (path, count) => (count === 1 ? `${path}/file` : path));
  const { accepted } = await openConnection(t);
  await t.rejects(findOwner(accepted), /ENOTDIR/);
  t.equal(await findOwner(accepted), me);
});

for (const [inode, owner] of [
  [2, 33],
  [123_456_789, 33],
  [0, undefined],
] as const) {
  t.test(`a table may pad its columns: inode ${inode}`, { skip }, async (t) => {
    const { accepted } = await openConnection(t);
    const table = await writeTable(t, accepted, 33, inode);
    t.equal(await (await load(t, () => table)).findOwner(accepted), owner);
  });
}

const wsl = '6.6.87.2-microsoft-standard-WSL2';

t.test('a client without a row gets in only in WSL, where it is a program of Windows', { skip }, async (t) => {
  for (const [release, isAdmitted] of [
    [wsl, true],
    ['4.4.0-19041-Microsoft', true],
    ['6.8.0-1021-azure', false],
  ] as const) {
    const { refuseOtherUser } = await load(t, () => '/dev/null', release);
    t.equal((await refuseOtherUser((await openConnection(t)).accepted)) === null, isAdmitted, release);
  }
});

t.test('WSL refuses another user of Linux, and a client that has closed its socket', { skip }, async (t) => {
  const other = (await openConnection(t)).accepted;
  const table = await writeTable(t, other, me! + 1, 2);
  t.match(await (await load(t, () => table, wsl)).refuseOtherUser(other), /another user/);
  const { client, accepted } = await openConnection(t);
  client.destroy();
  await once(accepted.resume(), 'end');
  t.match(await (await load(t, undefined, wsl)).refuseOtherUser(accepted), /does not show/);
});

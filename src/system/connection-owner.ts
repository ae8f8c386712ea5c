/**
 * Finds the user at the other end of a loopback connection. Linux lists both ends in /proc/net/tcp, or tcp6. This row says that
 * uid 33 has connected from 127.0.0.1:50000 to 127.0.0.1:3000:
 *
 *     sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt uid timeout inode
 *      7: 0100007F:C350 0100007F:0BB8 01 00000000:00000000 00:00000000 00000000  33       0 81234
 */
// cspell:ignore retrnsmt
import { open } from 'node:fs/promises';
import { type Socket, SocketAddress } from 'node:net';
import { endianness, release } from 'node:os';
import { codeOf } from './error-code.ts';

/** An IPv6 socket can also connect to 127.0.0.1, as Java's sockets do. Its row is then in the second table. */
const tables = ['/proc/net/tcp', '/proc/net/tcp6'];
/** Linux hands a table out page by page, and can skip a row if other connections close meanwhile. */
const maxReadings = 3;
/** A closed socket has the inode 0, and can show the uid 0 for any user, so it does not match. gVisor pads the columns. */
const openRow = /^\s*\d+:\s+(\w+):(\w+)\s+(\w+):(\w+)\s+(?:\S+\s+){4}(\d+)\s+\d+\s+[1-9]/;

const knownOwners = new WeakMap<Socket, number>();
/** The connections that wait for the next reading. All that arrive during one reading share the next. */
let waiting = new Set<string>();
let lastReading = Promise.resolve(new Map<string, number>());

/** Why a service without an API key refuses this connection. null: it is of this user or root, or the system is not Linux. */
export async function refuseOtherUser(socket: Socket): Promise<string | null> {
  if (process.platform !== 'linux') return null;
  const uid = await findOwner(socket);
  if (uid === 0 || uid === process.geteuid!()) return null;
  const sender =
    uid === undefined ? 'a user that /proc/net/tcp does not show' : `another user of this machine (uid ${uid})`;
  return `this request comes from ${sender}, and the service has no API key; start it with SLUICE_ADMIN_KEY, and send a key`;
}

/** The uid of the client. undefined: the client has closed its end, or Linux does not list that end. */
export async function findOwner(socket: Socket): Promise<number | undefined> {
  const ends = `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`;
  for (let readings = 0; readings < maxReadings && !knownOwners.has(socket); readings += 1) {
    if (waiting.size === 0) lastReading = lastReading.then(readOwners, readOwners);
    waiting.add(ends);
    const uid = (await lastReading).get(ends);
    if (uid !== undefined) knownOwners.set(socket, uid);
  }
  // In WSL's mirrored mode, an open connection without a row comes from Windows, where all users get in.
  const mayBeOfWindows = socket.readyState === 'open' && /microsoft/i.test(release());
  return mayBeOfWindows ? knownOwners.getOrInsert(socket, process.geteuid!()) : knownOwners.get(socket);
}

/** Stops at the last wanted row, because a busy machine has tens of thousands. */
async function readOwners(): Promise<Map<string, number>> {
  const wanted = waiting;
  waiting = new Set();
  const owners = new Map<string, number>();
  for (const path of tables) {
    await using table = await open(path).catch(ignoreAbsence);
    for await (const line of table?.readLines({ autoClose: false }) ?? []) {
      const row = openRow.exec(line);
      if (row === null) continue;
      const ends = `${decodeEnd(row[1]!, row[2]!)} ${decodeEnd(row[3]!, row[4]!)}`;
      if (wanted.has(ends)) owners.set(ends, Number(row[5]));
      if (owners.size === wanted.size) return owners;
    }
  }
  return owners;
}

/** A kernel without IPv6 has no second table, and a sandbox can hide both. */
function ignoreAbsence(error: unknown): undefined {
  if (!['ENOENT', 'EACCES'].includes(codeOf(error))) throw error;
}

/** Turns `0100007F` and `0BB8` into `127.0.0.1 3000`. A mapped address becomes the IPv4 address that the service sees. */
function decodeEnd(hexAddress: string, hexPort: string): string {
  const bytes = Buffer.from(hexAddress, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  const address =
    bytes.length === 4
      ? bytes.join('.')
      : new SocketAddress({ family: 'ipv6', address: bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:') }).address;
  return `${address.replace('::ffff:', '')} ${Number.parseInt(hexPort, 16)}`;
}

/** A name server for IPv4 addresses (RFC 1035, 4.1) that can fail or stay silent for single names. */
// cspell:ignore servfail
import type { Socket } from 'node:dgram';
import { isIPv4 } from 'node:net';

const headerBytes = 12;
const addressType = 1;
const codes = { ok: 0, failure: 2, noSuchName: 3 };

export class Resolver {
  /** The name in each question for an IPv4 address so far. */
  readonly asked: string[] = [];
  readonly #records = new Map<string, string>();

  constructor(socket: Socket) {
    socket.on('message', (query, { port, address }) => {
      const answer = this.#answer(query);
      if (answer !== undefined) socket.send(answer, port, address);
    });
  }

  /** @param record an address, `silent` or `servfail`. A name without a record does not exist */
  set(name: string, record: string): void {
    this.#records.set(name, record);
  }

  #answer(query: Buffer): Buffer | undefined {
    const labels: string[] = [];
    let at = headerBytes;
    for (; query[at]! > 0; at += query[at]! + 1) labels.push(query.toString('latin1', at + 1, at + 1 + query[at]!));
    const name = labels.join('.').toLowerCase();
    const wantsAddress = query.readUInt16BE(at + 1) === addressType;
    if (wantsAddress) this.asked.push(name);
    const record = this.#records.get(name);
    if (record === 'silent') return undefined;
    const code = record === undefined ? codes.noSuchName : isIPv4(record) ? codes.ok : codes.failure;
    const address = wantsAddress && code === codes.ok ? record!.split('.').map(Number) : undefined;
    return Buffer.concat([
      query.subarray(0, 2),
      Buffer.of(0x81, 0x80 | code, 0, 1, 0, address === undefined ? 0 : 1, 0, 0, 0, 0),
      query.subarray(headerBytes, at + 5),
      // The name of the question, its type and class, no time to live, and four bytes.
      Buffer.from(address === undefined ? [] : [0xc0, headerBytes, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...address]),
    ]);
  }
}

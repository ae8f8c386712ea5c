/**
 * Opens connections to one origin before their calls may start, and hands them to undici when it asks for one.
 *
 * Suppose that a server closes each connection after its response, and a handshake takes 150 ms. A permit is short, so
 * the connection should be open before it begins. `worker/connect-ahead.ts` says how many calls are *expected* soon,
 * and which are booked. A spare connection belongs to no call, so its failure is no outcome: the call opens its own.
 *
 * Some servers, such as the default worker of gunicorn, serve one connection at a time. So no connection stays silent
 * for long, and a call takes the oldest one instead of waiting behind it.
 *
 * The worker calls `expect` and `book`, which open the spares. undici gets its connections through `take`.
 */
// cspell:ignore gunicorn
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Clock } from '../../../system/clock.ts';

/** A faster handshake fits into the shortest permit, so it needs no spare connection. */
export const minHandshakeMs = 15;
/**
 * The same threshold for evenly spaced calls. Such a call first waits for its gap after the previous call, and only
 * then connects. So even a short handshake would widen the gap.
 */
const minHandshakeInGapMs = 1;
/** How many durations of handshakes are kept. The handshakes of a burst delay each other, so this exceeds a burst. */
const recentHandshakes = 64;
/** An open connection waits this long for its first request, or for twice the time of a handshake if that is longer. */
export const maxSilentMs = 250;
/**
 * That wait is repeated up to this many times if the connection's call is still expected. The same holds after a
 * connection was closed too early, before its call came.
 */
const maxWaits = 5;
/** Assumed until a handshake has ended. */
const unknownHandshakeMs = 1_000;

interface Spare {
  /** null: it has failed. */
  readonly opening: Promise<Socket | null>;
  /** undefined: it is still opening. */
  socket?: Socket | undefined;
}

export class SpareConnections {
  /** How many connections calls have asked for. */
  taken = 0;
  /** Calls that wait for their booked start. */
  booked = 0;
  /** The duration of the first handshake. Later ones can be shorter, because they resume its TLS session. */
  firstHandshakeMs: number | undefined;
  /** When a handshake last succeeded. */
  connectedAtMs = -Infinity;
  /**
   * From when the origin counts as unreachable: the time of a failed handshake, or the time at which a running one
   * becomes overdue. A successful handshake resets it to Infinity.
   */
  failsAtMs = Infinity;
  readonly #clock: Clock;
  readonly #connect: () => Promise<Socket>;
  readonly #callsInProgress: () => number;
  /** The oldest first. */
  readonly #spares = new Set<Spare>();
  /** Connections that undici has, each with a test of whether a request was written to it. */
  readonly #given = new Map<Socket, () => boolean>();
  #handshakesMs: number[] = [];
  #expected = 0;
  #responses = 0;
  /**
   * The server seems to keep connections alive, so no spares are needed: since the last response, no used connection
   * has closed, and no call has had to open its own.
   */
  #keepsConnections = false;
  /** A spare has failed or was not used, and no call has come since. No more are opened until a call comes. */
  #hasGivenUp = false;
  /** Since the last response, a connection was given to undici and closed unused, as after its permit had expired. */
  #hasClosedUnused = false;
  #isClosed = false;

  constructor(clock: Clock, connect: () => Promise<Socket>, callsInProgress: () => number) {
    this.#callsInProgress = callsInProgress;
    this.#clock = clock;
    this.#connect = connect;
  }

  /** The fastest of the recent handshakes. undefined: none has ended. */
  get handshakeMs(): number | undefined {
    return this.#handshakesMs.length === 0 ? undefined : Math.min(...this.#handshakesMs);
  }

  /** Whether the next calls should get spare connections. */
  get isWanted(): boolean {
    return !this.#keepsConnections && !this.#hasGivenUp && !this.#isClosed;
  }

  /** Prepares for this many calls, besides the booked ones. */
  expect(calls: number): void {
    this.#expected = Math.max(0, calls);
    this.#openMissing(minHandshakeMs);
  }

  /**
   * Prepares for a booked call. Returns the function to call when its start time has come.
   * @param keepsGap the call is evenly spaced
   */
  book(keepsGap = false): () => void {
    this.booked += 1;
    this.#expected = Math.max(0, this.#expected - 1);
    this.#hasGivenUp = false;
    this.#openMissing(keepsGap ? minHandshakeInGapMs : minHandshakeMs);
    return () => {
      this.booked -= 1;
    };
  }

  /** A connection for a call: a spare one, or else a new one. */
  async take(): Promise<Socket> {
    this.taken += 1;
    this.#hasGivenUp = false;
    const spares = [...this.#spares];
    const spare = spares.find(({ socket }) => socket !== undefined) ?? spares[0];
    this.#keepsConnections &&= spare !== undefined;
    if (spare === undefined) return this.#give(await this.#open());
    this.#spares.delete(spare);
    const socket = await spare.opening;
    if (socket !== null && isUntouched(socket)) return this.#give(socket);
    socket?.destroy();
    if (this.#isClosed) throw new Error('the route is closed');
    return this.#give(await this.#open());
  }

  /** A call has its response. If the server does not keep the connection, its end follows. */
  answered(): void {
    this.#responses += 1;
    this.#keepsConnections = true;
    this.#hasClosedUnused = false;
  }

  close(): void {
    this.#isClosed = true;
    for (const { socket } of this.#spares) socket?.destroy();
  }

  /** How many spare connections the booked and the expected calls need. */
  get #needed(): number {
    // Open connections without a call reduce the need. If undici has several, it may skip one that was never used, so
    // only the used ones count then.
    const open = [...this.#given.values()].filter((wasUsed) => this.#given.size === 1 || wasUsed()).length;
    return this.booked + this.#expected - Math.max(0, open - this.#callsInProgress());
  }

  #openMissing(minMs: number): void {
    if (!this.isWanted || (this.handshakeMs ?? Infinity) < minMs) return;
    for (let missing = this.#needed - this.#spares.size; missing > 0; missing--) void this.#add();
  }

  async #open(): Promise<Socket> {
    const sinceMs = this.#clock.monotonicMs();
    this.failsAtMs = Math.min(this.failsAtMs, sinceMs + maxSilentMs + 2 * (this.handshakeMs ?? unknownHandshakeMs));
    const socket = await this.#connect().catch((error: unknown) => {
      this.failsAtMs = this.#clock.monotonicMs();
      throw error;
    });
    this.failsAtMs = Infinity;
    this.connectedAtMs = this.#clock.monotonicMs();
    this.#handshakesMs = [this.connectedAtMs - sinceMs, ...this.#handshakesMs].slice(0, recentHandshakes);
    this.firstHandshakeMs ??= this.handshakeMs;
    return socket;
  }

  /** Opens one spare connection, and closes it again if no call takes it in time. */
  async #add(): Promise<void> {
    const spare: Spare = { opening: this.#open().catch(() => null) };
    const responses = this.#responses;
    this.#spares.add(spare);
    const socket = await spare.opening;
    spare.socket = socket?.on('error', () => undefined);
    for (let waits = 0; socket?.readable && waits < maxWaits && this.#spares.has(spare) && !this.#isClosed; waits++) {
      // After the first wait, keep only the oldest spares, as many as calls are still to come.
      if (waits > 0 && [...this.#spares].indexOf(spare) >= this.#needed) break;
      await this.#waitForRequest(socket, 1);
    }
    if (!this.#spares.delete(spare)) return;
    socket?.destroy();
    this.#hasGivenUp = responses === this.#responses;
  }

  /** Hands a connection to undici, and watches whether it is used and whether the server closes it. */
  #give(socket: Socket): Socket {
    // A server of HTTP/2 keeps its connections, and speaks first.
    if ((socket as TLSSocket).alpnProtocol === 'h2') return socket;
    const { bytesWritten } = socket;
    const wasUsed = () => socket.bytesWritten > bytesWritten;
    this.#given.set(socket, wasUsed);
    socket.once('close', () => {
      this.#given.delete(socket);
      if (wasUsed()) this.#keepsConnections = false;
    });
    // If the call's permit has expired, nothing is written, and undici would keep the silent connection for seconds.
    void this.#waitForRequest(socket, this.#hasClosedUnused ? maxWaits : 1).then(() => {
      if (wasUsed()) return;
      this.#hasClosedUnused = true;
      socket.destroy();
    });
    return socket;
  }

  /** Sleeps for the time that a connection may stay silent, `waits` times over. Ends early if the connection closes. */
  async #waitForRequest(socket: Socket, waits: number): Promise<void> {
    const closed = new AbortController();
    const onClose = () => closed.abort('closed');
    socket.once('close', onClose);
    await this.#clock.sleep(waits * Math.max(maxSilentMs, 2 * this.handshakeMs!), closed.signal);
    socket.off('close', onClose);
  }
}

/** The server has neither closed the connection nor sent anything, such as a 408. */
function isUntouched(socket: Socket): boolean {
  return socket.readable && socket.writable && socket.readableLength === 0;
}

/**
 * The connections of one route that are opened before their calls have a permit. `src/engine/worker/connect-ahead.ts` says
 * how many are needed. A spare connection belongs to no call, so its failure is no outcome: the call opens its own.
 *
 * Some servers, such as the default worker of gunicorn, serve one connection at a time. So no spare connection stays silent for
 * long, and a call takes the oldest one instead of waiting behind it.
 */
// cspell:ignore gunicorn
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Clock } from '../../../system/clock.ts';

/** A faster handshake fits into the shortest permit. */
const minHandshakeMs = 15;
/** A call that keeps a gap connects only after it, so each longer handshake would widen that gap. */
const minHandshakeInGapMs = 1;
/** More than a burst of calls has, because its handshakes delay each other. */
const recentHandshakes = 64;
/** How long an open connection may wait for its first request. */
export const maxSilentMs = 250;
/**
 * A handshake can outlast its permit. Its connection then waits for the job's next try as long as so many handshakes, and longer
 * if the last one has waited in vain.
 */
const patientHandshakes = { atFirst: 2, again: 10 };
/** Any replica may get the next start of a pace. One that has prepared so often in vain leaves the starts to the others. */
const maxWastedUnderPace = 16;

interface Spare {
  /** null: it has failed. */
  readonly opening: Promise<Socket | null>;
  /** undefined: it is still opening. */
  socket?: Socket;
  /** An estimate, while it is still opening. */
  opensAtMs: number;
  /** It is closed as soon as it opens, unless a call has taken it. */
  isAbandoned?: boolean;
}

export class SpareConnections {
  /** How many connections calls have asked for. */
  taken = 0;
  /** Calls that wait for their booked start. */
  booked = 0;
  readonly #clock: Clock;
  readonly #connect: () => Promise<Socket>;
  readonly #callsInProgress: () => number;
  /** The oldest first. */
  readonly #spares = new Set<Spare>();
  /** Connections that undici has, each with a test of whether a request was written to it. */
  readonly #given = new Map<Socket, () => boolean>();
  #handshakesMs: number[] = [];
  #lastCount = 0;
  /** Since the last response, a used connection has closed, or a call has had to open its own. */
  #isWanted = false;
  /** A spare connection was wasted since then, and no call was booked. */
  #hasGivenUp = false;
  /** Spare connections that have closed in silence since the last call, and how many may. */
  #wasted = 0;
  #mayWaste = 0;
  /** An unused connection was closed since the last response. */
  #hasClosedUnused = false;
  #isClosed = false;

  constructor(clock: Clock, connect: () => Promise<Socket>, callsInProgress: () => number) {
    this.#callsInProgress = callsInProgress;
    this.#clock = clock;
    this.#connect = connect;
  }

  /** The fastest of the recent handshakes. null: spare connections are of no use now. */
  get handshakeMs(): number | null {
    return this.#savesMs(minHandshakeMs) ? Math.min(...this.#handshakesMs) : null;
  }

  /**
   * Prepares for this many more calls. A surplus is closed only at the second time, because admitted calls may be on their way.
   * @param pacedAtMs the start times of the paced calls among them
   */
  expect(calls: number, pacedAtMs: readonly number[] = []): void {
    if (calls > 0) this.#mayWaste = pacedAtMs.length > 0 ? maxWastedUnderPace : 0;
    const count = this.#openFor(this.booked + Math.max(0, calls), pacedAtMs);
    this.#trim(Math.max(count, this.#lastCount));
    this.#lastCount = count;
  }

  /** Prepares for a call that surely comes. Returns the function that ends its wait. */
  book(keepsGap = false): () => void {
    this.booked += 1;
    this.#hasGivenUp = false;
    for (const spare of this.#spares) spare.isAbandoned = false;
    const minMs = keepsGap ? minHandshakeInGapMs : minHandshakeMs;
    if (this.#savesMs(minMs)) this.#openFor(this.booked, [], minMs);
    return () => {
      this.booked -= 1;
    };
  }

  /** A connection for a call: a spare one, or else a new one. */
  async take(): Promise<Socket> {
    this.taken += 1;
    this.#wasted = 0;
    const spares = [...this.#spares];
    const spare = spares.find(({ socket }) => socket !== undefined) ?? spares[0];
    this.#isWanted ||= spare === undefined;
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
    this.#isWanted = false;
    this.#hasClosedUnused = false;
  }

  close(): void {
    this.#isClosed = true;
    this.#giveUp();
  }

  /** Returns how many spare connections these calls need. */
  #openFor(calls: number, pacedAtMs: readonly number[], minMs = minHandshakeMs): number {
    const used = [...this.#given.values()].filter((wasUsed) => wasUsed()).length;
    const idle = Math.max(0, used - this.#callsInProgress());
    const needed = Math.max(0, calls - idle);
    const count = needed + this.#countTooEarly(needed, pacedAtMs);
    while (this.#spares.size < count && this.#savesMs(minMs)) this.#add();
    return count;
  }

  /** The spare connections that will close before a start can use them, as when another replica has got their call. */
  #countTooEarly(calls: number, pacedAtMs: readonly number[]): number {
    const latestFirst = pacedAtMs.toSorted((one, other) => other - one);
    let unserved = calls;
    let tooEarly = 0;
    for (const { opensAtMs } of this.#spares) {
      if (opensAtMs + maxSilentMs < (latestFirst[unserved - 1] ?? -Infinity)) tooEarly += 1;
      else unserved -= 1;
    }
    return tooEarly;
  }

  /** Whether a spare connection would now save a call this much time. */
  #savesMs(minMs: number): boolean {
    if (!this.#isWanted || this.#hasGivenUp || this.#isClosed || this.#handshakesMs.length === 0) return false;
    return Math.min(...this.#handshakesMs) >= minMs;
  }

  async #open(): Promise<Socket> {
    const sinceMs = this.#clock.monotonicMs();
    const socket = await this.#connect();
    this.#handshakesMs = [this.#clock.monotonicMs() - sinceMs, ...this.#handshakesMs].slice(0, recentHandshakes);
    return socket;
  }

  #add(): void {
    const spare: Spare = {
      opensAtMs: this.#clock.monotonicMs() + Math.min(...this.#handshakesMs),
      opening: this.#open().then(
        (socket) => this.#hold(spare, socket),
        () => {
          if (this.#spares.delete(spare)) this.#giveUp();
          return null;
        },
      ),
    };
    this.#spares.add(spare);
  }

  /** Keeps a connection that has opened, unless a call already waits for it. */
  #hold(spare: Spare, socket: Socket): Socket {
    spare.socket = socket.on('error', () => undefined);
    spare.opensAtMs = this.#clock.monotonicMs();
    if (this.#spares.has(spare) && spare.isAbandoned) this.#drop(spare);
    if (this.#spares.has(spare))
      this.#afterSilence(socket, maxSilentMs, () => {
        if (!this.#spares.has(spare)) return;
        this.#drop(spare);
        this.#wasted += 1;
        if (this.#wasted > this.#mayWaste) this.#giveUp();
      });
    return socket;
  }

  /** Opens no more until a used connection closes or a call is booked, so that a wrong forecast or a failing server costs only one round. */
  #giveUp(): void {
    this.#hasGivenUp = true;
    const kept = this.#isClosed ? 0 : this.booked;
    this.#trim(kept);
    // Otherwise, a server that shakes hands with one after the other would wait for each in turn.
    for (const spare of [...this.#spares].slice(kept)) spare.isAbandoned = true;
  }

  /** Closes the newest. A handshake cannot be cancelled, so it counts until it ends. */
  #trim(count: number): void {
    for (const spare of [...this.#spares].slice(count)) if (spare.socket !== undefined) this.#drop(spare);
  }

  #drop(spare: Spare): void {
    this.#spares.delete(spare);
    spare.socket?.destroy();
  }

  #give(socket: Socket): Socket {
    // A server of HTTP/2 keeps its connections, and speaks first.
    if ((socket as TLSSocket).alpnProtocol === 'h2') return socket;
    const { bytesWritten } = socket;
    const wasUsed = () => socket.bytesWritten > bytesWritten;
    this.#given.set(socket, wasUsed);
    socket.once('close', () => {
      this.#given.delete(socket);
      if (wasUsed()) [this.#isWanted, this.#hasGivenUp] = [true, false];
    });
    const handshakes = this.#hasClosedUnused ? patientHandshakes.again : patientHandshakes.atFirst;
    const patientMs = handshakes * Math.min(...this.#handshakesMs);
    // The permit may have expired. undici would then keep the connection for seconds, and can pass it over.
    this.#afterSilence(socket, Math.max(maxSilentMs, patientMs), () => {
      if (wasUsed()) return;
      this.#hasClosedUnused = true;
      this.#hasGivenUp = false;
      socket.destroy();
    });
    return socket;
  }

  /** Calls back after this time, or as soon as the connection has closed. */
  #afterSilence(socket: Socket, ms: number, then: () => void): void {
    const closed = new AbortController();
    socket.once('close', () => closed.abort('closed'));
    void this.#clock.sleep(ms, closed.signal).then(then);
  }
}

/** The server has neither closed the connection nor sent anything, such as a 408. */
function isUntouched(socket: Socket): boolean {
  return socket.readable && socket.writable && socket.readableLength === 0;
}

/**
 * Hints between the processes of a fleet that there may be work. `notifyWorkers` is called after the commit that made the work.
 *
 * A hint is never part of that transaction, because PostgreSQL commits transactions with a NOTIFY one at a time, on the whole
 * server. Each process sends at most one hint per `mergeMs`.
 * Hints can be lost while a connection is down. So the callbacks are also called after every connect, and workers poll.
 *
 * The same connection receives the recalls of booked calls, which `fn.recall` sends.
 */
import { randomUUID } from 'node:crypto';
import type pg from 'pg';
import { z } from 'zod';
import type { Clock } from '../system/clock.ts';
import { deadlines } from '../system/deadlines.ts';
import type { Logger } from '../system/logger.ts';
import { Client } from './client.ts';
import { clientConfig } from './client-config.ts';
import type { Database } from './database.ts';
import type { DatabaseUrl } from './database-url.ts';
import { isReadOnly } from './error-meaning.ts';
import { isServerReadOnly, selectOptionalSettings } from './settings.ts';

const channel = 'sluice_work';
const recallChannel = 'sluice_recall';
const mergeMs = 50;
/** About the time of a claim. A hint would compete with the claim of this process, which usually takes the job anyway. */
const ownClaimMs = 5;
const firstPauseMs = 100;
const longestPauseMs = 5_000;

/** For use cases that can make work: to be called after their commit. */
export interface WorkHints {
  readonly notifyWorkers?: Notices['notifyWorkers'] | undefined;
}

/** Which booked calls must go back. A missing member matches any call. An empty partition key matches calls without one. */
const recallSchema = z
  .object({ upstreams: z.array(z.string()), partitionKey: z.string(), laneId: z.number() })
  .partial();
export type Recall = z.infer<typeof recallSchema>;

export interface Recalls {
  readonly isListening: boolean;
  /** The loss of the connection recalls all booked calls. */
  onRecall(callback: (recall: Recall) => void): void;
}

export interface NoticesOptions {
  /** Sends the hints. */
  readonly database: Database;
  /** For the connection that listens, which needs a session of its own; undefined: there is none, and workers poll. */
  readonly connectionString: DatabaseUrl | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
  /** A firewall can drop a connection in silence, so it is tested at this interval. A test may take half as long. */
  readonly heartbeatMs?: number;
}

export class Notices implements Recalls {
  readonly #options: NoticesOptions;
  /** Names the sender. */
  readonly #payload = randomUUID();
  readonly #onWork: Array<() => void> = [];
  readonly #onRecall: Array<(recall: Recall) => void> = [];
  /** This process has a worker. */
  #claims = false;
  #isListening = false;
  readonly #stopping = new AbortController();
  #listening: Promise<void> | undefined;
  #sending: Promise<void> | undefined;
  /** Work has come since the last hint was sent. */
  #unsent = false;
  /** The next hint also wakes this process. */
  #wakesSelf = false;

  constructor(options: NoticesOptions) {
    this.#options = options;
  }

  get isListening(): boolean {
    return this.#isListening;
  }

  onRecall(callback: (recall: Recall) => void): void {
    this.#onRecall.push(callback);
  }

  /** Called when there may be work, from this process or another one. `claims` false: the callback only watches. */
  onWork(callback: () => void, { claims = true } = {}): void {
    this.#claims ||= claims;
    this.#onWork.push(callback);
  }

  /**
   * Work was committed: wakes this process at once, and the others with the next hint. With `moreFollows`, this process waits
   * for that hint too, because a few large claims cost far less than many small ones.
   */
  readonly notifyWorkers = ({ moreFollows = false } = {}): void => {
    this.#wakesSelf = moreFollows;
    if (!moreFollows) this.#call(this.#onWork);
    this.#unsent = true;
    this.#sending ??= this.#send().finally(() => {
      this.#sending = undefined;
    });
  };

  /** Starts to listen. Resolves after the first attempt, successful or not; attempts go on until `stop`. */
  async start(): Promise<void> {
    const { connectionString } = this.#options;
    if (connectionString === undefined) return;
    await new Promise<void>((attempted) => {
      this.#listening = this.#listen(connectionString, attempted);
    });
  }

  /** Sends the last hint, if one is due, and stops listening. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([this.#listening, this.#sending]);
  }

  async #send(): Promise<void> {
    const { database, clock, logger } = this.#options;
    if (this.#claims && !this.#wakesSelf) await clock.sleep(ownClaimMs, this.#stopping.signal);
    while (this.#unsent) {
      this.#unsent = false;
      if (this.#wakesSelf) this.#call(this.#onWork);
      await database
        .query('select pg_notify($1, $2)', [channel, this.#payload], 'hint-at-work')
        .catch((err: unknown) =>
          logger.debug({ err }, 'a notification of new work was not sent; other processes poll'),
        );
      await clock.sleep(mergeMs, this.#stopping.signal);
    }
  }

  async #listen(connectionString: DatabaseUrl, attempted: () => void): Promise<void> {
    const { logger, clock } = this.#options;
    const { signal } = this.#stopping;
    let failures = 0;
    while (!signal.aborted) {
      try {
        await this.#listenOnce(connectionString, () => {
          failures = 0;
          attempted();
        });
      } catch (err) {
        if (failures === 0) logger.warn({ err }, 'notifications of PostgreSQL are lost for now; polling goes on');
        failures += 1;
        attempted();
        // A standby refuses LISTEN, and may stay one for long.
        if (isReadOnly(err)) await clock.sleep(longestPauseMs, signal);
      }
      const pauseMs = Math.min(longestPauseMs, firstPauseMs * 2 ** Math.min(failures, 10));
      // With jitter, so that the processes of a fleet do not all reconnect at once.
      await clock.sleep(pauseMs * (0.5 + Math.random() / 2), signal);
    }
  }

  /** Uses one connection from its start to its end. Returns when stopped or at a read-only server, and throws when it fails. */
  async #listenOnce(connectionString: DatabaseUrl, onListening: () => void): Promise<void> {
    const { database, clock, heartbeatMs = 2 * deadlines.pingMs } = this.#options;
    const client = new Client({
      // A pooler in session mode can listen, but refuses settings at the start.
      ...clientConfig(connectionString, 'sluice listen', { pooled: true }),
      query_timeout: heartbeatMs / 2,
    });
    const wake = new AbortController();
    let lost: Error | undefined;
    client.on('error', (error) => {
      lost = error;
      wake.abort();
    });
    client.on('end', () => wake.abort());
    client.on('notification', ({ channel: heardOn, payload = '' }) => {
      if (heardOn === recallChannel) this.#recall(parseRecall(payload));
      else if (payload !== this.#payload) this.#call(this.#onWork);
    });
    try {
      await client.connect();
      const settings = selectOptionalSettings(database.leaseSeconds);
      await client.query(`SET idle_session_timeout = 0; ${settings}; LISTEN ${recallChannel}; LISTEN ${channel}`);
      this.#isListening = true;
      onListening();
      this.#call(this.#onWork);
      while (!this.#stopping.signal.aborted) {
        await clock.sleep(heartbeatMs, AbortSignal.any([wake.signal, this.#stopping.signal]));
        if (this.#stopping.signal.aborted) return;
        if (wake.signal.aborted) throw lost ?? new Error('the connection that listens has ended');
        // After a switchover, the hints are sent on another server.
        if ((await checkSession(client)).isReadOnly) return;
      }
    } finally {
      const wasListening = this.#isListening;
      this.#isListening = false;
      if (wasListening) this.#recall({});
      // If a statement still waits for its answer, this cuts the socket, so a dead connection cannot delay it.
      await client.end().catch(() => undefined);
    }
  }

  #recall(recall: Recall): void {
    for (const callback of this.#onRecall) callback(recall);
  }

  #call(callbacks: ReadonlyArray<() => void>): void {
    for (const callback of callbacks) callback();
  }
}

/** A payload that this version cannot read recalls all booked calls, which is always safe. */
function parseRecall(payload: string): Recall {
  try {
    return recallSchema.parse(JSON.parse(payload));
  } catch {
    return {};
  }
}

/** Asks the session itself, because a connection pooler may have switched sessions. */
async function checkSession(client: pg.Client): Promise<{ isReadOnly: boolean }> {
  const { rows } = await client.query<{ channel: string; isReadOnly: boolean }>(
    `SELECT pg_listening_channels() AS channel, ${isServerReadOnly} AS "isReadOnly"`,
  );
  const listening = rows.find((row) => row.channel === channel);
  if (listening === undefined) throw new Error(`the session no longer listens on ${channel}`);
  return listening;
}

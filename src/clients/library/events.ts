/**
 * Server-Sent Events of a batch. After a broken connection, it continues after the last event, and tries for some minutes while
 * the service does not respond. If the service ends the events again and again, it gives up after a few attempts.
 */
import { createParser, type EventSourceMessage } from 'eventsource-parser';
import { SluiceConnectionError } from './errors.ts';
import { piecesOf } from './ndjson.ts';
import { Patience, type PatienceOptions } from './patience.ts';
import { pause, waitMs } from './retries.ts';
import type { CallOptions, Transport } from './transport.ts';

/** An event with its parsed `data`. */
export interface ServerEvent {
  readonly type: string;
  readonly id: string | undefined;
  readonly data: unknown;
}

export interface FollowOptions extends CallOptions, PatienceOptions {
  /** The id of the last received event. */
  readonly lastEventId?: string | undefined;
  /** false: leaves out the `job` events, which saves the service work. */
  readonly jobs?: boolean | undefined;
}

/** Ends after an event of the type `last`, or if the service responds with 204. */
export async function* followEvents(
  transport: Transport,
  path: string,
  last: string,
  { lastEventId, ...options }: FollowOptions,
): AsyncGenerator<ServerEvent> {
  const { signal } = options;
  const patience = new Patience(options);
  let seen = lastEventId;
  let empty = 0;
  let retryMs: number | undefined;
  for (;;) {
    try {
      const connection = connect(transport, path, seen, signal, (ms) => {
        retryMs = ms;
      });
      for await (const event of connection) {
        if (event === 'nothing more') return;
        patience.restored();
        empty = 0;
        if (event.id !== undefined) seen = event.id;
        yield event;
        if (event.type === last) return;
      }
    } catch (error) {
      await patience.wait(error);
      continue;
    }
    empty += 1;
    if (empty >= transport.attempts) {
      throw new SluiceConnectionError(`GET ${path}: the event stream keeps closing before the batch has ended`);
    }
    await pause(waitMs(empty, retryMs), signal);
  }
}

async function* connect(
  transport: Transport,
  path: string,
  lastEventId: string | undefined,
  signal: AbortSignal | undefined,
  onRetry: (ms: number) => void,
): AsyncGenerator<ServerEvent | 'nothing more'> {
  const stop = new AbortController();
  const ended = AbortSignal.any([stop.signal, signal ?? []].flat());
  try {
    const response = await transport.once('GET', path, {
      headers: {
        accept: 'text/event-stream',
        ...(lastEventId === undefined ? {} : { 'last-event-id': lastEventId }),
      },
      signal: ended,
    });
    await transport.checked('GET', path, response, ended);
    if (response.status === 204) {
      yield 'nothing more';
      return;
    }
    const messages: EventSourceMessage[] = [];
    const parser = createParser({ onEvent: (message) => messages.push(message), onRetry });
    const decoder = new TextDecoder();
    try {
      for await (const piece of piecesOf(response.body)) {
        parser.feed(decoder.decode(piece, { stream: true }));
        for (const { event = 'message', id, data } of messages.splice(0)) {
          yield { type: event, id, data: JSON.parse(data) as unknown };
        }
      }
    } catch (error) {
      throw transport.connectionError(`GET ${path}`, error);
    }
  } finally {
    stop.abort();
  }
}

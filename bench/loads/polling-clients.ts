/** Clients that each poll one batch, with a pause after each response, as the README tells them to. */
import { setMaxListeners } from 'node:events';
import { Client } from 'undici';
import { systemClock as clock } from '../../src/system/clock.ts';

export interface Polling {
  readonly url: string;
  readonly apiKey: string;
  readonly pauseMs: number;
  /** Gives a client its next batch after a conclusion. Default: it keeps polling the same batch. */
  readonly submitNext?: (client: number) => Promise<string>;
}

export interface Poll {
  readonly endedMs: number;
  readonly tookMs: number;
  readonly hasFailed: boolean;
}

interface Progress {
  readonly conclusion: string | null;
}

/** The clients begin one by one within a pause. @returns a function that stops them, and gives their polls */
export function startPolling(batchIds: readonly string[], polling: Polling): () => Promise<Poll[]> {
  const { url, apiKey, pauseMs, submitNext } = polling;
  const polls: Poll[] = [];
  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  const clients = batchIds.map(async (firstId, nth) => {
    const connection = new Client(url, { headersTimeout: 30_000 });
    let batchId = firstId;
    await clock.sleep((nth * pauseMs) / batchIds.length, stopping.signal);
    while (!stopping.signal.aborted) {
      const startMs = clock.monotonicMs();
      const batch = await readBatch(connection, apiKey, batchId).catch(() => undefined);
      const endedMs = clock.monotonicMs();
      polls.push({ endedMs, tookMs: endedMs - startMs, hasFailed: batch === undefined });
      if (batch?.conclusion && submitNext) batchId = await submitNext(nth);
      await clock.sleep(pauseMs, stopping.signal);
    }
    await connection.close();
  });
  return async () => {
    stopping.abort();
    await Promise.all(clients);
    return polls;
  };
}

async function readBatch(connection: Client, apiKey: string, batchId: string): Promise<Progress | undefined> {
  const headers = { authorization: `Bearer ${apiKey}` };
  const { statusCode, body } = await connection.request({ method: 'GET', path: `/v1/batches/${batchId}`, headers });
  const batch = (await body.json()) as Progress;
  return statusCode === 200 ? batch : undefined;
}

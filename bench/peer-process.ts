/** Starts another job queue in a process of its own (`peers/main.js`) and tells it what to do. */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { BenchItem } from './calls-to-make.ts';

export interface PeerOptions {
  /** The file under `peers` that knows it. */
  readonly peer: string;
  readonly settings: Readonly<Record<string, number | boolean>>;
  /** Calls in flight. */
  readonly slots: number;
  /** It stores the body of each response, as text. */
  readonly keepsResponses?: boolean;
  readonly upstreamUrl: string;
  /** The URL of its PostgreSQL database or of its Redis. */
  readonly storeUrl: string;
}

export interface PeerProcess {
  readonly pid: number;
  /** Hands the items over, so that `insert` does not pay for that. */
  load(items: readonly BenchItem[]): Promise<void>;
  insert(): Promise<void>;
  /** Starts workers that run until the process ends. */
  work(): Promise<void>;
  /** Stores each loaded item by itself. */
  sendEach(senders: number): Promise<void>;
  /** Resolves when all are done and the workers have stopped. Gives the milliseconds from the first fetch to the last stored result. */
  drain(count: number): Promise<number>;
  close(): Promise<void>;
}

interface Reply {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
}

const folder = fileURLToPath(new URL('peers/', import.meta.url));

/** Rejects where it ends before it is ready; whatever waits when it ends later rejects, too. */
export async function startPeer(options: PeerOptions): Promise<PeerProcess> {
  const child = fork(`${folder}main.js`, [JSON.stringify(options)], {
    execArgv: ['--no-deprecation'],
    serialization: 'advanced',
  });
  const waiting = new Map<number, { resolve: (value: unknown) => void; reject: (error: Error) => void }>();
  let lastId = 0;
  const answered = (id: number) => new Promise<unknown>((resolve, reject) => waiting.set(id, { resolve, reject }));
  child.on('message', ({ id, value, error }: Reply) => {
    const asked = waiting.get(id);
    waiting.delete(id);
    if (error === undefined) asked?.resolve(value);
    else asked?.reject(new Error(`${options.peer}: ${error}`));
  });
  const ended = new Promise<void>((resolve) => {
    child.once('exit', (code, signal) => {
      for (const { reject } of waiting.values()) reject(new Error(`${options.peer} ended (${signal ?? code})`));
      waiting.clear();
      resolve();
    });
  });
  const ask = (call: object): Promise<unknown> => {
    lastId += 1;
    const answer = answered(lastId);
    child.send({ ...call, id: lastId });
    return answer;
  };
  await answered(0);
  return {
    pid: child.pid!,
    load: (items) => ask({ call: 'load', items }) as Promise<void>,
    insert: () => ask({ call: 'insert' }) as Promise<void>,
    work: () => ask({ call: 'work' }) as Promise<void>,
    sendEach: (senders) => ask({ call: 'sendEach', senders }) as Promise<void>,
    drain: (count) => ask({ call: 'drain', count }) as Promise<number>,
    async close() {
      if (child.connected) child.disconnect();
      await ended;
    },
  };
}

/**
 * Makes the OpenAPI document when it is first asked for, once in a process. @fastify/swagger needs about a second without a break,
 * and the shortest lease lasts no longer. So it runs in a thread, while this event loop renews the lease and starts calls on time.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { openApiText } from './thread.ts';

let document: ReturnType<typeof openApiText> | undefined;

export function readOpenApi(): Promise<string> {
  document ??= once(new Worker(new URL(`./thread${import.meta.url.slice(-3)}`, import.meta.url)), 'message').then(
    ([text]) => text,
    (error: unknown) => {
      document = undefined;
      throw error;
    },
  );
  return document;
}

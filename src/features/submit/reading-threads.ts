/**
 * Threads that read and write large JSON texts. Parsing 16 MiB takes up to a second and must not hold up other requests. Threads
 * are started when they are first needed, and serve tenants in turn.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { ProblemError } from '../../system/errors.ts';
import { FairTurns } from '../../system/fair-turns.ts';
import type { Call, Functions, Result } from './reading-thread.ts';

/** A text can be made to take some seconds. A tenant that sends such texts has one thread, and leaves the other free. */
const maxThreads = 2;
/** With a smaller heap than the default, V8 collects garbage earlier. No text within the limits comes near this size. */
const resourceLimits = { maxYoungGenerationSizeMb: 12, maxOldGenerationSizeMb: 512 };

/** Runs a function of the thread. `moved` is transferred, so the caller can no longer use it. */
export type Ask = <K extends keyof Functions>(
  name: K,
  args: Parameters<Functions[K]>,
  moved?: ArrayBuffer[],
) => Promise<ReturnType<Functions[K]>>;

export class ReadingThreads {
  readonly #turns = new FairTurns(maxThreads, 1);
  readonly #idle: Worker[] = [];

  async close(): Promise<void> {
    await Promise.all(this.#idle.map((thread) => thread.terminate()));
  }

  async lend<T>(tenant: string, use: (ask: Ask) => Promise<T>): Promise<T> {
    return this.#turns.run(tenant, async () => {
      const entry = new URL(`./reading-thread${import.meta.url.slice(-3)}`, import.meta.url);
      const thread = this.#idle.pop() ?? new Worker(entry, { resourceLimits });
      thread.ref();
      let failed = false;
      const ask = async (name: Call['name'], args: readonly unknown[], moved: ArrayBuffer[] = []) => {
        thread.postMessage({ name, args } satisfies Call, moved);
        const [result] = (await once(thread, 'message').catch((error: unknown) => {
          failed = true;
          throw error;
        })) as [Result];
        if ('value' in result) return result.value;
        const { code, message, errors } = result.problem;
        throw new ProblemError(code, message, { errors });
      };
      try {
        return await use(ask as Ask);
      } finally {
        // An idle thread does not keep the process alive.
        thread.unref();
        if (!failed) this.#idle.push(thread);
      }
    });
  }
}

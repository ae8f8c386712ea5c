/**
 * An app in the process of a test starts its reading threads from the build. From the sources, each
 * thread needs seconds to start.
 */
import { syncBuiltinESMExports } from 'node:module';
import threads from 'node:worker_threads';
import { builtFile } from './built.ts';

const readingThread = new URL('../../src/features/submit/reading-thread.ts', import.meta.url).href;

threads.Worker = class extends threads.Worker {
  constructor(entry: string | URL, options?: threads.WorkerOptions) {
    const isBuilt = String(entry) === readingThread;
    super(
      isBuilt ? builtFile('features/submit/reading-thread.js') : entry,
      // Without the loaders of this process, which are in its flags.
      isBuilt ? { ...options, execArgv: [], env: {} } : options,
    );
  }
};
syncBuiltinESMExports();

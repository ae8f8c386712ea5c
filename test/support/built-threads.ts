/**
 * An app in the process of a test starts its threads from the build. From the sources, each
 * thread needs seconds to start.
 */
import { syncBuiltinESMExports } from 'node:module';
import threads from 'node:worker_threads';
import { builtFile } from './built.ts';

const sources = new URL('../../src/', import.meta.url).href;

threads.Worker = class extends threads.Worker {
  constructor(entry: string | URL, options?: threads.WorkerOptions) {
    const isBuilt = String(entry).startsWith(sources);
    super(
      isBuilt ? builtFile(String(entry).slice(sources.length).replace(/ts$/, 'js')) : entry,
      // Without the loaders of this process, which are in its flags.
      isBuilt ? { ...options, execArgv: [], env: {} } : options,
    );
  }
};
syncBuiltinESMExports();

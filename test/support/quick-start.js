/** Becomes `main.js` beside the script of `quick-program.ts`, and runs that script with V8's code cache. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { cachedDataVersionTag } from 'node:v8';
import { Script } from 'node:vm';

const usageError = 2;
const filename = fileURLToPath(new URL('program.js', import.meta.url));
// A cache fits only one version of V8 with the same flags. The commands that start a service need more functions than the others.
const startsService = ['serve', 'run'].includes(process.argv[2]);
const cache = `${filename}.${cachedDataVersionTag()}.${startsService ? process.argv[2] : 'client'}`;
const cachedData = existsSync(cache) ? readFileSync(cache) : undefined;
const script = new Script(readFileSync(filename, 'utf8'), { filename, cachedData });

// At the end of a run, the cache also has the functions that V8 compiles only when they are called.
process.once('exit', (code) => {
  if (code === usageError || existsSync(cache) || process.argv.includes('--help')) return;
  writeFileSync(`${cache}.${process.pid}`, script.createCachedData());
  renameSync(`${cache}.${process.pid}`, cache);
});
await script.runInThisContext()(createRequire(import.meta.url));

/** `npm test`: runs tap with one process for each core, as far as the memory allows. tap would leave a core idle. */
import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';

/** A suite, with its PostgreSQL and the services that it starts. */
const bytesPerJob = 1.5 * 1024 ** 3;
const bytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

const jobs = Math.max(1, Math.min(availableParallelism(), Math.floor(bytes / bytesPerJob)));

process.argv.splice(2, 0, `--jobs=${jobs}`);
const manifest = new URL(import.meta.resolve('tap/package.json'));
await import(new URL(JSON.parse(readFileSync(manifest, 'utf8')).bin.tap, manifest));

/** Prints how many processes `npm test` uses: one for each core, as far as the memory allows. tap would leave a core idle. */
import { availableParallelism, totalmem } from 'node:os';

/** A suite, with its PostgreSQL and the services that it starts. */
const bytesPerJob = 1.5 * 1024 ** 3;
const bytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

process.stdout.write(`${Math.max(1, Math.min(availableParallelism(), Math.floor(bytes / bytesPerJob)))}\n`);

/**
 * Runs test files with tap. A process needs seconds to load the sources and to start its PostgreSQL, so tap gets a few processes,
 * and each takes files from a queue (test/support/queue.ts). A process cannot change its deadlines, so each kind has its queue.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { onExit } from 'signal-exit';
import { hasLongDeadlines, isWithin } from '../test/tiers.js';

/** A process, with its PostgreSQL and the services that it starts. */
const bytesPerProcess = 1.5 * 1024 ** 3;
/** A long file that starts last leaves the other cores idle, and these folders have the longest. */
const firstFolders = ['system/upgrade', 'system', 'e2e', 'smoke', 'integration'];

/** Runs tap in this process. @param options of tap */
export async function runTests(files, options) {
  const folder = `.tap/queue-${process.pid}`;
  const rank = (file) => [...firstFolders, undefined].findIndex((path) => !path || isWithin(file, path));
  const inOrder = files.toSorted((a, b) => rank(a) - rank(b));
  const cores = availableParallelism();
  const queues = [
    { name: 'long-deadlines', files: inOrder.filter(hasLongDeadlines), processes: cores },
    // These tests spend half of their time waiting.
    { name: 'real-deadlines', files: inOrder.filter((file) => !hasLongDeadlines(file)), processes: 2 * cores },
  ].map((queue) => ({ ...queue, processes: Math.min(queue.processes, queue.files.length, fittingProcesses()) }));
  onExit(() => rmSync(folder, { recursive: true, force: true }));
  const entries = queues.flatMap((queue) => writeQueue(`${folder}/${queue.name}`, queue));
  const jobs = Math.max(...queues.map(({ processes }) => processes));
  await runTap([`--jobs=${jobs}`, ...options, ...entries]);
}

export async function runTap(args) {
  process.argv.splice(2, Number.POSITIVE_INFINITY, ...args);
  const manifest = new URL(import.meta.resolve('tap/package.json'));
  await import(new URL(JSON.parse(readFileSync(manifest, 'utf8')).bin.tap, manifest));
}

function fittingProcesses() {
  const bytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return Math.max(1, Math.floor(bytes / bytesPerProcess));
}

/** Returns the files that start its processes. */
function writeQueue(folder, { files, processes }) {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  writeFileSync(`${folder}/files.json`, JSON.stringify(files));
  return Array.from({ length: processes }, (_, nth) => {
    const entry = `${folder}/process-${nth + 1}.js`;
    const program = `import { runQueue } from '../../../test/support/queue.ts';\nawait runQueue('${folder}');\n`;
    writeFileSync(entry, program);
    return entry;
  });
}

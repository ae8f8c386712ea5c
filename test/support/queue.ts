/** One of the processes that `scripts/run-tests.js` starts. It runs the next file of its queue, until none is left. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { processorSeconds } from './processor-time.js';
import { beginFile, endFile } from './this-file.ts';

/** A bound for hanging, not a measure of speed. */
const fileTimeoutMs = 1_200_000;

const progressMs = 30_000;

export async function runQueue(folder: string): Promise<void> {
  const paths: string[] = JSON.parse(readFileSync(join(folder, 'files.json'), 'utf8'));
  let status = '';
  // tap keeps the output of a process until its end, but stderr reaches the terminal at once.
  const progress = setInterval(() => console.error(status), progressMs).unref();
  for (const [nth, path] of paths.entries()) {
    if (!take(join(folder, `taken-${nth}`))) continue;
    status = `File ${nth + 1} of ${paths.length}: ${path}`;
    await runFile(path);
  }
  clearInterval(progress);
}

/** Only one process can create the mark. */
function take(mark: string): boolean {
  try {
    writeFileSync(mark, '', { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code === 'EEXIST') return false;
    throw error;
  }
}

/** The reporter reads the two comments. */
async function runFile(path: string): Promise<void> {
  const [startMs, usedBefore] = [performance.now(), processorSeconds()];
  const watchdog = setTimeout(() => abort(`${path} hangs.`), fileTimeoutMs).unref();
  t.comment(path);
  beginFile(path);
  await keepingOpen(import(pathToFileURL(path).href));
  await keepingOpen(endFile());
  // The file may have let its own tests run side by side.
  t.jobs = 1;
  clearTimeout(watchdog);
  const [seconds, used] = [(performance.now() - startMs) / 1000, Math.max(0, processorSeconds() - usedBefore)];
  t.comment(`${path} (${seconds.toFixed(1)} s, ${used.toFixed(1)} s of processor time)`);
}

/**
 * Waits for the work, and for the tests that it adds. tap ends when its queue is empty, so the queue always holds a wait.
 * Each wait is short, because a file that awaits one of its tests needs the queue to move.
 */
export async function keepingOpen(work: Promise<unknown>): Promise<void> {
  let isDone = false;
  const done = work
    .catch((error) => t.error(error))
    .then(() => {
      isDone = true;
    });
  while (!isDone) await enqueue(Promise.race([done, sleep(100)]));
  await enqueue(done);
}

/** Puts a wait behind the tests that tap has so far. */
function enqueue(wait: Promise<unknown>): Promise<unknown> {
  return new Promise((resolve) => t.before(() => wait.then(resolve)));
}

/** Fails the process where no test is left to fail. */
export function abort(...message: unknown[]): void {
  console.error(...message);
  process.exit(1);
}

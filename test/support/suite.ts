/**
 * A process needs seconds to load the sources and to start its PostgreSQL. So tap runs a few suites, and each imports many files.
 * A test file belongs to the nearest `suite.ts` above it.
 */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import t from 'tap';
import { beginFile, endFile } from './this-file.ts';

/** A bound for hanging, not a measure of speed. */
const fileTimeoutMs = 1_200_000;

const progressMs = 10_000;

/** Runs the files one after the other. */
export async function runSuite(suiteUrl: string): Promise<void> {
  const folder = relative('.', dirname(fileURLToPath(suiteUrl)));
  const paths = filesOfSuite(folder);
  let done = 0;
  // tap keeps the output of a suite until its end, but stderr reaches the terminal at once.
  const progress = setInterval(() => console.error(`${folder}: ${done} of ${paths.length} files`), progressMs).unref();
  for (const path of paths) {
    const startMs = performance.now();
    const watchdog = setTimeout(() => abort(`${path} hangs.`), fileTimeoutMs).unref();
    beginFile(path);
    await keepingOpen(import(pathToFileURL(path).href));
    await keepingOpen(endFile());
    clearTimeout(watchdog);
    t.comment(`${path} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`);
    done += 1;
  }
  clearInterval(progress);
}

export function filesOfSuite(folder: string): string[] {
  const files = readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return existsSync(join(path, 'suite.ts')) ? [] : filesOfSuite(path);
    return path.endsWith('.test.ts') ? [path] : [];
  });
  return files.sort();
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

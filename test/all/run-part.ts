/**
 * Runs many test files in one process, because a process needs seconds to load the sources. Files that package.json lists for
 * tap have a process of their own: they keep services for their whole run, measure their process, or take minutes. To debug a
 * file, run it alone.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { takeOnceInThisRun } from '../support/database.ts';
import { OwnScope } from '../support/scope.ts';

const root = new URL('../../', import.meta.url);
const alone: string[] = JSON.parse(readFileSync(new URL('package.json', root), 'utf8')).tap.include;
/** These are slow or need other programs. `.ci/run` adds them. */
const separate = /^test\/(browser|deploy|long|real|simulation)\//;
/** tap runs four processes at once. The fourth part begins when the files that run alone have ended. */
const parts = 4;

export const testFiles = readdirSync(fileURLToPath(new URL('test', root)), { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.test.ts'))
  .map((path) => `test/${path}`)
  .sort();
export const filesOfNpmTest = testFiles.filter((path) => !separate.test(path));
export const longFiles = testFiles.filter((path) => path.startsWith('test/long/'));

/** A part of `npm test`. `part` counts from 1. */
export async function runPart(part: number): Promise<void> {
  const files = filesOfNpmTest.filter((path) => !alone.includes(path));
  // Each part begins at another folder, so that they do not all start services at the same time.
  const first = Math.floor((files.length * (part - 1)) / parts);
  await runFiles([...files.slice(first), ...files.slice(0, first)]);
}

/** Runs each file that no other process of this run has taken, so all processes end at about the same time. */
export async function runFiles(files: readonly string[], take = takeOnceInThisRun): Promise<void> {
  for (const path of files) {
    if (!(await take(path))) continue;
    const [startMs, cpuBefore] = [performance.now(), process.cpuUsage()];
    // What a file sets up for all its tests ends with the file. tap would end the whole part instead.
    const scope = new OwnScope();
    t.teardown = (work) => scope.teardown(work);
    await import(new URL(path, root).href);
    // Waits for the tests of the file, so that loading the next file does not delay them.
    await t.test(`end of ${path}`, async (t) => {
      await scope.close((error) => t.error(error));
      const cpuMs = Math.round(process.cpuUsage(cpuBefore).user / 1000);
      t.comment(`${path} took ${Math.round(performance.now() - startMs)} ms, and ${cpuMs} ms of processor time here`);
    });
  }
}

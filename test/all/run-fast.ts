/** The tests of `npm test` that need no database or build and start no process, found by their imports. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { filesOfNpmTest, runFiles } from './run-part.ts';

const slowImports = ['test/support/database.ts', 'test/support/built.ts', 'node:child_process'];
const parts = 2;

/** A part of `npm run test:fast`. `part` counts from 1. */
export async function runFastPart(part: number): Promise<void> {
  const files = filesOfNpmTest.filter((path) => !isSlow(path, new Set()));
  await runFiles(files, async (path) => files.indexOf(path) % parts === part - 1);
}

function isSlow(path: string, seen: Set<string>): boolean {
  if (slowImports.includes(path)) return true;
  if (seen.has(path) || !/^test\/.*\.ts$/.test(path)) return false;
  seen.add(path);
  const source = readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
  return [...source.matchAll(/^(?:import|export) (?!type )[^;]*?from '([^']+)'/gm)].some(([, name = '']) =>
    isSlow(name.startsWith('.') ? posix.join(posix.dirname(path), name) : name, seen),
  );
}

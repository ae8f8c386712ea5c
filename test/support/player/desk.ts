/** The folder in which a simulated user keeps tables and runs them. It notes each step for the reader of a failure. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Scope } from '../scope.ts';
import type { Engine, Target } from './in-process.ts';
import { readSheet, type Sheet, textOf, writeSheet } from './sheet.ts';

/** How often each thing happened, to show what the runs have covered. */
export type Coverage = Record<string, number>;

export function openDesk(scope: Scope, coverage: Coverage) {
  const folder = mkdtempSync(join(tmpdir(), 'sluice-desk-'));
  scope.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const path = (name: string) => join(folder, name);
  const story: string[] = [];
  return {
    path,
    story: () => story.join('\n').replaceAll(`${folder}/`, ''),
    note(event: string) {
      coverage[event] = (coverage[event] ?? 0) + 1;
      story.push(`[${event}]`);
    },
    read: (name: string) => readSheet(path(name)),
    write: (name: string, sheet: Sheet) => writeSheet(path(name), sheet),
    /** @param args the path of the table comes first */
    async run(engine: Engine, args: readonly string[], target: Target, killed?: AbortSignal) {
      const { api } = target;
      const before = api.calls.length;
      story.push(`${textOf(await readSheet(args[0]!))}$ ${target.method} ${api.url}${target.path}: ${args.join(' ')}`);
      const output = await engine.run(args, target, killed);
      const calls = api.calls.slice(before);
      story.push(...calls.map((call, at) => `> ${api.seen[before + at]!.url} ${JSON.stringify(call)}`));
      story.push(output.stderr, output.stdout);
      return { ...output, calls };
    },
  };
}

export type Desk = ReturnType<typeof openDesk>;

/** The test file that is running. In a process of a queue, tap's root `t` lasts for many files. */
import t from 'tap';
import { watchLogs } from './log.ts';
import { OwnScope } from './scope.ts';
import { seedMathRandom } from './seed.ts';
import { setThisPath } from './this-path.ts';

let file = { path: '', scope: new OwnScope(), logged: new Set<string>() };
let newestTest = '';
t.beforeEach(({ name }) => {
  newestTest = name;
});

/** Give this to a helper in place of `t`, to share a service or a database among the tests of one file. */
export const thisFile = {
  teardown: (work: () => unknown) => file.scope.teardown(work),
  passing: () => t.passing(),
};

export function beginFile(path: string): void {
  file = { path, scope: new OwnScope(), logged: new Set() };
  setThisPath(path);
  seedMathRandom(path);
  watchLogs(({ msg, err }) => file.logged.add([newestTest, msg, ...(err?.stack?.split(/\n */, 2) ?? [])].join(' | ')));
}

/** Closes what the tests have shared. Throws if that fails, or if Sluice has logged an error. */
export async function endFile(): Promise<void> {
  const problems: string[] = [];
  await file.scope.close((error) => problems.push(String((error as Error).stack ?? error)));
  for (const line of file.logged) problems.push(`Sluice logged an error that no \`expectError\` names: ${line}`);
  file.logged.clear();
  if (problems.length > 0) throw new Error(`${file.path}: ${problems.join('\n')}`);
}

/** Runs cases against any build, and prints a line for each. Exits with 1 if a case fails. */
import { resolve } from 'node:path';
import { Command } from 'commander';
import { wholeNumber } from '../../../bench/plan.ts';
import { builtFile } from '../../support/built.ts';
import { inScope, OwnScope } from '../../support/scope.ts';
import { stopTestServer } from '../../support/test-server.ts';
import { type Case, drawCase, inWords, namedCases } from './cases.ts';
import { runTrial } from './trial.ts';

const program = new Command('test/system/sending/main.ts')
  .argument('[cases...]', `seeds, or any of: ${Object.keys(namedCases).join(', ')}`)
  .option('--from <seed>', 'the first seed, if no case is given', wholeNumber(1), 1)
  .option('--seeds <n>', 'how many cases to draw', wholeNumber(1), 40)
  .option('--together <n>', 'cases that run side by side', wholeNumber(1), 5)
  .option('--dist <folder>', 'the build to run', builtFile('.'))
  .option('--wait-ms <n>', 'how long a call with quota may wait', wholeNumber(1), 8_000)
  .option('--travel-ms <n>', 'how much the travel times of calls may differ', wholeNumber(1), 250)
  .option('--connections <n>', 'how many more connections may stay empty', wholeNumber(0), 0)
  .parse();
const { from, seeds, together, dist, ...tolerance } = program.opts<
  Record<'from' | 'seeds' | 'together' | 'waitMs' | 'travelMs' | 'connections', number> & { dist: string }
>();
const names = program.args.length > 0 ? program.args : Array.from({ length: seeds }, (_, nth) => String(from + nth));
const queue = names.map((name) => ({ name, each: caseOf(name) }));

let passed = 0;
await inScope(async (scope) => {
  scope.teardown(stopTestServer);
  const work = async () => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const own = new OwnScope();
      scope.teardown(() => {
        queue.length = 0;
        return own.close(console.error);
      });
      const result = await run(own, next.each).catch((error: unknown) => `FAILS: ${error}`);
      console.log(`${next.name} | ${result} | ${inWords(next.each)}`);
      await own.close(console.error);
    }
  };
  await Promise.all(Array.from({ length: together }, work));
});
console.log(`${passed} of ${names.length} cases pass`);
process.exit(passed === names.length ? 0 : 1);

function caseOf(name: string): Case {
  return /^\d+$/.test(name) ? drawCase(Number(name)) : (namedCases[name] ?? program.error(`there is no case ${name}`));
}

async function run(scope: OwnScope, each: Case): Promise<string> {
  const onLine = (line: string) => /"level":[56]0/.test(line) && console.error(line);
  const { faults, arrivals, ...counts } = await runTrial(scope, each, tolerance, { dist: resolve(dist), onLine });
  if (faults.length === 0) passed += 1;
  const seconds = (ms?: number) => (ms === undefined ? 'never' : `${(ms / 1000).toFixed(1)} s`);
  return [
    faults.length === 0 ? 'ok' : `FAILS: ${faults.join('; ')}`,
    `calls ${arrivals.length} of ${each.calls + (each.losesFirstResponse ? 1 : 0)}`,
    `first ${seconds(arrivals[0])}, last ${seconds(arrivals.at(-1))}`,
    `missed permits ${counts.missedPermits}, connections ${counts.connections} (${counts.emptyConnections} empty), neighbour's calls ${counts.neighbourCalls}`,
  ].join(' | ');
}

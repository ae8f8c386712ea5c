/**
 * Says which command runs a test file. Each command also runs the tiers before its own.
 *
 * - `everyday`: `npm test`. It needs only `npm ci`, and tests the main job and each guarantee of the README.
 * - `ci`: `.ci/run`. It adds the other integration and end-to-end tests, and at least one story of each slower kind.
 * - `release`: `.ci/run release`. It adds the rest.
 */
import { readdirSync } from 'node:fs';

const filesIn = (folder, names) => names.split(' ').map((name) => `${folder}/${name}.test.ts`);

/** Folders and files below `test`. The longest path that fits a file decides. */
export const tiers = {
  everyday: [
    'unit',
    'smoke',
    'integration/db',
    'integration/support',
    ...filesIn('integration/features/submit', 'batches'),
    ...['jobs', 'settle', 'windows'].map((folder) => `integration/engine/io/${folder}`),
    ...filesIn('integration/engine/io/claim', 'claim-heads claim-jobs one-at-a-time other-tenants steps sweep'),
    ...filesIn('integration/engine/io/definitions', 'failover'),
    ...filesIn('integration/engine/decisions/outcome', 'doubts/idempotency-keys'),
    ...filesIn('integration/engine/decisions/targets', 'pace/pace-memory phase ramp shared-by-lanes'),
    ...filesIn('integration/engine/decisions/targets', 'stop stop-tries stops'),
    'integration/engine/worker',
  ],
  ci: [
    'sql',
    'integration',
    ...filesIn('integration/engine', 'io/windows/clock-jumps worker/slot-shares worker/slow-tenants'),
    'unit/http/openapi.test.ts',
    'e2e',
    ...['advice', 'clients', 'deploy', 'example', 'network', 'order', 'sending', 'sync'].map(
      (kind) => `system/${kind}`,
    ),
    ...filesIn('system/browser', 'advice dashboard'),
    ...filesIn('system/load', 'engine/crowded-claims http/openapi-fuzz'),
    ...filesIn('system/packs', 'real-servers'),
    ...filesIn('system/proxies', 'open-service responses'),
    ...filesIn('system/real', 'pgbouncer retry-after'),
    ...filesIn('system/simulation', 'simulation evidence/evidence'),
    ...filesIn('system/upgrade', 'replicas stored-data'),
  ],
  release: ['system', ...filesIn('e2e/clients/spreadsheet/commands', 'dry-run')],
};

/** undefined: no command would run this file. */
export function tierOf(file) {
  const fitting = Object.entries(tiers).flatMap(([tier, paths]) =>
    paths.filter((path) => isWithin(file, path)).map(({ length }) => ({ tier, length })),
  );
  return fitting.sort((a, b) => b.length - a.length)[0]?.tier;
}

/** @param path a folder or a file below `test` */
export function isWithin(file, path) {
  return `${file}/`.startsWith(`test/${path}/`);
}

/** With slashes on every system, from the top of the repository. */
export function listTestFiles() {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts') && !name.includes('node_modules'))
    .map((name) => `test/${name.replaceAll('\\', '/')}`)
    .sort();
}

/** Whether each second of `src/system/deadlines.ts` lasts a minute in this file. The other files test the real deadlines. */
export function hasLongDeadlines(file) {
  return ['unit', 'integration', 'smoke', 'system/browser', 'system/simulation'].some((path) => isWithin(file, path));
}

/** tap loads this before each test file or suite (`node-arg` in .taprc). */
import { relative } from 'node:path';
import fc from 'fast-check';
import processOnSpawn from 'process-on-spawn';
import t from 'tap';
import { lengthenDeadlines } from '../../src/system/deadlines.ts';
import { buildIfStale } from './built.ts';
import './built-threads.ts';
import { watchLogs } from './log.ts';
import { seed } from './seed.ts';
import { stopTestServer } from './test-server.ts';
import { beginFile, endFile } from './this-file.ts';

// tap would put its loader into every process that a test starts. The built program must run as it does for users.
processOnSpawn.removeAllListeners();
process.env.NODE_OPTIONS &&= process.env.NODE_OPTIONS.replace(/\S*@tapjs\S*/g, '');

buildIfStale();
fc.configureGlobal({ seed });

const path = relative('.', process.argv[1]!);
if (/^test.(unit|integration|smoke)\b/.test(path)) {
  lengthenDeadlines();
  // For the processes that the tests start.
  process.env.TEST_LONG_DEADLINES = '1';
}

beginFile(path);
t.teardown(async () => {
  await endFile().finally(stopTestServer);
  watchLogs((line) => fail('Sluice logged an error after the last test:', line));
  setTimeout(() => fail('A test has left these open:', process.getActiveResourcesInfo()), 120_000).unref();
});

function fail(message: string, details: unknown): void {
  console.error(message, details);
  process.exit(1);
}

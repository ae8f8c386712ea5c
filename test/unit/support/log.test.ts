import t from 'tap';
import { DatabaseUnavailableError } from '../../../src/db/unavailable.ts';
import { expectError, testLogger, watchLogs } from '../../support/log.ts';

t.test('errors, and warnings with an exception, are reported unless a running test expects them', async (t) => {
  const reported: string[] = [];
  watchLogs(({ msg }) => reported.push(msg));
  const logger = testLogger();
  await t.test('a test that expects an error', async (t) => {
    expectError(t, /named/);
    logger.error('named');
    t.strictSame(reported, []);
    logger.error('another');
  });
  logger.error('named, but too late');
  logger.warn({ err: new TypeError('no function') }, 'a caught bug');
  logger.warn({ err: new DatabaseUnavailableError(new Error('down')) }, 'no database');
  logger.warn('a plain warning');
  t.strictSame(reported, ['another', 'named, but too late', 'a caught bug']);
});

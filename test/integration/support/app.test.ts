/** The app that `createTestApp` keeps for the next test. */
import t from 'tap';
import { createTestApp } from '../../support/app.ts';
import { createTestDatabase } from '../../support/database.ts';
import { thisFile } from '../../support/this-file.ts';

const { database } = await createTestDatabase(thisFile);

t.test('an app that a test has closed does not reach the next test', async (t) => {
  await t.test('closes', async (t) => {
    await (await createTestApp(t, database)).app.close();
  });
  const { app } = await createTestApp(t, database);
  t.equal((await app.inject('/v1/jobs')).statusCode, 200);
});

import t from 'tap';
import { useClaims } from '../../support/claims.ts';

/** Runs a test, and returns the address of its database. The spare that came back last goes out first. */
async function useOnce(statement: string): Promise<string> {
  let address = '';
  await t.test(`a test finds nothing of the one before, and runs: ${statement}`, async (t) => {
    const store = await useClaims(t);
    address = store.connectionString;
    t.strictSame(await store.database.query('select id from sluice.jobs'), []);
    t.ok((await store.clockUs()) > 1);
    await store.putUpstream('api');
    await store.addJobs({ count: 2 });
    await store.database.query(statement);
  });
  return address;
}

const first = await useOnce('set sluice.now_us = 1');
const second = await useOnce('create index on sluice.jobs (path)');
const third = await useOnce('analyze sluice.jobs');
const fourth = await useOnce('select');
t.equal(second, first, 'a database is used again');
t.not(third, second, 'but not with another schema');
t.not(fourth, third, 'or with statistics');

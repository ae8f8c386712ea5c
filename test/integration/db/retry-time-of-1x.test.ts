/** An upstream that 1.x has stored keeps the old default of `retry.for_s`. */
import t from 'tap';
import { getDefinition } from '../../../src/features/definitions/manage-definitions.ts';
import { definitionDependencies } from '../../support/definitions.ts';
import { storedBy1x, upgradedFrom1x } from '../../support/releases/database-of-1x.ts';

const { retry } = storedBy1x();
const cases = {
  usual: [{}, 0],
  patient: [{ retry: { ...retry, for_s: 3_600 } }, 3_600],
} as const;

t.test('the jobs of a stored upstream are tried for as long as before', async (t) => {
  const database = await upgradedFrom1x(t, async (client) => {
    for (const [name, [fields]] of Object.entries(cases)) {
      await client.query('insert into sluice.upstreams (name, definition) values ($1, $2)', [name, storedBy1x(fields)]);
    }
  });
  for (const [name, [, for_s]] of Object.entries(cases)) {
    const { definition } = await getDefinition(definitionDependencies(database), 'upstreams', name);
    t.strictSame(definition.retry, { ...retry, max_attempts: null, max_throttles: null, for_s }, name);
    const rows = await database.query('select retry_for_s from sluice.upstreams where name = $1', [name]);
    t.strictSame(rows, [{ retry_for_s: for_s }], name);
  }
});

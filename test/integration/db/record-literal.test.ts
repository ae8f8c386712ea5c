/** Values of composite types are written by the names of their columns. */
import t from 'tap';
import { columnsOfType, fn } from '../../../src/db/functions.ts';
import { recordWriter } from '../../../src/db/record-literal.ts';
import { useIntake } from '../../support/intake.ts';

const getters = Object.fromEntries(columnsOfType('outcome').map((name) => [name, () => name]));

t.test('the columns that are read from a declaration are those that PostgreSQL has, for every type', async (t) => {
  const { database } = await useIntake(t);
  const types = await database.query<{ name: string; columns: string[] }>(
    `select c.relname as name, array_agg(a.attname::text order by a.attnum) as columns
       from pg_class c join pg_attribute a on a.attrelid = c.oid
      where c.relnamespace = '${fn}'::regnamespace and c.relkind = 'c' group by c.relname`,
  );
  t.ok(types.some(({ name }) => name === 'outcome'));
  for (const { name, columns } of types) t.same(columnsOfType(name), columns, name);
});

t.test('getters in another order write the same record', async (t) => {
  const reversed = Object.fromEntries(Object.entries(getters).reverse());
  t.match(recordWriter('outcome', reversed)(), /^\(job_id,epoch,/);
  t.equal(recordWriter('outcome', reversed)(), recordWriter('outcome', getters)());
});

t.test('a column without a getter, a getter without a column and an unknown type are refused by name', async (t) => {
  const { epoch, ...others } = getters;
  t.throws(
    () => recordWriter('outcome', { ...others, era: epoch! }),
    /the column epoch gets no value; there is no column era/,
  );
  t.throws(() => recordWriter('nothing', {}), /declares no type fn\.nothing/);
});

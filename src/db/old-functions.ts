/**
 * Drops the function schemas of the versions that a migration locks out. The constraint `workers_version` stops only workers.
 * Without its functions, a replica that was left running accepts no job and changes no definition either.
 *
 * They must go before the pending migrations run, because the functions of 1.x can keep a table from gaining a column.
 */
// cspell:ignore classid deptype nspowner objid objsubid refclassid refobjid regnamespace regrole tableowner
import type pg from 'pg';
import { UnfitDatabaseError } from './check-server.ts';
import { queryRows } from './statements.ts';

/**
 * The drop of a schema takes over 1,000 locks, and a server with default settings has room for about ten such drops.
 * Two versions may still be running, so their schemas stay until the migration itself.
 */
const maxSchemasAtOnce = 2;

/** Call it in the transaction of the migration. */
export async function dropOldFunctions(client: pg.Client): Promise<void> {
  for (const name of await readSchemas(client)) await dropSchema(client, name);
}

/** Drops the oldest schema if the migration could not drop them all. Returns whether it did; the caller must then commit. */
export async function dropSpareFunctions(client: pg.Client): Promise<boolean> {
  const names = await readSchemas(client);
  if (names.length <= maxSchemasAtOnce) return false;
  await dropSchema(client, names[0]!);
  return true;
}

async function dropSchema(client: pg.Client, name: string): Promise<void> {
  const dependents = await findDependents(client, name);
  if (dependents.length > 0) throw refusalFor(dependents);
  await client.query(`DROP SCHEMA ${name} CASCADE`);
}

/** Describes the objects outside a function schema that its drop would take along, such as an administrator's view. */
export async function findDependents(client: pg.Client, schema: string): Promise<string[]> {
  const rows = await queryRows<{ text: string }>(
    client,
    `SELECT pg_describe_object(d.classid, d.objid, d.objsubid) || ' depends on ' || pg_describe_object(own.classid, own.objid, 0) AS text
       FROM pg_depend own JOIN pg_depend d ON d.refclassid = own.classid AND d.refobjid = own.objid AND d.deptype = 'n'
      CROSS JOIN LATERAL pg_identify_object(d.classid, d.objid, 0) dependent
      WHERE own.refclassid = 'pg_namespace'::regclass AND own.refobjid = to_regnamespace($1)
        -- A view's rule has no schema, but its identity names one.
        AND strpos(coalesce(dependent.schema, dependent.identity), 'sluice_fn_') = 0`,
    [schema],
  );
  return rows.map(({ text }) => text);
}

export function refusalFor(dependents: readonly string[], options?: ErrorOptions): UnfitDatabaseError {
  return new UnfitDatabaseError(
    `this upgrade drops something that objects of your own still use (${dependents.join('; ')}). Drop these objects, and try again`,
    options,
  );
}

/** The quoted names, the oldest first. Throws UnfitDatabaseError if the owner of the tables may not drop one of the schemas. */
async function readSchemas(client: pg.Client): Promise<string[]> {
  const schemas = await queryRows<{ name: string; owner: string; isForeign: boolean | null }>(
    client,
    `SELECT quote_ident(nspname) AS name, nspowner::regrole::text AS owner,
            NOT pg_has_role(nspowner, 'USAGE') AND (
              SELECT pg_has_role(tableowner, 'USAGE') FROM pg_tables WHERE schemaname = 'sluice' AND tablename = 'jobs'
            ) AS "isForeign"
       FROM pg_namespace WHERE starts_with(nspname, 'sluice_fn_') ORDER BY oid`,
  );
  const foreign = schemas.find(({ isForeign }) => isForeign);
  if (foreign !== undefined) {
    throw new UnfitDatabaseError(
      `this upgrade must drop the functions of earlier versions, but the role ${foreign.owner} owns some of them. ` +
        `Stop the old replicas, run DROP SCHEMA ${foreign.name} CASCADE as that role, and try again. That schema has no data`,
    );
  }
  return schemas.map(({ name }) => name);
}

/** A migration may only add, unless it makes the database refuse older versions. */
import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';

/** Later migrations run while replicas of the version before are at work. */
const firstOfNextRelease = '0014';
/** What statements of a version that does not know the change could fail on. */
const breaking = [
  /\bDROP (TABLE|COLUMN|SCHEMA|CONSTRAINT|DEFAULT)\b/i,
  /\bRENAME\b/i,
  /\bALTER COLUMN\b.*\b(TYPE|SET NOT NULL)\b/i,
  /\bADD COLUMN\b(?!.*\bDEFAULT\b).*\bNOT NULL\b/i,
];

/** It gives columns the types that they have. test/system/upgrade/statistics.test.ts checks that it rewrites no table. */
const keepsTypes = /^\d+_no_samples\.sql$/;

function isBreaking(migration: string): boolean {
  if (breaking.some((pattern) => migration.split(';').some((statement) => pattern.test(statement)))) return true;
  const created = [...migration.matchAll(/CREATE TABLE (\S+)/g)].map(([, table]) => table);
  const constrained = [...migration.matchAll(/CREATE UNIQUE INDEX .*? ON (\S+)|(\S+)\s+ADD CONSTRAINT\b/gi)];
  // A foreign key that does not cascade would refuse the deletes of the earlier version.
  if (/\bREFERENCES\b(?![^;]*ON DELETE cascade)/i.test(migration)) return true;
  return constrained.some(([, indexed, altered]) => !created.includes(indexed ?? altered));
}

t.test('a migration that an older version could not survive says so in `workers_version`', async (t) => {
  const migrations = readdirSync('drizzle').filter((name) => name.endsWith('.sql') && name >= firstOfNextRelease);
  t.same(
    migrations.filter((name) => {
      const text = readFileSync(`drizzle/${name}`, 'utf8');
      return isBreaking(text) && !text.includes('workers_version') && !keepsTypes.test(name);
    }),
    [],
  );
  t.ok(isBreaking('ALTER TABLE "sluice"."jobs" RENAME COLUMN "a" TO "b";'), 'the control');
  t.ok(isBreaking('ALTER TABLE "sluice"."jobs" ADD COLUMN "a" integer NOT NULL;'));
  t.ok(isBreaking('ALTER TABLE "sluice"."jobs" ADD CONSTRAINT "a" CHECK (false);'));
  t.notOk(isBreaking('ALTER TABLE "sluice"."jobs" ADD COLUMN "a" integer DEFAULT 0 NOT NULL;'));
});

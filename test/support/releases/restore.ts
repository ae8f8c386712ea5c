/** Rebuilds the database of a recording, as if its release had stopped a moment ago. */
import { createHash } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { readMigrationFiles } from 'drizzle-orm/migrator';
import pg from 'pg';
import { systemClock } from '../../../src/system/clock.ts';
import { type Recording, readRecording, recordedUpstream } from './recordings.ts';

const migrationsFolder = fileURLToPath(new URL('../../../drizzle', import.meta.url));
const yearMs = 365 * 86_400_000;
/** A sliding window counts time in slots, and keeps slot n at the index n modulo the length of its ring. */
const moveSlidingWindows = `
  update sluice.rate_windows set head = head + $1 / width_us, tail = tail + $1 / width_us,
         ring = array(select cost from unnest(ring) with ordinality r (cost, n) order by (n - 1 + $1 / width_us) % cardinality(ring))
   where width_us > 0`;

/** @param connectionString of an empty database */
export async function restore(release: string, connectionString: string, upstreamUrl: string): Promise<Recording> {
  const { at, submissions } = readRecording(release);
  const atMs = Date.parse(at[0]!);
  const byMs = Math.floor((systemClock.wallMs() - atMs) / 1000) * 1000;
  const recording = readRecording(release, (text) => moveUpstream(moveTimes(text, atMs, byMs), upstreamUrl));
  const client = new pg.Client({ connectionString });
  await client.connect();
  try {
    await migrateTo(client, recording.migrations);
    // Switches off foreign keys, so that the order of the tables does not matter.
    await client.query('set session_replication_role = replica');
    for (const { name, rows } of recording.tables) {
      await client.query(`delete from only sluice.${name}`);
      await client.query(
        `insert into sluice.${name} overriding system value select (r::sluice.${name}).* from unnest($1::text[]) r`,
        [rows],
      );
    }
    for (const { name, value } of recording.sequences)
      await client.query('select setval($1, $2)', [`sluice.${name}`, value]);
    await client.query(moveSlidingWindows, [byMs * 1000]);
  } finally {
    await client.end();
  }
  // Only the same text is replayed.
  return { ...recording, submissions };
}

/** An operation stores a digest of its upstream's address as `base`, and is held if the two differ. */
function moveUpstream(text: string, url: string): string {
  const digest = createHash('sha256').update(url).digest('base64url').slice(0, 16);
  return text.replaceAll(recordedUpstream, url).replace(/(?<="base\\"\\": \\"\\")[\w-]{16}/g, digest);
}

/** Moves dates, microsecond counts and the seconds in the state of a pace by whole seconds. Otherwise retention would one day delete the recorded work. */
function moveTimes(text: string, atMs: number, byMs: number): string {
  const isNear = (ms: number) => Math.abs(ms - atMs) < yearMs;
  return text
    .replace(/(\d{4}-\d\d-\d\d)([ T])(\d\d:\d\d:\d\d)/g, (whole, day, separator, time) => {
      const ms = Date.parse(`${day}T${time}Z`);
      // The probe of a stop is due within a minute, which a slow test can outlast.
      const delayMs = ms > atMs + 30_000 && ms <= atMs + 60_000 ? 3_600_000 : 0;
      return isNear(ms) ? new Date(ms + byMs + delayMs).toISOString().slice(0, 19).replace('T', separator) : whole;
    })
    .replace(/(?<=: )\d{10}\b/g, (s) => (isNear(Number(s) * 1000) ? String(Number(s) + byMs / 1000) : s))
    .replace(/(?<![\w.])\d{16}\b/g, (us) => (isNear(Number(us) / 1000) ? String(Number(us) + byMs * 1000) : us));
}

/** By its index, the hash that an edited migration had in its release. The edit of 0103 changes no table. */
export const releasedHashes = new Map([[103, '07870fa2614ef6115517c98d15d212696e0aea4799d032cbb251d25f92f06bac']]);

export async function migrateTo(client: pg.Client, hashes: readonly string[]): Promise<void> {
  const table = 'sluice_migrations.__drizzle_migrations';
  await client.query('create schema sluice_migrations');
  await client.query(`create table ${table} (id serial primary key, hash text not null, created_at bigint)`);
  const migrations = readMigrationFiles({ migrationsFolder }).slice(0, hashes.length);
  for (const [at, { sql, hash, folderMillis }] of migrations.entries()) {
    if (![hash, releasedHashes.get(at)].includes(hashes[at]))
      throw new Error(`migration ${at} was changed after its release`);
    for (const statement of sql) await client.query(statement);
    await client.query(`insert into ${table} (hash, created_at) values ($1, $2)`, [hashes[at], folderMillis]);
  }
}

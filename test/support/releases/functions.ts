/** A recording lacks the SQL functions of its release. They use the tables, so they can block a migration. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import pg from 'pg';
import type { Test } from 'tap';
import { startNode } from '../program.ts';
import { extract, releaseFile } from './previous-version.ts';
import { releases } from './recordings.ts';

/** @param connectionString of the restored recording */
export async function installFunctions(t: Test, release: string, connectionString: string): Promise<void> {
  // The functions of the first release are spread over its sources.
  if (release === releases[0]) {
    const command = [releaseFile(release, 'dist/main.js'), 'migrate'];
    const { code, stderr } = await startNode(t, command, { env: { DATABASE_URL: connectionString } }).ended;
    t.equal(code, 0, 'the release installs its functions', { stderr });
    return;
  }
  const { fn, createFunctions } = await importFunctions(release);
  const client = new pg.Client({ connectionString });
  await client.connect();
  try {
    await client.query(createFunctions);
    const { rows } = await client.query('select name from sluice.function_schemas');
    t.strictSame(rows, [{ name: fn }], 'the installed functions have the hash that the release has recorded');
  } finally {
    await client.end();
  }
}

/** Compiles only the module that reads the release's folder `sql`. */
async function importFunctions(release: string): Promise<{ fn: string; createFunctions: string }> {
  const folder = mkdtempSync(join(tmpdir(), 'sluice-functions-'));
  try {
    const sources = release === '95eb092' ? 'src/postgres/connection' : 'src/db';
    extract(release, ['sql', sources], folder);
    const outfile = join(folder, sources, 'functions.mjs');
    const entryPoints = [join(folder, sources, 'functions.ts')];
    buildSync({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm' });
    return await import(pathToFileURL(outfile).href);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

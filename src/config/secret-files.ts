/** Reads the value of a variable `NAME` from the file that `NAME_FILE` names. */

import { readFileSync, statSync } from 'node:fs';
import { completeDatabaseUrl, type DatabaseUrl, followDatabaseUrl } from '../db/database-url.ts';
import { callbackSecretName } from '../engine/model/jobs/callback.ts';
import { type Environment, fromFiles } from './variables.ts';

/** Returns the environment with each of `fromFiles` read from its `NAME_FILE`, if that is set. */
export function withFiles(env: Environment, issues: string[], warnings: string[]): Environment {
  const values = fromFiles.flatMap((name) => {
    const value = openSecretFile(name, env, { unreadable: issues, warnings })?.read();
    return value === undefined ? [] : [[name, value]];
  });
  return { ...env, ...Object.fromEntries(values) };
}

/** A URL in a file is read again for each connection, so that its password can be rotated. */
export function followFile(name: string, url: string | undefined, env: Environment): DatabaseUrl | undefined {
  // `withFiles` has reported the problems of this file.
  const file = openSecretFile(name, env, { unreadable: [], warnings: [] });
  if (url === undefined || file === undefined) return url;
  return followDatabaseUrl(url, () => completeDatabaseUrl(file.read() ?? url, env));
}

/** Secrets are read when they are used, so a file can appear or change while the process runs. */
export function secretReader(
  secrets: ReadonlySet<string>,
  env: Environment,
  warnings: string[],
): { readSecret(name: string): string | undefined; filesWrittenMs: Map<string, number> } {
  const open = (name: string) => openSecretFile(name, env, { unreadable: warnings, warnings });
  const files = new Map([...secrets, callbackSecretName].map((name) => [name, open(name)]));
  return {
    readSecret: (name) => (files.has(name) ? (files.get(name)?.read() ?? env[name]) : undefined),
    filesWrittenMs: new Map(
      [...files].flatMap(([name, file]) => (file && secrets.has(name) ? [[name, file.writtenMs]] : [])),
    ),
  };
}

/** The file that `NAME_FILE` names; undefined: that variable is not set, or `NAME` itself has a value. */
function openSecretFile(
  name: string,
  env: Environment,
  { unreadable, warnings }: { readonly unreadable: string[]; readonly warnings: string[] },
): SecretFile | undefined {
  const path = env[`${name}_FILE`];
  if (path === undefined) return undefined;
  if (env[name]) {
    warnings.push(`${name}_FILE: is ignored, because ${name} is set too; remove one of them`);
    return undefined;
  }
  const file = new SecretFile(path);
  if (file.read() === undefined) unreadable.push(`${name}_FILE: must be the path of a file that has a value`);
  return file;
}

/**
 * A secret in a file, as container platforms provide it. The file is read again when it changes, so a credential can be renewed
 * without a restart. While it cannot be read or is empty, which happens when it is just being replaced, the last value stays.
 */
class SecretFile {
  readonly #path: string;
  #version = '';
  #value: string | undefined;
  /** When the file that was read last was written or moved to its place, in milliseconds since 1970; 0: none was read. */
  writtenMs = 0;

  constructor(path: string) {
    this.#path = path;
  }

  /** Without the line break at the end. undefined: it has never had a value. */
  read(): string | undefined {
    try {
      const { mtimeMs, ctimeMs, ino, size } = statSync(this.#path);
      const version = `${mtimeMs} ${ino} ${size}`;
      if (version === this.#version) return this.#value;
      const value = readFileSync(this.#path, 'utf8').replace(/\r?\n$/, '');
      if (value === '') return this.#value;
      this.#value = value;
      this.#version = version;
      this.writtenMs = ctimeMs;
    } catch {
      // The last value stays.
    }
    return this.#value;
  }
}

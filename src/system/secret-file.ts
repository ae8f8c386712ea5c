/**
 * A secret in a file, as container platforms provide it. The file is read again when it changes, so a credential can be renewed
 * without a restart. While it cannot be read or is empty, which happens when it is just being replaced, the last value stays.
 */
import { readFileSync, statSync } from 'node:fs';

export class SecretFile {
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

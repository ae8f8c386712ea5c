/** The values of `${NAME}`: from the environment, or else from `.env` in the current folder. */
import { readFileSync } from 'node:fs';
import { parse } from 'dotenv';
import type { Environment } from '../../../config/variables.ts';
import { codeOf } from '../../../system/error-code.ts';
import { settingsText } from '../../../system/text-file/encodings.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { UsageError } from '../../commands/run-client-command.ts';

/** Reads `.env` only if the environment lacks a name. The reader throws a UsageError for a missing or empty value. */
export function variableReader(environment: Environment, file = '.env'): (name: string) => string {
  let ofFile: Environment | undefined;
  return (name) => {
    let value = own(environment, name);
    if (!value) {
      ofFile ??= readFile(file);
      value = own(ofFile, name);
    }
    if (value) return value;
    throw new UsageError(`\${${name}} has no value: set ${name} in the environment, or write ${name}=… into ${file}`);
  };
}

function own(variables: Environment, name: string): string | undefined {
  return Object.hasOwn(variables, name) ? variables[name]?.trim() : undefined;
}

function readFile(file: string): Environment {
  try {
    return parse(settingsText(readFileSync(file)));
  } catch (cause) {
    if (cause instanceof FileError) throw new UsageError(`${file} ${cause.message}`, { cause });
    // Python's virtual environments are often folders of this name.
    if (['ENOENT', 'EISDIR'].includes(codeOf(cause))) return {};
    throw new UsageError(`${file} cannot be read (${codeOf(cause)})`, { cause });
  }
}

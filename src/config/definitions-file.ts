/** Reads a config file, which is JSON, JSON with comments or YAML, and words its errors. Every error names its line. */
import { readFile } from 'node:fs/promises';
import { codeOf } from '../system/error-code.ts';
import type { Issue } from '../system/errors.ts';
import { namesOf } from '../system/json/json-pointer.ts';
import { StartError } from '../system/start-error.ts';
import { settingsText } from '../system/text-file/encodings.ts';
import { FileError } from '../system/text-file/file-error.ts';
import type { Parsed } from './definitions-file/parsed.ts';

export interface DefinitionsFile {
  /** Not checked yet. */
  readonly definitions: unknown;
  readonly warnings: readonly string[];
  /** One line per error: file, JSON pointer, code, message and line. */
  issueLines(issues: readonly Issue[]): string[];
  lineAbout(pointer: string, message: string): string;
}

/** Throws a StartError that names the file. */
export async function openDefinitionsFile(path: string): Promise<DefinitionsFile> {
  const text = (await readText(path)).replace(/\r\n?/g, '\n');
  const { value, error, warnings, offsetOf } = await parse(path, text);
  const linesBefore = (offset: number) => text.slice(0, Math.min(offset, text.trimEnd().length)).split('\n');
  if (error !== undefined) {
    const lines = linesBefore(error.offset);
    const position = `line ${lines.length}, column ${lines.at(-1)!.length + 1}`;
    const message = pastingIssue(text.split('\n')[lines.length - 1]!) ?? error.message;
    throw new StartError([`${path}: is not ${formatOf(path, text)}: ${message} (${position})`]);
  }
  const lineAbout = (pointer: string, message: string) =>
    `${path}: ${pointer || '/'} ${message} (line ${linesBefore(offsetOf(namesOf(pointer))).length})`;
  return {
    definitions: value,
    warnings: warnings.map(
      ({ offset, message }) => `${path}: warning: ${message} (line ${linesBefore(offset).length})`,
    ),
    issueLines: (issues) => issues.map(({ pointer = '', code, message }) => lineAbout(pointer, `${code}: ${message}`)),
    lineAbout,
  };
}

async function readText(path: string): Promise<string> {
  try {
    return settingsText(await readFile(path));
  } catch (cause) {
    const problem = cause instanceof FileError ? cause.message : `cannot be read (${codeOf(cause)})`;
    throw new StartError([`${path}: ${problem}`], { cause });
  }
}

/** By the extension, or else by the first character. */
function formatOf(path: string, text: string): 'JSON' | 'YAML' {
  if (/\.ya?ml$/i.test(path)) return 'YAML';
  return /\.jsonc?$/i.test(path) || /^\s*[{/]/.test(text) ? 'JSON' : 'YAML';
}

/** Loads a parser only when it is needed, because every command loads this file. */
async function parse(path: string, text: string): Promise<Parsed> {
  const format = formatOf(path, text);
  const parser =
    format === 'JSON'
      ? (await import('./definitions-file/json.ts')).parseJson
      : (await import('./definitions-file/yaml.ts')).parseYaml;
  try {
    return parser(text);
  } catch (cause) {
    // For example, the text is nested too deeply.
    throw new StartError([`${path}: is not ${format}: ${(cause as Error).message}`], { cause });
  }
}

/** What text that was copied from a web page brings along. The parsers' own messages do not name it. */
function pastingIssue(line: string): string | undefined {
  if (line.startsWith('```')) return 'remove the lines that start with ```';
  return line.includes('\u00a0') ? 'the line has a no-break space; replace it with a plain one' : undefined;
}

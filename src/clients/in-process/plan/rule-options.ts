/**
 * Reads and checks three options of `sluice run`. `--rule` says what a response means, `--pack` describes a bulk
 * endpoint whose calls several rows share, and `--expect` names a value that each successful response must have.
 * `--preset`, the built-in settings for a well-known API, can add further rules and packs after the user's.
 */
import { readFileSync } from 'node:fs';
import type { z } from 'zod';
import { type PackEntry, packEntrySchema, packsSchema } from '../../../engine/model/definitions/pack-entry.ts';
import { type Rule, ruleSchema, rulesSchema } from '../../../engine/model/definitions/rule.ts';
import { codeOf } from '../../../system/error-code.ts';
import { quoted } from '../../../system/errors.ts';
import { jsonPointerOrRootSchema } from '../../../system/json/pointer-schemas.ts';
import { checkShape, issuesInWords } from '../../../system/json/schema-issues.ts';
import { settingsText } from '../../../system/text-file/encodings.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { UsageError } from '../../commands/run-client-command.ts';
import { jsonProblem } from '../../spreadsheet/json/json-object.ts';

/** An option whose value is JSON. */
interface JsonOption<T> {
  readonly flag: string;
  readonly noun: string;
  readonly example: string;
  readonly schema: z.ZodType<T>;
}

const ruleOption: JsonOption<Rule> = {
  flag: '--rule',
  noun: 'rule',
  example: '{"status": 200, "body": {"/status": "ERROR"}, "then": "fail"}',
  schema: ruleSchema,
};

const packOption: JsonOption<PackEntry> = {
  flag: '--pack',
  noun: 'pack',
  example:
    '{"method": "POST", "path": "/bulk", "items": "/records", "max_items": 100, "results": [{"list": "/results", "then": "success"}]}',
  schema: packEntrySchema,
};

/** Throws a UsageError. @param texts each is a rule, a list of rules, or `@file` with either */
export function readRules(texts: readonly string[]): Rule[] {
  return readValues(ruleOption, texts);
}

/** The user's entries come first. undefined: there are none. Throws a UsageError. */
export function readPacks(texts: readonly string[], ofPreset: readonly unknown[]): PackEntry[] | undefined {
  const { value, issues } = checkShape(packsSchema, [...readValues(packOption, texts), ...ofPreset]);
  if (issues !== undefined) throw new UsageError(`--pack: too many entries (${issuesInWords(issues)})`);
  return value.length === 0 ? undefined : value;
}

function readValues<T>({ flag, noun, example, schema }: JsonOption<T>, texts: readonly string[]): T[] {
  return texts.flatMap((text, at) => {
    const isFile = text.startsWith('@');
    const where = isFile ? `${flag} ${text}` : texts.length > 1 ? `${flag} ${at + 1} of ${texts.length}` : flag;
    const json = isFile ? readFile(flag, text.slice(1)) : text;
    const problem = jsonProblem(json);
    if (problem !== null) throw new UsageError(`${where} ${problem}. Write a ${noun} like '${example}', or @file`);
    const given: unknown = JSON.parse(json);
    return [given].flat().map((each, nth) => {
      const { value, issues } = checkShape(schema, each);
      if (issues === undefined) return value;
      throw new UsageError(`${where}${Array.isArray(given) ? `, ${noun} ${nth + 1}` : ''}: ${issuesInWords(issues)}`);
    });
  });
}

function readFile(flag: string, path: string): string {
  try {
    return settingsText(readFileSync(path));
  } catch (cause) {
    const problem = cause instanceof FileError ? cause.message : `cannot be read (${codeOf(cause)})`;
    throw new UsageError(`${flag} @${path}: the file ${problem}`, { cause });
  }
}

/** The user's rules come first. Throws a UsageError. */
export function joinRules(own: readonly Rule[], ofPreset: readonly unknown[]): Rule[] {
  const { value, issues } = checkShape(rulesSchema, [...own, ...ofPreset]);
  if (issues === undefined) return value;
  throw new UsageError(`--rule: too many rules, with ${ofPreset.length} of the preset (${issuesInWords(issues)})`);
}

/** Throws a UsageError. */
export function checkExpected(pointers: readonly string[]): void {
  const wrong = pointers.find((pointer) => !jsonPointerOrRootSchema.safeParse(pointer).success);
  if (wrong !== undefined)
    throw new UsageError(`--expect needs a JSON pointer such as /results/0/id, not ${quoted(wrong)}`);
}

/** Reads `--rule` and `--expect`. Each error is one line. */
import { readFileSync } from 'node:fs';
import { answerText } from '../../engine/outcome/answer-text.ts';
import { type Rule, ruleSchema, rulesSchema } from '../../engine/outcome/rules.ts';
import { jsonProblem } from '../../files/json/json-object.ts';
import { codeOf } from '../../system/error-code.ts';
import { quoted } from '../../system/errors.ts';
import { jsonPointerOrRootSchema } from '../../system/json/json-pointer.ts';
import { checkShape, issuesInWords } from '../../system/json/schema-issues.ts';
import { UsageError } from '../run-client-command.ts';

const example = '{"status": 200, "body": {"/status": "ERROR"}, "then": "fail"}';

/** Throws a UsageError. @param texts each is a rule, a list of rules, or `@file` with either */
export function readRules(texts: readonly string[]): Rule[] {
  return texts.flatMap((text, at) => {
    const isFile = text.startsWith('@');
    const where = isFile ? `--rule ${text}` : texts.length > 1 ? `--rule ${at + 1} of ${texts.length}` : '--rule';
    const json = isFile ? readFile(text.slice(1)) : text;
    const problem = jsonProblem(json);
    if (problem !== null) throw new UsageError(`${where} ${problem}. Write a rule like '${example}', or @file`);
    const given: unknown = JSON.parse(json);
    return [given].flat().map((rule, nth) => {
      const { value, issues } = checkShape(ruleSchema, rule);
      if (issues === undefined) return value;
      throw new UsageError(`${where}${Array.isArray(given) ? `, rule ${nth + 1}` : ''}: ${issuesInWords(issues)}`);
    });
  });
}

function readFile(path: string): string {
  try {
    // Windows PowerShell writes a byte order mark, or UTF-16.
    return answerText(readFileSync(path), 'application/json');
  } catch (cause) {
    throw new UsageError(`--rule @${path}: the file cannot be read (${codeOf(cause)})`, { cause });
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

/** The options of `sluice run`, and the rules for combining them. */

import { existsSync } from 'node:fs';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { clientCommand, type ServiceOptions, UsageError } from '../../../commands/run-client-command.ts';
import { type LocalFlags, localOptions } from '../../../in-process/plan/options.ts';
import { type AddedColumn, addedColumn } from '../../result/added-cells.ts';
import { type ListEntry, numbersIn, type RowChoice } from '../../submission/held-lists.ts';
import { type FileOptions, fileOptions, type RowFlags, rowOptions, wholeNumber } from '../open-calls.ts';
import { groupOptions } from '../option-groups.ts';
import { type LineOptions, lineOptions } from '../submission-options.ts';

export interface RunOptions extends LineOptions, FileOptions, RowFlags, LocalFlags, ServiceOptions {
  readonly to?: string;
  readonly out?: string;
  readonly add?: readonly AddedColumn[];
  readonly format?: 'sluice' | 'openai';
  readonly retry?: boolean;
  readonly retryHeld?: RowChoice;
  readonly heldDone?: RowChoice;
  readonly secrets?: 'same';
  readonly first?: number;
  readonly strict?: boolean;
  readonly yes?: boolean;
  readonly again?: boolean;
  readonly keepGoing?: boolean;
}

/** A range is expanded in memory. This is the number of rows that a sheet can have. */
const maxRows = 1_048_576;

const secretsHelp = 'a token has changed since the last run, but its account has not: use the earlier answers';

export function runOptions(command: Command): Command {
  command
    .option('--to <request>', "'[METHOD] URL' of the calls, with {column} for a cell; needs no service")
    .option('--out <file>', 'the file of answers; an output that is run again can name itself')
    .option('--add <name=pointer>', 'a column from each answer, like id=/data/id or url=header:location', addColumn)
    .option('--strict', 'at any objection, such as hidden rows, exit with 2 without a question')
    .option('--yes', 'go on despite an objection, without a question')
    .addOption(new Option('--secrets <account>', secretsHelp).choices(['same']))
    .option('--first <calls>', 'send at most this many calls; the rest show as rejected until a later run', wholeNumber)
    .option('--retry', 'send the failed rows again, although they are unchanged')
    .option(
      '--held-done [rows]',
      'record that the held rows took effect; all, or a list like 20,47 or 3-9',
      parseRowNumbers,
    )
    .option(
      '--retry-held [rows]',
      'send the held rows again, although they may have taken effect; all, or a list',
      parseRowNumbers,
    )
    .option('--again', 'send all rows again, even the POSTs that have succeeded')
    .option('--keep-going', "do not stop if the first 10 calls all fail, or wait for a follow rule's polls");
  clientCommand(lineOptions(rowOptions(fileOptions(localOptions(command))))).addOption(
    new Option('--format <format>', 'form of the lines (default: by their content)').choices(['sluice', 'openai']),
  );
  return groupOptions(allowFileAfter(['--retry-held', '--held-done'], command));
}

function addColumn(text: string, earlier: readonly AddedColumn[] = []): AddedColumn[] {
  try {
    return [...earlier, addedColumn(text, earlier)];
  } catch (error) {
    throw new InvalidArgumentError((error as Error).message);
  }
}

export function isLocal({ to, preset }: RunOptions): boolean {
  return to !== undefined || preset !== undefined;
}

type Name = keyof RunOptions;

/** The options that only work without a service, each with a hint for a user who has one. */
const withoutService: Partial<Record<Name, string>> = {
  rate: 'A service has its limits in its definitions',
  concurrency: 'A service has its limits in its definitions',
  presetLimit: 'A service has its limits in its definitions',
  packs: 'A service has packs in the definition of the upstream',
  pack: 'A service has packs in the definition of the upstream',
  pace: 'A service has pace in the definition of the upstream',
  timeout: 'A service has timeout_ms in the definition of the upstream',
  onUnknown: 'A service has on_unknown in the definition of the upstream',
  rule: 'A service has its rules in the definition of the upstream',
  expect: 'With a service, give the upstream a rule with { "empty": true }',
  secrets: 'A service has its secrets in its definitions',
  database: 'A service has its own database',
  keepGoing: 'A service does not stop after the first failures',
};
const withService: readonly Name[] = ['url', 'tenant', 'upstream', 'queue'];

/** Throws a UsageError with one line for each option that does not fit. */
export function checkOptions(options: RunOptions): void {
  const given = (names: readonly Name[]) => names.filter((name) => options[name] !== undefined);
  const issues = isLocal(options)
    ? given(withService).map(
        (name) => `${flagOf(name)} is for a service, but ${options.to ? '--to' : '--preset'} runs without one`,
      )
    : given(Object.keys(withoutService) as Name[]).map(
        (name) => `${flagOf(name)} needs --to or --preset. ${withoutService[name]}`,
      );
  if (options.again) {
    for (const name of given(['undone', 'retry', 'retryHeld', 'heldDone', 'columns', 'spelling', 'secrets', 'key'])) {
      issues.push(`--again sends everything anew, so leave out ${flagOf(name)}`);
    }
  }
  issues.push(...heldIssues(options));
  if (!options.out && !options.dryRun) issues.push('--out is missing: name the file for the answers');
  if (options.out === '-') issues.push('--out needs the name of a file');
  if (issues.length > 0) throw new UsageError(issues);
}

/** The user says that the call of a held row has taken effect, or that it has not, but never both. */
function heldIssues({ heldDone, retryHeld }: RunOptions): string[] {
  if (!heldDone || !retryHeld) return [];
  if (heldDone === true || retryHeld === true) {
    return [
      '--held-done and --retry-held each need a list of rows if you give both, like --held-done 3,4 --retry-held 7',
    ];
  }
  const done = numbersIn(heldDone);
  const both = [...numbersIn(retryHeld)].find((row) => done.has(row));
  return both === undefined
    ? []
    : [`row ${both} is in the lists of both --held-done and --retry-held: remove it from one`];
}

function flagOf(name: Name): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/**
 * Parses the options that take an optional list of rows, such as `--held-done 20,47` or `--retry-held 3-9`.
 *
 * `3-9` stays one entry, because a range is valid if any of its rows is held, while a single number must name a held
 * row (held-lists.ts). A repeated option adds to its list.
 */
function parseRowNumbers(text: string, earlier?: RowChoice): ListEntry[] {
  const entries = typeof earlier === 'object' ? [...earlier] : [];
  const numbers = numbersIn(earlier);
  for (const part of text.split(',')) {
    const [, from, to = from] = /^\s*([1-9]\d{0,8})(?:-([1-9]\d{0,8}))?\s*$/.exec(part) ?? [];
    if (from === undefined) {
      throw new InvalidArgumentError('It is neither a file nor a list of rows. Write 20,47 or 3-9, without spaces.');
    }
    const [first, last] = [Number(from), Number(to)];
    if (last < first) throw new InvalidArgumentError(`A range begins with its lower number: ${last}-${first}.`);
    if (numbers.size + last - first >= maxRows) {
      throw new InvalidArgumentError(`It has more than ${maxRows} rows. For all held rows, leave out the list.`);
    }
    for (let number = first; number <= last; number++) numbers.add(number);
    entries.push(first === last ? first : { first, last });
  }
  return entries;
}

/** In `run --retry-held FILE`, commander would take the file for the list. So the file is moved before the flag. */
function allowFileAfter(flags: readonly string[], command: Command): Command {
  const parse = command.parseOptions.bind(command);
  command.parseOptions = (given) => {
    const args = [...given];
    for (const [at, arg] of given.entries()) {
      const next = given[at + 1];
      if (flags.includes(arg) && next !== undefined && (next === '-' || existsSync(next)))
        args.splice(at, 2, next, arg);
    }
    return parse(args);
  };
  return command;
}

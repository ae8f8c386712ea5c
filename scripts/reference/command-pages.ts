/** The pages of commands and of environment variables. They show what `--help` prints. */
import type { Command, Option } from 'commander';
import type { z } from 'zod';
import { schema as variables } from '../../src/config/variables.ts';
import { createProgram } from '../../src/program.ts';
import { code, table } from './markdown.ts';

export async function commandsPage(): Promise<string[]> {
  const { commands } = await loadProgram();
  return [
    '# Commands',
    'This page lists each command with its options and exit codes, as `sluice COMMAND --help` does. ' +
      '[Command line](cli.md) has examples.',
    table(
      ['command', 'what it does'],
      commands.map((each) => [`[${code(each.name())}](#sluice-${each.name()})`, each.description()]),
    ),
    ...commands.flatMap((each) => describeCommand(each, 'sluice')),
  ];
}

export async function variablesPage(): Promise<string[]> {
  const serve = (await loadProgram()).commands.find((each) => each.name() === 'serve')!;
  const [list = '', ...notes] = readExtraHelp(serve);
  const rows = readEntries(list).map(([names, text]) => {
    const [, meaning = text, value = ''] = /^(.*) \(([^()]+)\)$/.exec(text) ?? [];
    return [names.split(', ').map(code).join(', '), describeRange(names), value, meaning];
  });
  return [
    '# Environment variables',
    'These variables set up `sluice serve`. The [other commands](commands.md) list their own.',
    table(['variable', 'range', 'default', 'meaning'], rows),
    ...notes.map((note) => note.replace(/\b[A-Z]+_[A-Z_]+\b/g, code)),
  ];
}

/** The program loads only the commands that its arguments name. */
async function loadProgram(): Promise<Command> {
  const { commands } = await createProgram([]);
  return createProgram(commands.map((each) => each.name()));
}

function describeCommand(command: Command, parent: string): string[] {
  const name = `${parent} ${command.name()}`;
  const help = command.createHelp();
  const args = command.registeredArguments.map((each) => [code(each.name()), help.argumentDescription(each)]);
  const options = command.options.filter((each) => !each.hidden);
  const groups = Map.groupBy(options, (each) => each.helpGroupHeading ?? '');
  const describeOption = (option: Option): string[] => [code(option.flags), help.optionDescription(option)];
  return [
    `## ${code(name)}`,
    `${code(`${name} ${command.usage()}`)}: ${command.description()}.`,
    ...(args.length > 0 ? [table(['argument', 'meaning'], args)] : []),
    ...groups
      .entries()
      .flatMap(([heading, group]) => [
        ...(heading === '' ? [] : [heading]),
        table(['option', 'meaning'], group.map(describeOption)),
      ]),
    ...(name === 'sluice serve' ? ['It reads [these variables](variables.md).'] : describeExtraHelp(command)),
    ...command.commands.flatMap((each) => describeCommand(each, name)),
  ];
}

function describeExtraHelp(command: Command): string[] {
  const paragraphs = readExtraHelp(command);
  const heads: Readonly<Record<string, string>> = { 'Exit codes:': 'exit code', 'Environment:': 'variable' };
  const findHead = (paragraph: string): string | undefined => heads[paragraph.split('\n')[0]!];
  const prose = paragraphs.filter((each) => findHead(each) === undefined);
  const lists = paragraphs.filter((each) => findHead(each) !== undefined);
  return [
    ...(prose.length > 0 ? [['```text', prose.join('\n\n'), '```'].join('\n')] : []),
    ...lists.map((each) =>
      table(
        [findHead(each)!, 'meaning'],
        readEntries(each).map(([name, text]) => [code(name), text]),
      ),
    ),
  ];
}

/** The paragraphs that `--help` prints after the options. */
function readExtraHelp(command: Command): string[] {
  let printed = '';
  command.configureOutput({
    writeOut: (text) => {
      printed += text;
    },
  });
  command.outputHelp();
  const extra = printed.replace(command.helpInformation(), '').trim();
  return extra === '' ? [] : extra.split('\n\n');
}

/** Below its heading, an entry is a name, a gap and a text. A line that is indented further continues the text. */
function readEntries(paragraph: string): [name: string, text: string][] {
  const [, ...lines] = paragraph.replace(/\n {3,}/g, ' ').split('\n');
  return lines.map((line) => {
    const [name = '', ...text] = line.trim().split(/ {2,}/);
    return [name, text.join(' ')];
  });
}

/** Only the error of a variable's schema knows its bounds. */
function describeRange(name: string): string {
  const variable = (variables.shape as Readonly<Record<string, z.ZodType>>)[name];
  const message = variable?.safeParse('').error?.issues[0]?.message ?? '';
  return /^must be an integer from (.*)/.exec(message)?.[1] ?? '';
}

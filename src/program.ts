/**
 * Combines the commands of `sluice`. Only the command that is used gets loaded, because the packages of all commands take much
 * longer to load than Node takes to start.
 */

import { Command, CommanderError } from 'commander';
import { usageCode, usageCodeOf } from './clients/commands/usage-code.ts';
import { print } from './system/terminal.ts';
import { oldestNode, version } from './system/version.ts';

type Entry = readonly [description: string, load: () => Promise<Command>];

/** By their heading in the help. */
const commands: Readonly<Record<string, Readonly<Record<string, Entry>>>> = {
  'Everyday commands:': {
    run: [
      'make one call for each row of a file, and write a file with the answers',
      async () => (await import('./clients/spreadsheet/commands/run.ts')).runCommand(),
    ],
    failures: [
      'show why jobs of a batch did not succeed, the most frequent cause first',
      async () => (await import('./clients/commands/failures.ts')).failuresCommand(),
    ],
    answers: [
      'print the answers of a batch as lines or as a table',
      async () => (await import('./clients/spreadsheet/commands/answers.ts')).answersCommand(),
    ],
    retry: [
      'retry the jobs of a batch that did not succeed',
      async () => (await import('./clients/commands/failure-action.ts')).failureActionCommand('retry'),
    ],
    dismiss: [
      'dismiss the jobs of a batch that did not succeed',
      async () => (await import('./clients/commands/failure-action.ts')).failureActionCommand('dismiss'),
    ],
    sync: [
      'send an API the changes of a file: create, update and delete its records',
      async () => (await import('./clients/sync/command.ts')).syncCommand(),
    ],
    serve: ['run the service: HTTP API, workers, or both', async () => (await import('./cli/serve.ts')).serveCommand()],
    demo: [
      'run the main use case on this machine and prove that the limit held',
      async () => (await import('./cli/demo.ts')).demoCommand(),
    ],
  },
  'More for batches and jobs:': {
    submit: [
      'submit a table or a file of items as a batch, show progress, and count the verdicts',
      async () => (await import('./clients/spreadsheet/commands/submit.ts')).submitCommand(),
    ],
    watch: [
      'show the progress of a batch until it ends; the exit code tells whether it succeeded',
      async () => (await import('./clients/commands/watch.ts')).watchCommand(),
    ],
    explain: [
      'show the state of one call, and what it waits for',
      async () => (await import('./clients/commands/explain.ts')).explainCommand(),
    ],
    resume: [
      'continue a batch that was stopped, for example by a 401',
      async () => (await import('./clients/commands/resume.ts')).resumeCommand(),
    ],
    job: [
      'retry or dismiss one job, or record that its call went through',
      async () => (await import('./clients/commands/job.ts')).jobCommand(),
    ],
    jobs: [
      'cancel, retry, dismiss or erase jobs of all batches, by filter',
      async () => (await import('./clients/commands/jobs.ts')).jobsCommand(),
    ],
  },
  'Setup and maintenance:': {
    presets: [
      'list the definitions for well-known APIs, or print one as a configuration file',
      async () => (await import('./cli/presets.ts')).presetsCommand(),
    ],
    check: [
      'check a configuration file; prints one line per error and exits with 1 if there are any',
      async () => (await import('./cli/check.ts')).checkCommand(),
    ],
    migrate: [
      'update the tables of the database and exit; several processes may run it at once',
      async () => (await import('./cli/migrate.ts')).migrateCommand(),
    ],
    reencrypt: [
      'encrypt the stored credentials and tokens again with the first key of SLUICE_ENCRYPTION_KEYS',
      async () => (await import('./cli/reencrypt.ts')).reencryptCommand(),
    ],
    cells: [
      'print which upstreams must share a database because they share rate limits, one group per line',
      async () => (await import('./cli/cells.ts')).cellsCommand(),
    ],
    'copy-keys': [
      'copy the idempotency keys and accounts of upstreams to another cell that takes them over',
      async () => (await import('./cli/copy-keys.ts')).copyKeysCommand(),
    ],
  },
};

const examples = `
Examples:
  sluice serve                 starts the service at http://127.0.0.1:3000
  sluice submit calls.ndjson   sends a file of calls to the service
  sluice explain order-17      says why the job with this key waits
  sluice run customers.csv --to 'GET https://api.example.com/customers/{id}'
                               makes a call for each row, without a service

Commands that need a service take its address from --url or SLUICE_URL,
and its key from SLUICE_API_KEY.`;

/** @param args the arguments after the program's name. A command that they do not name is only listed in the help */
export async function createProgram(args: readonly string[]): Promise<Command> {
  refuseOlderNode();
  const program = new Command('sluice')
    .description("Sends your API calls without exceeding the API's rate limit.")
    .version(version);
  for (const [heading, entries] of Object.entries(commands)) {
    program.commandsGroup(heading);
    for (const [name, [description, load]] of Object.entries(entries)) {
      const command = args.includes(name) ? await load() : new Command(name);
      program.addCommand(command.description(description));
    }
  }
  program.commandsGroup('Help:').helpCommand(true).addHelpText('after', examples);
  printAsText(program);
  throwInsteadOfExit(program);
  return program;
}

/** Commander would exit before a slow reader has its output. */
function throwInsteadOfExit(command: Command): void {
  command.exitOverride((error) => {
    if (error.exitCode !== 0) error.exitCode = usageCodeOf(command);
    throw error;
  });
  command.commands.forEach(throwInsteadOfExit);
}

/** Commander quotes wrong arguments, which may be file names. Its only own line break comes before a suggestion. */
function printAsText(command: Command): void {
  command.configureOutput({
    writeOut: (text) => print(linesOf(text)),
    writeErr: (text) => print(linesOf(text), 'stderr'),
    outputError: (text) => print(text.trimEnd().split(/\n(?=\(Did you mean [-\w ,]+\?\)$)/), 'stderr'),
  });
  command.commands.forEach(printAsText);
}

function linesOf(text: string): string[] {
  return text.replace(/\n$/, '').split('\n');
}

function refuseOlderNode(): void {
  if (Number.parseInt(process.versions.node, 10) >= oldestNode) return;
  const message = `Node ${oldestNode} or newer is needed, but this is Node ${process.versions.node}`;
  print(`sluice: ${message}`, 'stderr');
  throw new CommanderError(usageCode, 'sluice.olderNode', message);
}

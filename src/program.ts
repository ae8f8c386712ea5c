/** Combines the commands of `sluice`. The functions that they need are passed as arguments. */

import { Command, InvalidArgumentError } from 'commander';
import { cellsCommand } from './cli/cells.ts';
import { checkCommand } from './cli/check.ts';
import { copyKeysCommand } from './cli/copy-keys.ts';
import { runDemo } from './cli/demo.ts';
import { explainCommand } from './cli/explain.ts';
import { failureActionCommand } from './cli/failure-action.ts';
import { failuresCommand } from './cli/failures.ts';
import { type MigrateDatabase, migrateCommand } from './cli/migrate.ts';
import { presetsCommand } from './cli/presets.ts';
import { type ReencryptDatabase, reencryptCommand } from './cli/reencrypt.ts';
import { resumeCommand } from './cli/resume.ts';
import { type StartService, serveCommand } from './cli/serve.ts';
import { watchCommand } from './cli/watch.ts';
import { inheritedEnvironment, loadConfig } from './config.ts';
import { currentUrl } from './db/database-url.ts';
import { print } from './system/terminal.ts';
import { answersCommand } from './tables/commands/answers.ts';
import { runCommand } from './tables/commands/run.ts';
import { submitCommand } from './tables/commands/submit.ts';

export interface ProgramOptions {
  readonly version: string;
  readonly startService: StartService;
  readonly migrateDatabase: MigrateDatabase;
  readonly reencryptDatabase: ReencryptDatabase;
}

export function createProgram({ version, startService, migrateDatabase, reencryptDatabase }: ProgramOptions): Command {
  const program = new Command('sluice')
    .description("Sends your API calls without exceeding the API's rate limit.")
    .version(version)
    .commandsGroup('Everyday commands:')
    .addCommand(runCommand())
    .addCommand(failuresCommand())
    .addCommand(answersCommand())
    .addCommand(failureActionCommand('retry'))
    .addCommand(failureActionCommand('dismiss'))
    .addCommand(serveCommand(startService, version))
    .addCommand(demoCommand())
    .commandsGroup('More for batches:')
    .addCommand(submitCommand())
    .addCommand(watchCommand())
    .addCommand(explainCommand())
    .addCommand(resumeCommand())
    .commandsGroup('Setup and maintenance:')
    .addCommand(presetsCommand())
    .addCommand(checkCommand())
    .addCommand(migrateCommand(migrateDatabase))
    .addCommand(reencryptCommand(reencryptDatabase))
    .addCommand(cellsCommand())
    .addCommand(copyKeysCommand())
    .commandsGroup('Help:')
    .helpCommand(true);
  printErrorsAsText(program);
  return program;
}

/** Commander quotes wrong arguments, which may be file names. Its only own line break comes before a suggestion. */
function printErrorsAsText(command: Command): void {
  command.configureOutput({
    outputError: (text) => print(text.trimEnd().split(/\n(?=\(Did you mean [-\w ,]+\?\)$)/), 'stderr'),
  });
  command.commands.forEach(printErrorsAsText);
}

function demoCommand(): Command {
  return new Command('demo')
    .description('run the main use case on this machine and prove that the limit held')
    .option('--replicas <n>', 'processes of the service', count(1, 16), 1)
    .option('--items <n>', 'calls in the main batch', count(1, 10_000), 500)
    .option('--limit <n>', 'starts per second', count(1, 10_000), 50)
    .option('--packs', 'send the items in packs to a bulk endpoint; by default 3000 items at 5 calls a second', false)
    .addHelpText(
      'after',
      '\nExits with 1 if a call was lost or done twice, or if the limit was exceeded, else with 0.\nEnvironment:\n  DATABASE_URL  PostgreSQL to use (an embedded one in a temporary folder)',
    )
    .action(async (options: { replicas: number; items: number; limit: number; packs: boolean }, command: Command) => {
      const takesPackDefault = (name: string) => options.packs && command.getOptionValueSource(name) === 'default';
      const environment = inheritedEnvironment();
      const { DATABASE_URL } = environment;
      const { databaseUrl } = loadConfig({ DATABASE_URL });
      process.exitCode = await runDemo({
        ...options,
        ...(takesPackDefault('items') && { items: 3000 }),
        ...(takesPackDefault('limit') && { limit: 5 }),
        databaseUrl: databaseUrl && currentUrl(databaseUrl),
        environment,
      });
    });
}

function count(min: number, max: number): (text: string) => number {
  return (text) => {
    if (/^\d{1,9}$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
    throw new InvalidArgumentError(`It must be an integer from ${min} to ${max}.`);
  };
}

/** Combines the commands of `sluice`. A command that needs the service imports compose.ts only when it runs. */

import { Command } from 'commander';
import { cellsCommand } from './cli/cells.ts';
import { checkCommand } from './cli/check.ts';
import { copyKeysCommand } from './cli/copy-keys.ts';
import { demoCommand } from './cli/demo.ts';
import { migrateCommand } from './cli/migrate.ts';
import { presetsCommand } from './cli/presets.ts';
import { reencryptCommand } from './cli/reencrypt.ts';
import { serveCommand } from './cli/serve.ts';
import { explainCommand } from './clients/commands/explain.ts';
import { failureActionCommand } from './clients/commands/failure-action.ts';
import { failuresCommand } from './clients/commands/failures.ts';
import { jobCommand } from './clients/commands/job.ts';
import { jobsCommand } from './clients/commands/jobs.ts';
import { resumeCommand } from './clients/commands/resume.ts';
import { clientHelp, usageCodeOf } from './clients/commands/run-client-command.ts';
import { watchCommand } from './clients/commands/watch.ts';
import { answersCommand } from './clients/spreadsheet/commands/answers.ts';
import { runCommand } from './clients/spreadsheet/commands/run.ts';
import { submitCommand } from './clients/spreadsheet/commands/submit.ts';
import { syncCommand } from './clients/sync/command.ts';
import { print } from './system/terminal.ts';
import { version } from './system/version.ts';

const examples = `
Examples:
  sluice serve                 starts the service at http://127.0.0.1:3000
  sluice submit calls.ndjson   sends a file of calls to the service
  sluice explain order-17      says why the job with this key waits
  sluice run customers.csv --to 'GET https://api.example.com/customers/{id}'
                               makes a call for each row, without a service

Commands that need a service take its address from --url or SLUICE_URL.
`;

export function createProgram(): Command {
  const program = new Command('sluice')
    .description("Sends your API calls without exceeding the API's rate limit.")
    .version(version)
    .commandsGroup('Everyday commands:')
    .addCommand(runCommand())
    .addCommand(failuresCommand())
    .addCommand(answersCommand())
    .addCommand(failureActionCommand('retry'))
    .addCommand(failureActionCommand('dismiss'))
    .addCommand(syncCommand())
    .addCommand(serveCommand())
    .addCommand(demoCommand())
    .commandsGroup('More for batches and jobs:')
    .addCommand(submitCommand())
    .addCommand(watchCommand())
    .addCommand(explainCommand())
    .addCommand(resumeCommand())
    .addCommand(jobCommand())
    .addCommand(jobsCommand())
    .commandsGroup('Setup and maintenance:')
    .addCommand(presetsCommand())
    .addCommand(checkCommand())
    .addCommand(migrateCommand())
    .addCommand(reencryptCommand())
    .addCommand(cellsCommand())
    .addCommand(copyKeysCommand())
    .commandsGroup('Help:')
    .helpCommand(true)
    .addHelpText('after', examples + clientHelp);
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

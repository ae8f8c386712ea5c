/** `sluice sync FILE`: sends an API the changes of a file. */
import { Command } from 'commander';
import { print, printData } from '../../system/terminal.ts';
import { openProgressView } from '../commands/progress-view.ts';
import { clientHelp, exitCodes, openClient, runClientCommand, tell } from '../commands/run-client-command.ts';
import { type SyncOptions, syncOptions } from './options.ts';
import { syncFile } from './sync-file.ts';

const help = `
A new key gets a POST, a changed row an update, and with --delete, a key that has left the file a DELETE:
  sluice sync products.csv --upstream catalog --path /products --key-column sku --state products.sync --delete \\
    --list '/products?per_page=100' --next link
With --list, the sync reads the API before and after its calls, and also corrects what has changed there.
The first run needs --new or --adopt. Back up the state. After Ctrl-C or a crash, run the same command again.

Exit codes:
  ${exitCodes.ok}    the API has confirmed each change; with --list, the list also shows each row
  ${exitCodes.notAll}    some changes are not confirmed or the list has failed, and the next run goes on with them
  ${exitCodes.usage}    nothing was sent, because of wrong arguments or a guard
  ${exitCodes.unreachable}    the service could not be reached
  ${exitCodes.refused}    the API key lacks the scope submit or read, or another run came first
  ${exitCodes.held}    a record waits for a person, or its lane is stopped or paused
  ${exitCodes.interrupted}  interrupted; submitted calls go on
${clientHelp}`;

export function syncCommand(): Command {
  const command = new Command('sync');
  return syncOptions(command).addHelpText('after', help).action(sync);
}

async function sync(file: string, options: SyncOptions): Promise<void> {
  const view = openProgressView();
  await runClientCommand(
    async (signal) => {
      const { exitCode, lines, json, notes } = await syncFile(file, options, openClient(options), view, signal);
      view.end();
      print(notes, 'stderr');
      if (options.json) printData(JSON.stringify({ ...json, exit_code: exitCode }));
      else print(lines);
      return exitCode;
    },
    (failure) => {
      view.end();
      const error = { code: failure.code, message: failure.lines.join('\n') };
      if (options.json) printData(JSON.stringify({ error, exit_code: failure.exitCode }));
      tell(failure);
    },
  );
}

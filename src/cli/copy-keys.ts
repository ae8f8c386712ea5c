/** `sluice copy-keys`: prepares a cell to take over upstreams from another one (deploy/cells/README.md). */

import { Command } from 'commander';
import { loadConfig } from '../config.ts';
import { openDatabase } from '../db/database.ts';
import { needsMigration } from '../db/migrate.ts';
import { copyAccounts } from '../features/cells/copy-accounts.ts';
import { copyKeys } from '../features/cells/copy-keys.ts';
import { createLogger } from '../system/logger.ts';
import { StartError } from '../system/start-error.ts';
import { print } from '../system/terminal.ts';
import { version } from '../system/version.ts';

export function copyKeysCommand(): Command {
  return new Command('copy-keys')
    .argument('<upstreams...>', 'the upstreams that move')
    .requiredOption('--to <url>', 'the database of the cell that takes over')
    .addHelpText(
      'after',
      '\nRun it again when the jobs have ended and the upstreams are paused: it then also copies the outcomes, and moves the\nOAuth refresh tokens. Both cells need the same SLUICE_ENCRYPTION_KEYS.\n\nEnvironment:\n  DATABASE_URL  the database of the cell that has the keys',
    )
    .action(async (upstreams: string[], { to }: { to: string }) => {
      const { databaseUrl, logLevel } = loadConfig();
      if (databaseUrl === undefined) throw new StartError(['DATABASE_URL: must be set']);
      if ((await needsMigration(databaseUrl)) || (await needsMigration(to))) {
        throw new StartError([`both cells must run version ${version}; upgrade the older one first`]);
      }
      const logger = createLogger(logLevel);
      const [source, target] = [databaseUrl, to].map((connectionString) =>
        openDatabase({ connectionString, max: 1, logger }),
      );
      try {
        const accounts = await copyAccounts(source!, target!, upstreams);
        if (typeof accounts === 'string') throw new StartError([accounts]);
        print(`${await copyKeys(source!, target!, upstreams)} keys copied`);
        const { copied, moved, kept } = accounts;
        if (copied > 0) print(`${copied} accounts and credentials copied, ${moved} refresh tokens moved`);
        if (kept > 0) print(`${kept} refresh tokens stay in this cell; pause the upstreams here, and run this again`);
      } finally {
        await Promise.all([source!.close(), target!.close()]);
      }
    });
}

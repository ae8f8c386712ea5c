/** `sluice migrate`: updates the tables and exits. Deployments run it before they start replicas. */

import { Command } from 'commander';
import { loadConfig } from '../config.ts';
import { currentUrl, readDatabaseUrl } from '../db/database-url.ts';
import { createLogger } from '../system/logger.ts';
import { print } from '../system/terminal.ts';

export function migrateCommand(): Command {
  return new Command('migrate')
    .option(
      '--print-grants <role>',
      'print the privileges that a service with this role needs, as SQL, and change nothing',
    )
    .addHelpText('after', '\nEnvironment:\n  DATABASE_URL     PostgreSQL to use (the embedded one in SLUICE_DATA_DIR)')
    .action(async ({ printGrants }: { printGrants?: string }) => {
      const config = loadConfig();
      if (printGrants !== undefined) {
        const { grantsFor } = await import('../db/grants.ts');
        const { dbname } = readDatabaseUrl(currentUrl(config.databaseUrl ?? 'postgresql://')).parameters;
        for (const grant of grantsFor(printGrants, dbname)) print(`${grant};`);
        return;
      }
      const logger = createLogger(config.logLevel);
      const { migrateDatabase } = await import('../compose.ts');
      await migrateDatabase(config, logger);
      logger.info('the database is up to date');
    });
}

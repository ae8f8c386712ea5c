/** `sluice reencrypt`: the step of a key rotation after which the old keys can go (docs/reference/encryption.md). */

import { Command } from 'commander';
import { loadConfig } from '../config.ts';
import { keysVariable } from '../engine/decisions/credentials/vault.ts';
import type { Reencrypted } from '../engine/io/credentials/reencrypt.ts';
import { createLogger } from '../system/logger.ts';
import { StartError } from '../system/start-error.ts';
import { print } from '../system/terminal.ts';

export function reencryptCommand(): Command {
  return new Command('reencrypt')
    .addHelpText(
      'after',
      '\nThe service can keep running, unless it uses the embedded PostgreSQL.\nExits with 0 if no stored value needs another key, else with 1.\n\nEnvironment: as for `sluice serve`',
    )
    .action(async () => {
      const config = loadConfig();
      if (config.encryptionKeys.length === 0) throw new StartError([`${keysVariable}: must be set`]);
      const { reencryptDatabase } = await import('../compose.ts');
      const { sealed, left } = await reencryptDatabase(config, createLogger('warn'));
      print(`${sealed} values encrypted again`);
      if (left.length > 0) throw new StartError(left.map(whyLeft));
      print('no stored value needs another key than the first');
    });
}

function whyLeft({ keyId, values, isKnown }: Reencrypted['left'][number]): string {
  const advice = isKnown
    ? 'they are in use or damaged, or a process still encrypts with it; put the new key first everywhere, and run this again'
    : `${keysVariable} lacks it; add it, or PUT these credentials again`;
  return `${values} values still need the key with the id ${keyId}: ${advice}`;
}

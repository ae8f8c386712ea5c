/** `sluice reencrypt`: the step of a key rotation after which the old keys can go (docs/reference/encryption.md). */

import { Command } from 'commander';
import { type Config, loadConfig } from '../config.ts';
import { keysVariable } from '../engine/decisions/credentials/vault.ts';
import type { Reencrypted } from '../engine/io/credentials/reencrypt.ts';
import { createLogger, type Logger } from '../system/logger.ts';
import { StartError } from '../system/start-error.ts';
import { print } from '../system/terminal.ts';

export type ReencryptDatabase = (config: Config, logger: Logger) => Promise<Reencrypted>;

export function reencryptCommand(reencrypt: ReencryptDatabase): Command {
  return new Command('reencrypt')
    .description(`encrypt the stored credentials and tokens again with the first key of ${keysVariable}`)
    .addHelpText(
      'after',
      '\nThe service can keep running, unless it uses the embedded PostgreSQL.\nExits with 0 if no stored value needs another key, else with 1.\n\nEnvironment: as for `sluice serve`',
    )
    .action(async () => {
      const config = loadConfig();
      if (config.encryptionKeys.length === 0) throw new StartError([`${keysVariable}: must be set`]);
      const { sealed, left } = await reencrypt(config, createLogger('warn'));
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

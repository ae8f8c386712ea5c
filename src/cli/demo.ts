/**
 * `sluice demo`: runs the main use case on one machine with real processes. It needs no setup and removes its files. It exits
 * with 0 only if the upstream's own records show that no call was lost, repeated or over the limit.
 */

import { randomBytes } from 'node:crypto';
import { Command } from 'commander';
import type { Environment } from '../config/variables.ts';
import { inheritedEnvironment, loadConfig } from '../config.ts';
import { currentUrl } from '../db/database-url.ts';
import { integerOption } from '../system/integer-option.ts';
import { interruptedCode, listenForInterrupt } from '../system/interrupt.ts';
import { print } from '../system/terminal.ts';
import { play, playPacks } from './demo/play.ts';
import type { Scenario } from './demo/scenario.ts';
import { Stage } from './demo/stage.ts';

interface DemoOptions {
  readonly replicas: number;
  /** Sends the items as the records of a bulk endpoint. */
  readonly packs: boolean;
  readonly items: number;
  /** Starts per second. */
  readonly limit: number;
  /** undefined: an embedded PostgreSQL in a temporary folder. */
  readonly databaseUrl: string | undefined;
  /** The environment for the service's processes. Sluice's own variables are removed. */
  readonly environment: Environment;
}

const exitCodes = { passed: 0, failed: 1, interrupted: interruptedCode } as const;

export function demoCommand(): Command {
  return new Command('demo')
    .option('--replicas <n>', 'processes of the service', integerOption(1, 16), 1)
    .option('--items <n>', 'calls in the main batch', integerOption(1, 10_000), 500)
    .option('--limit <n>', 'starts per second', integerOption(1, 10_000), 50)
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

/** Resolves with the exit code after the cleanup. Never rejects. */
async function runDemo(options: DemoOptions): Promise<number> {
  const interrupt = listenForInterrupt();
  const stage = await Stage.open();
  let code: number = exitCodes.failed;
  try {
    const passed = await (options.packs ? playPacks : play)(scenarioOf(options), {
      ...options,
      stage,
      signal: interrupt.signal,
    });
    if (passed) code = exitCodes.passed;
  } catch (error) {
    if (interrupt.signal.aborted) code = exitCodes.interrupted;
    else print(['', ...`The demo failed: ${error instanceof Error ? error.message : String(error)}`.split('\n')]);
  }
  if (code === exitCodes.interrupted) print(['', 'Interrupted; cleaning up.']);
  await stage.close(code === exitCodes.failed);
  if (code === exitCodes.failed) print(`The log of every process is in ${stage.logFolder}`);
  interrupt.release();
  return code;
}

function scenarioOf({ items, limit, replicas, databaseUrl }: DemoOptions): Scenario {
  if (databaseUrl === undefined) return { items, limit, replicas, name: 'demo', keyPrefix: '' };
  // A shared database remembers the keys and definitions of earlier runs.
  const run = randomBytes(4).toString('hex');
  return { items, limit, replicas, name: `demo-${run}`, keyPrefix: `${run}-` };
}

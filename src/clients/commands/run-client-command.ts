/**
 * The frame of each command that calls the service, such as `sluice watch`. It opens a client for `--url` or SLUICE_URL,
 * listens for Ctrl-C, and turns each expected error into a message and an exit code. For example, a service that does
 * not answer gives one line and the code 3. Any other error is a bug, and keeps its stack trace. The help of each
 * command explains the exit codes.
 */

import type { Command } from 'commander';
import { ConfigError, loadClientConfig } from '../../config.ts';
import { reportStdoutError } from '../../system/exit.ts';
import { interruptedCode, listenForInterrupt } from '../../system/interrupt.ts';
import { onWriteError, print } from '../../system/terminal.ts';
import { FileError } from '../../system/text-file/file-error.ts';
import { SluiceClient, SluiceConnectionError, SluiceError } from '../library/index.ts';
import { checksServer } from '../library/transport.ts';
import { usageCode, withUsageCode } from './usage-code.ts';

export const exitCodes = {
  ok: 0,
  /** The command ran, but some items were not successful. */
  notAll: 1,
  /** Wrong arguments, environment or files. */
  usage: usageCode,
  unreachable: 3,
  refused: 4,
  held: 5,
  interrupted: interruptedCode,
} as const;

/** An error that the user can fix before anything is sent. */
export class UsageError extends Error {
  readonly lines: readonly string[];

  constructor(lines: string | readonly string[], options?: ErrorOptions) {
    super([lines].flat().join('\n'), options);
    this.lines = [lines].flat();
  }
}

export interface Failure {
  readonly exitCode: number;
  /** For people. */
  readonly lines: readonly string[];
  /** The code of the problem, or of the connection error. */
  readonly code: string;
}

/** An error that has its own words and exit code. */
export class CommandError extends Error {
  readonly failure: Failure;

  constructor(failure: Failure, options?: ErrorOptions) {
    super(failure.lines.join('\n'), options);
    this.failure = failure;
  }
}

/** The options that `clientCommand` adds. */
export interface ServiceOptions {
  readonly url?: string | undefined;
  readonly tenant?: string | undefined;
}

/** Adds the common options. Wrong arguments have their own exit code. */
export function clientCommand(command: Command): Command {
  return withUsageCode(command)
    .option('--url <url>', 'address of the service (default: SLUICE_URL, else http://127.0.0.1:3000)')
    .option('--tenant <name>', 'act for this tenant; needs an API key with the scope admin');
}

export const clientHelp = `
Environment:
  SLUICE_URL       address of the service (http://127.0.0.1:3000)
  SLUICE_API_KEY   key to send`;

/** Throws a UsageError for an invalid address, and a ConfigError for an invalid variable. */
export function openClient({ url, tenant }: ServiceOptions, send = fetch): SluiceClient {
  const config = loadClientConfig();
  const baseUrl = url ?? config.url;
  const options = { apiKey: config.apiKey, tenant, fetch: send, [checksServer]: true };
  try {
    return new SluiceClient({ ...(baseUrl === undefined ? {} : { baseUrl }), ...options });
  } catch (error) {
    throw new UsageError((error as Error).message, { cause: error });
  }
}

/** Runs a command with a signal for Ctrl-C, and sets the exit code. Unexpected errors are thrown again. */
export async function runClientCommand(
  run: (signal: AbortSignal) => Promise<number>,
  onFailure: (failure: Failure) => void = tell,
): Promise<void> {
  const interrupt = listenForInterrupt();
  onWriteError('stdout', (error) => process.exit(reportStdoutError(error)));
  try {
    process.exitCode = await run(interrupt.signal);
  } catch (error) {
    const failure = interrupt.signal.aborted ? interrupted : failureOf(error);
    if (failure === undefined) throw error;
    onFailure(failure);
    process.exitCode = failure.exitCode;
  } finally {
    interrupt.release();
  }
}

const interrupted: Failure = { exitCode: exitCodes.interrupted, code: 'interrupted', lines: ['interrupted'] };

export function tell({ lines }: Failure): void {
  for (const line of lines) print(`sluice: ${line.trimEnd()}`, 'stderr');
}

/** undefined: the error is unexpected. */
export function failureOf(error: unknown): Failure | undefined {
  if (error instanceof CommandError) return error.failure;
  if (error instanceof UsageError || error instanceof FileError)
    return { exitCode: exitCodes.usage, code: 'usage', lines: error.lines };
  if (error instanceof ConfigError) return { exitCode: exitCodes.usage, code: 'usage', lines: error.issues };
  if (error instanceof SluiceConnectionError) {
    return { exitCode: exitCodes.unreachable, code: 'unreachable', lines: [error.message] };
  }
  if (!(error instanceof SluiceError)) return undefined;
  if (error.code === 'not_sluice')
    return failureOf(new UsageError(`${error.problem.detail}. Correct --url or SLUICE_URL.`));
  // A proxy's limit on bodies is a setting, which neither another key nor another attempt changes.
  if (error.code === 'http_413') return { exitCode: exitCodes.usage, code: error.code, lines: [error.message] };
  // A temporary failure is not a refusal.
  const away = error.status === 429 || error.status >= 500;
  // If a key is set, it is wrong.
  const advice = error.status === 401 ? ['set SLUICE_API_KEY to a key that the service knows'] : [];
  // The message ends with one line for each error. Other line breaks in it come from the response.
  const issues = error.problem.errors.map(({ pointer, message }) => `  ${pointer ?? ''} ${message}`);
  const first = error.message.replace(issues.map((line) => `\n${line}`).join(''), '');
  const lines = [first, ...issues, ...advice];
  return { exitCode: away ? exitCodes.unreachable : exitCodes.refused, code: error.code, lines };
}

/** `sluice sync` in the process of the test. An aborted signal acts like a kill. */
import { Command, CommanderError } from 'commander';
import type { ProgressView } from '../../src/clients/commands/progress-view.ts';
import { failureOf } from '../../src/clients/commands/run-client-command.ts';
import { type ClientOptions, SluiceClient } from '../../src/clients/library/index.ts';
import { type SyncOptions, syncOptions } from '../../src/clients/sync/options.ts';
import { syncFile } from '../../src/clients/sync/sync-file.ts';
import { systemClock } from '../../src/system/clock.ts';
import type { Ended } from './program.ts';

export async function syncHere(
  args: readonly string[],
  client: ClientOptions,
  signal = new AbortController().signal,
  /** Replaces the pauses that let a list catch up. */
  sleep: (ms: number) => Promise<void> = async () => {},
  show: ProgressView['show'] = () => {},
): Promise<Ended> {
  const said: string[] = [];
  const say = (line: string) => void said.push(line);
  const command = syncOptions(new Command()).exitOverride().configureOutput({ writeErr: say });
  const end = (code: number, json: object, lines: readonly string[]) => ({
    code,
    stdout: command.opts().json ? JSON.stringify({ ...json, exit_code: code }) : lines.join('\n'),
    stderr: said.join('\n'),
  });
  try {
    const options = command.parse(args, { from: 'user' }).opts<SyncOptions>();
    const sluice = new SluiceClient({ tenant: options.tenant, ...client });
    const report = await syncFile(command.args[0]!, options, sluice, { show, end() {}, say }, signal, {
      ...systemClock,
      sleep,
    });
    said.push(...report.notes);
    return end(report.exitCode, report.json, report.lines);
  } catch (error) {
    if (signal.aborted) return end(130, { error: { code: 'interrupted', message: 'interrupted' } }, []);
    if (error instanceof CommanderError) return end(2, {}, []);
    const failure = failureOf(error);
    if (failure === undefined) throw error;
    said.push(...failure.lines);
    return end(failure.exitCode, { error: { code: failure.code, message: failure.lines.join('\n') } }, []);
  }
}

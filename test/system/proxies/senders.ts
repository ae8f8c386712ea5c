/** The ways in which users stream a file of lines to a service. Each one rejects if it reports a failure. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { hangMs } from '../../support/eventually.ts';
import { inherited } from '../../support/program.ts';
import { programFile } from '../../support/quick-program.ts';
import { guideBlocks } from './proxies.ts';
import { apiKey } from './site.ts';

interface Place {
  readonly url: string;
  readonly folder: string;
}

interface Upload extends Place {
  /** Also in the folder, as `calls.ndjson`. */
  readonly lines: readonly string[];
  /** The Idempotency-Key of the submission. */
  readonly key: string;
}

export type Sender = (upload: Upload) => Promise<unknown>;

function execute({ url, folder }: Place, program: string, args: readonly string[]): Promise<unknown> {
  const env = { ...inherited(), SLUICE_URL: url, SLUICE_API_KEY: apiKey };
  return promisify(execFile)(program, args, { cwd: folder, env, timeout: 2 * hangMs, maxBuffer: 2 ** 26 });
}

export function sluice(place: Place, args: readonly string[]): Promise<unknown> {
  return execute(place, process.execPath, [programFile(), ...args]);
}

/** The command of the guide, with a key of its own. */
function curl(change: (command: string) => string): Sender {
  return (upload) => execute(upload, 'sh', ['-c', change(guideBlocks('sh').join('').replace('import-1', upload.key))]);
}

function fromPipe(command: string): string {
  return command.replace('--data-binary @calls.ndjson', '-X POST -T -');
}

function submitLines({ url, lines }: Upload, as: 'list' | 'generator'): Promise<unknown> {
  const items = lines.map((line) => JSON.parse(line));
  const generate = async function* () {
    yield* items;
  };
  const client = new SluiceClient({ baseUrl: url, apiKey, attempts: 1 });
  return client.submitLines(as === 'list' ? items : generate(), { signal: AbortSignal.timeout(hangMs) }).end();
}

export const senders: Readonly<Record<string, Sender>> = {
  'sluice submit': (upload) => sluice(upload, ['submit', 'calls.ndjson']),
  'submitLines with a list': (upload) => submitLines(upload, 'list'),
  'submitLines with a generator': (upload) => submitLines(upload, 'generator'),
  'curl as in the guide': curl((command) => command),
  'curl with a pipe': curl((command) => `cat calls.ndjson | ${fromPipe(command)}`),
};

/** Pauses for 4 s after the first five lines. */
export const pausingCurl: Sender = curl(
  (command) => `(head -n 5 calls.ndjson; sleep 4; tail -n +6 calls.ndjson) | ${fromPipe(command)}`,
);

export function slowCurl(bytesPerSecond: number): Sender {
  return curl((command) => command.replace('curl ', `curl --limit-rate ${bytesPerSecond} `));
}

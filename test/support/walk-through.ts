/**
 * Runs the fenced blocks of a document in order against a real service, as a reader would, and compares every answer with
 * the one that is shown. Fails at a command that it does not know, so that no command goes untested.
 *
 * - `sh`: `curl`, `cat` with a here-document, `npx sluice`, `node FILE`, `python3 FILE`, variables, and the start of the
 *   practice API
 * - `js`, `python`: is stored under the name in its first line
 * - `json`: the answer to the last `curl`; a GET is repeated until the answer matches
 * - `text`: the output of each program or `curl` in the last `sh` block
 * - `csv`: the file that the last `--out` names
 */
import { execFile } from 'node:child_process';
import { chmod, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import type { UpstreamOptions } from '../../src/testing/practice-api/upstream.ts';
import { builtFile } from './built.ts';
import { waitFor } from './client.ts';
import { type Fence, withRealAddresses } from './documents.ts';
import { hangMs } from './eventually.ts';
import { startNode } from './program.ts';
import { programFile } from './quick-program.ts';
import type { Service } from './service.ts';
import { type CurlRequest, curlRequest, shellCommands } from './shell-commands.ts';
import { differences, type Ids, parseShown, textAt } from './shown-answer.ts';
import { useUpstream } from './upstream.ts';

/** Written only if a program takes longer than two seconds. */
const progressLine = /^ {2}\d+(\/\d+)?( .*)?\n/gm;
/** Causes of a wait that a busy machine can add. */
const busyLine = /^(No worker is running|The outcomes of .* cannot be written).*\n/gm;
/** Commands that install, start or stop what the test provides itself, or that wait. */
const ignored: ReadonlySet<string> = new Set(['git', 'cd', 'npm', 'kill', 'sleep']);

export class WalkThrough {
  readonly #t: Test;
  readonly #service: Service;
  readonly #folder: string;
  readonly #files = new Map<string, string>();
  readonly #variables = new Map<string, string>();
  readonly #ids: Ids = new Map();
  #upstreamUrl = 'http://127.0.0.1:4000';
  #request: CurlRequest | undefined;
  #answer: unknown;
  #outputs: string[] = [];
  #outFile = '';

  private constructor(t: Test, service: Service, folder: string) {
    this.#t = t;
    this.#service = service;
    this.#folder = folder;
  }

  static async start(t: Test, service: Service): Promise<WalkThrough> {
    const folder = await mkdtemp(join(tmpdir(), 'sluice-docs-'));
    t.teardown(() => rm(folder, { recursive: true, force: true }));
    // As root, the embedded PostgreSQL runs under another account, which must reach its data here.
    await chmod(folder, 0o755);
    return new WalkThrough(t, service, folder);
  }

  /** Returns the number of answers and outputs that were compared. */
  async run(blocks: readonly Fence[]): Promise<number> {
    let compared = 0;
    for (const { language, text } of blocks) {
      if (language === 'sh') await this.#runShell(text);
      else if (language === 'js' || language === 'python') {
        await this.writeFile(/^(?:\/\/|#) (\S+)\n/.exec(text)?.[1] ?? 'first.mjs', text);
      } else {
        if (language === 'json') await this.#compareAnswer(text);
        else if (language === 'csv') this.#t.equal(await this.readFile(this.#outFile), text);
        else this.#compareOutputs(text);
        compared += 1;
      }
    }
    return compared;
  }

  async #runShell(text: string): Promise<void> {
    this.#outputs = [];
    for (const { words: unfilled, comment, input } of shellCommands(text)) {
      const words = unfilled.map((word) => this.#here(word(this.#variables)));
      const [program = '', ...rest] = words;
      const assigned = /^(\w+)=/.exec(program)?.[1];
      if (assigned !== undefined) this.#variables.set(assigned, textAt(this.#answer, comment));
      else if (program === 'cat' && input !== null) await this.writeFile(rest[1]!, input);
      else if (program === 'curl') await this.#send(curlRequest(words, this.#files));
      else if (program === 'node' && rest[0] === 'dist/simulator/main.js') await this.#startUpstream(rest[1]!);
      else if (program === 'node') await this.#runProgram(rest);
      else if (program === 'python3') this.#outputs.push(await this.python(rest));
      else if (program === 'npx' && rest[0] === 'sluice') {
        if (rest.includes('--out')) this.#outFile = rest[rest.indexOf('--out') + 1]!;
        await this.#runProgram([programFile(), ...rest.slice(1)]);
      } else if (!ignored.has(program)) throw new Error(`unknown command in the document: ${words.join(' ')}`);
    }
  }

  /** Replaces the documented addresses by those of this test. */
  #here(text: string): string {
    return withRealAddresses(text, this.#service.url, this.#upstreamUrl);
  }

  async #startUpstream(json: string): Promise<void> {
    const { port, ...options } = JSON.parse(json) as UpstreamOptions;
    this.#t.equal(port, 4000, 'the practice API listens at the documented port');
    this.#upstreamUrl = (await useUpstream(this.#t, options)).url;
  }

  async writeFile(name: string, text: string): Promise<void> {
    const client = pathToFileURL(builtFile('client/index.js'));
    const here = this.#here(text).replace("'sluice/client'", `'${client}'`);
    this.#files.set(name, here);
    await writeFile(join(this.#folder, name), here);
  }

  readFile(name: string): Promise<string> {
    return readFile(join(this.#folder, name), 'utf8');
  }

  /** Gives what Python prints, and rejects if it fails. It gets no proxy variables. */
  async python(args: readonly string[]): Promise<string> {
    const options = { cwd: this.#folder, env: { PATH: process.env.PATH }, timeout: hangMs };
    return (await promisify(execFile)('python3', args, options)).stdout;
  }

  async #send(request: CurlRequest): Promise<void> {
    const { method, url, headers, body } = request;
    const response = await fetch(url, { method, headers, body });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${url} answered ${response.status}: ${text}`);
    this.#request = request;
    if (response.headers.get('content-type')?.includes('ndjson')) this.#outputs.push(text);
    else this.#answer = JSON.parse(text);
  }

  #compareOutputs(text: string): void {
    if (this.#outputs.length === 0) throw new Error('the document shows an output that no command has printed');
    for (const output of this.#outputs) this.#t.match(sortedLines(output), patternOf(sortedLines(this.#here(text))));
  }

  async #compareAnswer(text: string): Promise<void> {
    const request = this.#request;
    if (request === undefined) throw new Error('the document shows an answer before the first request');
    const shown = parseShown(this.#here(text));
    const compare = async () => {
      if (request.method === 'GET') await this.#send(request);
      return differences(shown, this.#answer, this.#ids);
    };
    const found = await waitFor(compare, (wrong) => wrong.length === 0 || request.method !== 'GET', hangMs);
    this.#t.same(found, [], `${request.method} ${new URL(request.url).pathname}`);
  }

  /** Keeps what the program writes, errors first. */
  async #runProgram(args: readonly string[]): Promise<void> {
    const { stdout, stderr } = await startNode(this.#t, args, {
      cwd: this.#folder,
      env: { SLUICE_URL: this.#service.url },
    }).ended;
    this.#outputs.push((stderr + stdout).replaceAll(progressLine, '').replaceAll(busyLine, ''));
  }
}

/** `…` matches any text, and an id matches any id. */
function patternOf(shown: string): RegExp {
  const text = shown.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&').replaceAll('…', '.*');
  return new RegExp(`^${text.replaceAll(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, '[0-9a-f-]{36}')}$`);
}

/** Jobs may end in any order. */
function sortedLines(text: string): string {
  return text.trim().split('\n').sort().join('\n');
}

/** Plays the user of a scenario: edits the table, looks at a dry run, runs it, and reads the result. The judge checks each run. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { Judge, type RunEnd } from './judge.ts';
import type { ModelApi } from './model-api.ts';
import type { Scenario, Step } from './scenario.ts';
import { type Cells, Editor, firstSheet, ownCells, readSheet, textOf, writeSheet } from './sheet.ts';

export interface Output {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** A way to start `sluice run`. */
export interface Runner {
  readonly folder: string;
  /** Adds the options that name the API. Resolves when no more calls can arrive. */
  run(args: readonly string[], killed: AbortSignal): Promise<Output>;
}

/** How often each thing happened, to show what the scenarios have covered. */
export type Coverage = Record<string, number>;

const original = 'contacts.csv';

export function pathOf({ method }: Pick<Scenario, 'method'>): string {
  return method === 'POST' ? '/contacts' : '/contacts/{id}';
}

/** Throws an error that tells the whole story up to the broken promise. */
export async function play(scenario: Scenario, api: ModelApi, runner: Runner, coverage: Coverage): Promise<void> {
  const player = new Player(scenario, api, runner, coverage);
  await writeSheet(join(runner.folder, original), firstSheet());
  try {
    for (const step of scenario.steps) if (step !== null) await player.play(step);
  } catch (cause) {
    const story = player.story.join('\n').replaceAll(`${runner.folder}/`, '');
    throw new Error(`${scenario.method}: ${(cause as Error).message}\n${story}`, { cause });
  }
}

class Player {
  readonly story: string[] = [];
  readonly #scenario: Scenario;
  readonly #api: ModelApi;
  readonly #runner: Runner;
  readonly #coverage: Coverage;
  readonly #judge: Judge;
  readonly #editor = new Editor();
  #input = original;
  #result = 'result.csv';
  /** The rows that the last run showed as held. Empty after a kill, because the user has seen no result. */
  #held: Cells[] = [];

  constructor(scenario: Scenario, api: ModelApi, runner: Runner, coverage: Coverage) {
    this.#scenario = scenario;
    this.#api = api;
    this.#runner = runner;
    this.#coverage = coverage;
    this.#judge = new Judge(scenario, api);
  }

  async play(step: Step): Promise<void> {
    const rows = await this.#edit(step);
    const options = this.#options(step, rows);
    const args = [this.#path(this.#input), '--add', 'new_id=/id', ...options];
    this.story.push(`$ run ${this.#input} ${options.join(' ')} --out ${this.#result}`);
    const before = this.#api.calls.length;
    const dry = await this.#runner.run([...args, '--dry-run'], this.#api.beginRun(null));
    assert.equal(dry.code, 0, `the dry run fails: ${dry.stderr}`);
    assert.equal(this.#api.calls.length, before, 'a dry run makes no call');
    const plannedIds = [...dry.stdout.matchAll(/^row (\d+): [A-Z]+ /gm)].map(([, row]) => rows[Number(row) - 2]!.id!);

    const killed = this.#api.beginRun(step.kill);
    const output = await this.#runner.run([...args, '--out', this.#path(this.#result)], killed);
    const calls = this.#api.calls.slice(before);
    this.story.push(
      `dry run: ids ${plannedIds}`,
      ...calls.map((call) => `call: ${JSON.stringify(call)}`),
      output.stderr.trimEnd(),
      killed.aborted ? 'killed\n' : `exit code ${output.code}`,
    );
    const end = killed.aborted ? undefined : await this.#readEnd(output, rows, plannedIds);
    const asksAnew = options.includes('--again') || options.includes('new');
    this.#judge.check({ rows, asksAnew, calls, end });
    this.#held = rows.filter((_, at) => end?.states[at] === 'held');
    const events = [
      'runs',
      end ? `exit code ${end.code}` : 'kills',
      ...calls.map(() => 'calls'),
      ...options.filter((each) => each.startsWith('--')),
      ...(this.#input === original ? [] : [this.#input === this.#result ? 'results in place' : 'results as input']),
    ];
    for (const event of events) this.#coverage[event] = (this.#coverage[event] ?? 0) + 1;
  }

  async #edit({ file, edits, inPlace }: Step): Promise<Cells[]> {
    if (file === 'original') this.#input = original;
    if (file === 'result' && existsSync(this.#path(this.#result))) this.#input = this.#result;
    if (this.#input !== original && inPlace) this.#result = this.#input;
    else if (this.#result === this.#input) this.#result = this.#input === 'result.csv' ? 'second.csv' : 'result.csv';
    const sheet = await readSheet(this.#path(this.#input));
    for (const edit of edits) this.#editor.apply(sheet, edit);
    await writeSheet(this.#path(this.#input), sheet);
    this.story.push(textOf(sheet).trimEnd());
    return ownCells(sheet);
  }

  #options({ option, checksHeld }: Step, rows: readonly Cells[]): string[] {
    const { method, hasKey } = this.#scenario;
    const key = hasKey ? ['--key-column', 'id'] : [];
    const isKeyedPost = method === 'POST' && hasKey;
    if (option === '--again' && !isKeyedPost) return [...key, option];
    const isByRequest = method === 'POST' && !hasKey;
    const applies = option === '--retry' || (option.startsWith('--columns') && isByRequest);
    const isHeld = (row: Cells) =>
      this.#held.some((held) => (isByRequest ? isDeepStrictEqual(held, row) : held.id === row.id));
    const list = (flag: string, tookEffect: boolean) => {
      const numbers = rows.flatMap((row, at) =>
        isHeld(row) && this.#judge.tookEffect(row) === tookEffect ? at + 2 : [],
      );
      return checksHeld && numbers.length > 0 ? [flag, numbers.join(',')] : [];
    };
    return [
      ...key,
      ...(applies ? option.split(' ') : []),
      ...list('--held-done', true),
      ...list('--retry-held', false),
    ];
  }

  async #readEnd({ code, stderr }: Output, rows: readonly Cells[], plannedIds: string[]): Promise<RunEnd> {
    assert.ok(code === 0 || code === 1 || code === 5, `the run ends with ${code}`);
    const planned = /^\d+ rows?: .*; (\d+) calls?/m.exec(stderr)?.[1];
    assert.ok(planned, 'the run says its plan');
    const result = await readSheet(this.#path(this.#result));
    const states = result.rows.map(({ state }) => state!);
    this.story.push(`states: ${states}\n`);
    assert.deepEqual(ownCells(result), rows, 'the result has the cells of the user');
    const added = result.columns.filter((name) => !(name in rows[0]!));
    assert.deepEqual(added, ['state', 'status', 'message', 'new_id'], 'the result has each added column once');
    return { code, plannedCalls: Number(planned), plannedIds, states };
  }

  #path(name: string): string {
    return join(this.#runner.folder, name);
  }
}

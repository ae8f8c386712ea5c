/**
 * The promises of `sluice run` about a table that is run again, checked from outside: from the table, the printed plan, the result
 * and the records of the API. It knows nothing of keys or jobs. A broken promise throws.
 */
import assert from 'node:assert/strict';
import { isDeepStrictEqual as isSame } from 'node:util';
import type { ApiCall, ModelApi } from './model-api.ts';
import type { Scenario } from './scenario.ts';
import type { Cells } from './sheet.ts';

export interface PlayedRun {
  /** The user's cells. */
  readonly rows: readonly Cells[];
  /** Whether the user asked to send rows anew. */
  readonly asksAnew: boolean;
  readonly calls: readonly ApiCall[];
  /** undefined: the run was killed. */
  readonly end: RunEnd | undefined;
}

export interface RunEnd {
  readonly code: number;
  /** The number of calls in the plan of the run. */
  readonly plannedCalls: number;
  /** The ids of the rows that a dry run showed just before. */
  readonly plannedIds: readonly string[];
  /** By row, from the result. */
  readonly states: readonly string[];
}

export class Judge {
  readonly #scenario: Scenario;
  readonly #api: ModelApi;
  readonly #effects: Cells[] = [];
  /** The rows of the runs that were killed since the last one that finished. A service goes on with their calls. */
  #abandoned: Cells[] = [];
  /** One id for each time that the user asked to send its row anew. */
  readonly #asked: string[] = [];
  /** By id: cells that a result showed as succeeded, and that no run has changed since. */
  readonly #confirmed = new Map<string, Cells>();
  /** By id: the last call, if it got no answer. */
  readonly #unanswered = new Map<string, ApiCall>();
  /** The rows of all killed runs. Each may have had a call that never reached the API. */
  readonly #interrupted: Cells[] = [];

  constructor(scenario: Scenario, api: ModelApi) {
    this.#scenario = scenario;
    this.#api = api;
  }

  /** What a careful user finds at the API about a held row. A PUT or PATCH that is in doubt can safely be sent again. */
  tookEffect(row: Cells): boolean {
    if (this.#scenario.method === 'POST') return this.#effects.some((effect) => this.#isSameRow(effect, row));
    return this.#unanswered.get(row.id!)?.tookEffect ?? false;
  }

  check(run: PlayedRun): void {
    const { rows, calls, end } = run;
    const askedBefore = [...this.#asked];
    if (run.asksAnew) this.#asked.push(...rows.map(({ id }) => id!));
    for (const row of rows) if (!isSame(this.#confirmed.get(row.id!), row)) this.#confirmed.delete(row.id!);
    if (end === undefined) for (const { id } of rows) this.#unanswered.delete(id!);
    for (const call of calls) this.#checkCall(call, rows);
    if (end === undefined) {
      this.#abandoned.push(...rows);
      this.#interrupted.push(...rows);
      return;
    }
    this.#checkPlan(run, end);
    if (end.code === 0) this.#checkComplete(rows);
    const hasAll = end.states.every((state) => state === 'succeeded');
    // A POST that is reported and not sent keeps the success that its row showed.
    const mayBeReported = this.#scenario.method === 'POST' && end.code === 1;
    assert.ok(hasAll === (end.code === 0) || mayBeReported, 'the exit code fits the result');
    for (const [at, row] of rows.entries()) {
      if (end.states[at] !== 'succeeded') continue;
      this.#confirmed.set(row.id!, row);
      this.#unanswered.delete(row.id!);
    }
    this.#abandoned = [];
    if (run.asksAnew) this.#asked.splice(0, Infinity, ...askedBefore);
  }

  #checkCall(call: ApiCall, rows: readonly Cells[]): void {
    const { cells } = call;
    const id = cells.id!;
    const allowed = [...rows, ...this.#abandoned];
    assert.ok(has(allowed, cells), `a call has cells that no row has: ${JSON.stringify(cells)}`);
    if (call.wasAnswered) this.#unanswered.delete(id);
    else this.#unanswered.set(id, call);
    if (this.#scenario.method !== 'POST') {
      assert.ok(
        !isSame(this.#confirmed.get(id), cells) || this.#wasAsked(id),
        `the unchanged row with id ${id} was sent`,
      );
      this.#confirmed.delete(id);
    } else if (call.tookEffect) {
      assert.ok(!this.tookEffect(cells) || this.#wasAsked(id), `the row with id ${id} took effect twice`);
      this.#effects.push(cells);
    }
  }

  /** Without a key column, an edited cell makes a new row. A gained or lost column does not. */
  #isSameRow(a: Cells, b: Cells): boolean {
    return this.#scenario.hasKey ? a.id === b.id : Object.keys(a).every((name) => !(name in b) || a[name] === b[name]);
  }

  #wasAsked(id: string): boolean {
    return this.#asked.includes(id) && this.#asked.splice(this.#asked.indexOf(id), 1).length === 1;
  }

  #checkPlan({ rows, calls }: PlayedRun, { plannedCalls, plannedIds }: RunEnd): void {
    assert.equal(plannedCalls, plannedIds.length, 'the run plans as many calls as the dry run has shown');
    const { method, holdsPut } = this.#scenario;
    for (const row of rows) {
      const count = calls.filter(({ cells }) => isSame(cells, row)).length;
      const planned = Number(plannedIds.includes(row.id!));
      // A PUT that a kill has cut off is repeated, and that is no first call.
      const mayRepeat = method === 'PUT' && !holdsPut && has(this.#interrupted, row);
      assert.ok(
        count === planned || (mayRepeat && count === planned + 1),
        `id ${row.id}: ${planned} planned, ${count} sent`,
      );
    }
  }

  #checkComplete(rows: readonly Cells[]): void {
    for (const row of rows) {
      const contact = this.#api.contacts.get(row.id!);
      assert.ok(contact, `exit code 0, but the API has no contact ${row.id}`);
      if (this.#scenario.method === 'POST') continue;
      assert.ok(isSame({ ...contact, ...row }, contact), `exit code 0, but the API has ${JSON.stringify(contact)}`);
    }
  }
}

function has(rows: readonly Cells[], cells: Cells): boolean {
  return rows.some((row) => isSame(row, cells));
}

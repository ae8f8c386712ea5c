/**
 * A person who sends tables, corrects them, and follows refusals and advice. `wishes` has each row that they have sent,
 * and `story` has each step, for the reader of a failure.
 */
import { isDeepStrictEqual as isSame } from 'node:util';
import { SluiceError } from '../../../src/clients/library/index.ts';
import type { Dice } from '../../system/simulation/dice.ts';
import { eventually } from '../eventually.ts';
import { cellsOf, type RecordsApi } from './model-api.ts';
import type { Wish } from './model-judge.ts';
import { type Cells, type Task, type Write, writeOf } from './model-tasks.ts';
import type { localRuns, Result, Sending, Upstream } from './senders.ts';

interface Table {
  readonly name: string;
  /** Those with values. Without any, the table deletes its records. */
  readonly columns: readonly string[];
  readonly rows: readonly Cells[];
}

export type Place =
  | { readonly service: Upstream; readonly runLocally?: undefined }
  | { readonly service?: undefined; readonly runLocally: Awaited<ReturnType<typeof localRuns>> };

export class Person {
  readonly wishes: Wish[] = [];
  readonly story: string[] = [];
  /** The refusals to which the person had no answer. */
  readonly deadEnds: string[] = [];
  /** The writes of each batch, unless the person may have replaced them since. */
  readonly batches = new Map<string, readonly Write[]>();
  readonly #seenBatches = new Set<string>();
  readonly #task: Task;
  readonly #dice: Dice;
  readonly #api: RecordsApi;
  readonly #place: Place;
  readonly #tables: Table[] = [];
  /** The local runs that were interrupted. */
  #unfinished: Table[] = [];
  /** The row of each wish, as a table. */
  readonly #sources = new Map<Wish, Table>();
  /** The records for which Sluice has taken a row. Any other row is new, even if it looks like an earlier one. */
  readonly #taken = new Set<string>();
  #keepsAnswer = false;
  #drawn = 0;

  constructor(task: Task, dice: Dice, api: RecordsApi, place: Place) {
    [this.#task, this.#dice, this.#api, this.#place] = [task, dice, api, place];
  }

  async work(steps: number): Promise<void> {
    const sendNew = () => this.#sendAtAnyTime(this.#newTable());
    const sendAgain = () => this.#sendAtAnyTime(this.#dice.pick(this.#tables));
    const repeats = [sendAgain, () => this.#correct(), () => this.#correct(), () => this.#replaceByHand()];
    await sendNew();
    for (let step = 1; step < steps; step++) {
      await this.#dice.pick([sendNew, sendNew, sendNew, ...(this.#task.isSentOnce ? [] : repeats)])();
    }
    await this.#finish();
    await this.#mendAndRetry();
    await this.#finish();
  }

  #newTable(): Table {
    const [dice, { effect, method, path, options = [], store }] = [this.#dice, this.#task];
    const hasPriceOnly = effect === 'creates' || path.includes('{price}');
    const mayDelete = method !== 'POST' && path.includes('{id}');
    const choices = [['price'], ['price'], ['stock'], ['price', 'stock'], mayDelete ? [] : ['price']];
    const columns = effect === 'notes' ? ['note'] : hasPriceOnly ? ['price'] : dice.pick(choices);
    const [version, storeOfFile] = [String(this.#tables.length), dice.pick(['eu', 'us'])];
    const drawn = dice.several(1, 6, () => {
      const storeOfRow = store === 'file' ? storeOfFile : dice.pick(['eu', 'us']);
      // If the id is the only key column, two stores cannot share one.
      const prefix = store === 'path' && effect !== 'creates' ? storeOfRow : '';
      return {
        id: `${prefix}${dice.int(1, effect === 'creates' ? 8 : store ? 2 : 4)}`,
        ...(store && { store: storeOfRow }),
        ...(options.includes('X-Version: {version}') && { version }),
        ...this.#values(columns, ['a', 'a', 'a', 'b', 'b', 'b', 'early', 'early', 'wrong']),
      };
    });
    const mayShareUrls = effect === 'notes' && options.includes('--same-url') && !options.includes('--key-column');
    const idOf = (row: Cells) => `${row.store}/${row.id}`;
    let rows: Cells[] = mayShareUrls ? drawn : [...new Map(drawn.map((row) => [idOf(row), row])).values()];
    if (this.#task.hidesId) {
      const old = this.#tables.flatMap((table) => table.rows);
      rows = rows.map((row) => old.findLast((each) => idOf(each) === idOf(row)) ?? row);
    } else if (effect === 'creates' && this.#task.keepsRows) {
      // An export repeats its old rows as they were.
      const old = this.#tables.at(-1)?.rows ?? [];
      rows = [...old, ...rows.filter((row) => !old.some((each) => idOf(each) === idOf(row)))];
    }
    const table = { name: dice.pick(['in.csv', 'in.csv', `file-${version}.csv`]), columns, rows };
    this.#tables.push(table);
    return table;
  }

  /** Each note is unique. */
  #values(columns: readonly string[], values: readonly string[]): Cells {
    const value = `${this.#dice.pick(values)}${this.#task.effect === 'notes' ? `-${this.#drawn++}` : ''}`;
    return Object.fromEntries(columns.map((column) => [column, value]));
  }

  /** Corrects the refused rows of the newest table, and perhaps others. */
  async #correct(): Promise<void> {
    const table = this.#tables.pop()!;
    const mayEdit = !this.#task.keepsRows;
    const rows = table.rows.map((row) => {
      const isEdited = mayEdit ? this.#api.refuses(row) || this.#dice.next() < 0.5 : isWrong(row);
      return isEdited ? { ...row, ...this.#values(table.columns, ['a', 'b', 'c']) } : row;
    });
    this.#tables.push({ ...table, rows });
    const replaces = this.#dice.next() < 0.5;
    if (replaces) this.batches.clear();
    await this.#sendAtAnyTime({ ...table, rows }, replaces ? ['--replace'] : []);
  }

  /** Corrects the refused jobs of the newest table with Replace, and then sends that table with the same corrections. */
  async #replaceByHand(): Promise<void> {
    const { service } = this.#place;
    if (service === undefined) return this.#correct();
    await this.#finish();
    let table = this.#tables.pop()!;
    const mend = (text: string) => text.replaceAll('wrong', 'c');
    for (const { id, cells } of (await this.#jobs('failed')).reverse()) {
      const write = writeOf(this.#task, cells);
      const row = table.rows.find((each) => isSame(writeOf(this.#task, each), write));
      const newest = this.wishes.findLast(({ record }) => record === write.record);
      if (!row || !isWrong(row) || !isSame(newest?.members, write.members)) continue;
      if (!(await service.replaceByHand(id, mend))) continue;
      const mended = JSON.parse(mend(JSON.stringify(row)));
      this.story.push(`replaces the job of ${Object.values(row)} by hand`);
      this.#wish(table, mended, true);
      this.#taken.add(writeOf(this.#task, mended).record);
      this.batches.clear();
      table = { ...table, rows: table.rows.with(table.rows.indexOf(row), mended) };
    }
    this.#tables.push(table);
    await this.#sendAtAnyTime(table);
  }

  /** Retries each failed job. If that is refused and the values are still current, sends a table with only that row. */
  async #mendAndRetry(): Promise<void> {
    this.story.push('mends the API');
    this.#api.isMended = true;
    const { service } = this.#place;
    const retried: Write[] = [];
    await service?.pause();
    for (const { id, cells } of await this.#jobs('failed')) {
      const refusal = await service!.client.retryJob(id).then(() => undefined, codeOf);
      this.story.push(`retries ${Object.values(cells)}: ${refusal ?? 'accepted'}`);
      if (refusal === undefined) retried.push(writeOf(this.#task, cells));
    }
    await this.#finish();
    const isCurrent = (wish: Wish, at: number) =>
      !this.wishes.slice(at + 1).some((later) => overlap(wish, later)) && /early/.test(JSON.stringify(wish.members));
    for (const wish of this.wishes.filter(isCurrent)) {
      const { record, members } = wish;
      const table = this.#sources.get(wish)!;
      if (retried.some((write) => isSame(write, { record, members }))) this.#wish(table, table.rows[0]!, true);
      else await this.#send(table, service ? [] : ['--retry']);
    }
  }

  /** Lets all calls end. A held call gets its verdict from a look at the API. */
  async #finish(): Promise<void> {
    const { service } = this.#place;
    for (const table of this.#unfinished.splice(0)) await this.#send(table, []);
    if (service === undefined) return;
    this.story.push('waits for all calls');
    await eventually('no call is held', async () => {
      await service.drain();
      const held = await this.#jobs('held');
      for (const { id, key, cells } of held) {
        const { record } = writeOf(this.#task, cells);
        const isDone = this.#api.applied.some((write) => write.record === record);
        this.story.push(`finds that the held ${Object.values(cells)} has ${isDone ? '' : 'not '}arrived`);
        await (isDone ? service.client.putReceipt(key) : service.client.retryJob(id));
      }
      return held.length === 0;
    });
  }

  async #jobs(state: string) {
    const { service } = this.#place;
    const listed = (await service?.jobs(state)) ?? [];
    const jobs = await Promise.all(listed.map(({ job_id }) => service!.client.getJob(job_id)));
    return jobs
      .filter(({ replaced_by }) => !replaced_by)
      .map((job) => ({ id: job.job_id, key: job.idempotency_key, cells: cellsOf(job.path, job.headers, job.body) }));
  }

  /** The earlier calls may wait, be under way, or have ended. Reported rows are sent again later, as the advice says. */
  async #sendAtAnyTime(table: Table, more: readonly string[] = []): Promise<void> {
    const { service } = this.#place;
    const backlog = this.#dice.pick(['waits', 'waits', 'is sent', 'has ended']);
    if (backlog === 'has ended') await this.#finish();
    if (service) this.story.push(backlog === 'is sent' ? 'resumes' : 'pauses');
    await (backlog === 'is sent' ? service?.resume() : service?.pause());
    const { said, reported } = await this.#send(table, more, backlog === 'waits');
    if (reported.length === 0 || this.#dice.next() < 0.3) return;
    await this.#finish();
    const answerTo = (row: Cells) => (this.#taken.has(writeOf(this.#task, row).record) ? 'same' : 'new');
    const rows = reported.map((index) => table.rows[index]!);
    for (const [answer, some] of Map.groupBy(rows, (row) => said.includes('--columns') && answerTo(row))) {
      await this.#send({ ...table, rows: some }, answer ? ['--columns', answer] : []);
    }
  }

  async #send(table: Table, more: readonly string[], isInterrupted = false): Promise<Result> {
    const { answer = [] } = this.#task;
    const command = this.#dice.pick(['submit', 'beginRun'] as const);
    let result = await this.#command(command, table, [...more, ...(this.#keepsAnswer ? answer : [])], isInterrupted);
    if (result.code === 2 && !this.#keepsAnswer && answer.length > 0 && result.said.includes(answer[0]!)) {
      // Some people add the option only when they are asked.
      this.#keepsAnswer = this.#dice.next() < 0.7;
      result = await this.#command(command, table, [...more, ...answer], isInterrupted);
    }
    // Sluice asks whether POSTs to one URL are updates. These are not.
    if (result.code === 2 && this.#task.effect === 'creates' && /later run has written to its URL/.test(result.said))
      result = await this.#command(command, table, [...more, '--yes'], isInterrupted);
    const { code, said, reported, states } = result;
    if (code === 2) this.deadEnds.push(said);
    const { service } = this.#place;
    // Only a service goes on after Ctrl-C.
    const isLeft = (index: number) => !service && states[index] !== 'succeeded';
    if (!service && code === 130) this.#unfinished.push(table);
    const isNamed = (index: number) => code === 2 || (code !== 0 && (reported.includes(index) || isLeft(index)));
    for (const [index, row] of table.rows.entries()) this.#wish(table, row, !isNamed(index) && !this.#api.refuses(row));
    for (const [index, row] of table.rows.entries()) {
      if (code !== 2 && !reported.includes(index)) this.#taken.add(writeOf(this.#task, row).record);
    }
    const batch = await service?.newestBatch();
    if (batch !== undefined && !this.#seenBatches.has(batch)) {
      this.#seenBatches.add(batch);
      const taken = table.rows.filter((_row, index) => !isNamed(index)).map((row) => writeOf(this.#task, row));
      this.batches.set(batch, taken);
    }
    return result;
  }

  async #command(command: 'submit' | 'beginRun', table: Table, more: readonly string[], isInterrupted: boolean) {
    const { service, runLocally } = this.#place;
    const sending = sendingOf(this.#task, table, more);
    const stop = new AbortController();
    this.#api.onCall = () => isInterrupted && stop.abort();
    const result = await (service ? service[command](sending) : runLocally(sending, stop.signal));
    const { name, method, path, options, csv } = sending;
    this.story.push(
      `${service ? command : 'run'} ${name} ${method} ${path} ${options.join(' ')}: ${csv.replaceAll('\n', ' | ')}`,
      `  exit ${result.code}: ${result.said.replace(/^\{.*("counts":.*?\}).*/m, '$1').replaceAll('\n', '\n    ')}`,
    );
    return result;
  }

  #wish(table: Table, row: Cells, isDue: boolean): void {
    const wish = { ...writeOf(this.#task, row), isDue };
    this.wishes.push(wish);
    this.#sources.set(wish, { ...table, rows: [row] });
  }
}

function sendingOf(task: Task, { name, columns, rows }: Table, more: readonly string[]): Required<Sending> {
  const { method, path, options = [], store, hidesId } = task;
  const header = Object.keys(rows[0]!).filter((column) => column !== 'store' || store !== 'file');
  // The cells of headers stay out of the body, so that two stores can get equal requests.
  const members = [...(path.includes('{id}') || hidesId ? [] : ['id']), ...columns].map((column) => [
    column,
    `{${column}}`,
  ]);
  return {
    name,
    method: columns.length > 0 ? method : 'DELETE',
    path,
    csv: [header, ...rows.map((row) => header.map((column) => row[column]))].join('\n'),
    options: [
      ...options,
      ...(store === 'file' ? ['--header', `X-Store: ${rows[0]!.store}`] : []),
      ...(columns.length > 0 ? ['--body', JSON.stringify(Object.fromEntries(members))] : []),
      ...more,
    ],
  };
}

function isWrong(row: Cells): boolean {
  return /wrong/.test(Object.values(row).join());
}

function overlap(one: Write, other: Write): boolean {
  return one.record === other.record && Object.keys(one.members).some((member) => member in other.members);
}

function codeOf(error: unknown): string {
  if (error instanceof SluiceError && error.status === 409) return error.code;
  throw error;
}

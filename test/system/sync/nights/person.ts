/** The user of the sync, who does only what its output says, and can search the API. */
import assert from 'node:assert/strict';
import type { Dice } from '../../simulation/dice.ts';
import { AdviceReader } from './advice-reader.ts';
import type { Output, Site } from './site.ts';

export class Person {
  readonly advice: AdviceReader;
  /** Backups of the present state that are younger than the retention of batches. */
  copies: string[] = [];
  /** The state is a backup that no run has brought up to date. */
  hasOldCopy = false;
  readonly #site: Site;
  readonly #dice: Dice;

  constructor(site: Site, dice: Dice) {
    this.#site = site;
    this.#dice = dice;
    this.advice = new AdviceReader(site, dice);
  }

  restoreCopy(): void {
    if (this.copies.length === 0) return;
    const age = this.#dice.int(1, this.copies.length);
    this.#site.state = this.copies.at(-age);
    this.hasOldCopy = true;
    this.#site.story.tell('the state is restored', `copy ${age} from the end`);
  }

  /** Takes the printed steps, and returns the flags for the next run. */
  async follow({ exit_code, error, troubles = [] }: Output): Promise<string[]> {
    if (exit_code === 2) return this.#passGuard(error!.message);
    const { rows, story } = this.#site;
    const [flags, searched, decided]: string[][] = [[], [], []];
    for (const { key, step, job_id } of troubles) {
      const takesOtherWay = this.#dice.next() < 0.5;
      if (/Correct its row/.test(step) && rows.get(key)?.startsWith('bad')) {
        rows.set(key, rows.get(key)!.replace('bad', 'good'));
        story.tell('a person corrects a row', key);
      } else if (/sluice failures/.test(step) && takesOtherWay) decided.push(job_id!);
      else if (/higher --max-missing/.test(step) && takesOtherWay) flags.push('--max-missing', '100');
      else if (/--adopt/.test(step)) searched.push(key);
    }
    if (decided.length > 0) await this.advice.follow(decided);
    // The cause can be a job of another batch.
    if (troubles.some(({ step }) => /sluice watch/.test(step))) await this.advice.follow();
    return searched.length === 0 ? flags : [...flags, ...(await this.#adopt(searched))];
  }

  /** Exports the API's keys and ids, and returns the flags for a new state. */
  async startState(): Promise<string[]> {
    const site = this.#site;
    await site.jobsAtRest();
    site.state = undefined;
    this.copies = [];
    this.hasOldCopy = false;
    for (const sku of site.everSeen) if (!site.rows.has(sku)) site.judge.foreign.add(sku);
    const entries = [...site.api.products.values()].map(({ sku, id }) => [sku, id] as const);
    site.story.note(`a person starts a state with ${entries.join(' ')}`);
    return entries.some(([sku]) => site.rows.has(sku)) ? ['--adopt', site.writeTable('api_id', entries)] : ['--new'];
  }

  async #adopt(keys: readonly string[]): Promise<string[]> {
    const site = this.#site;
    await site.jobsAtRest();
    const entries = keys.map((sku) => [sku, site.api.search(sku)[0]?.id ?? ''] as const);
    for (const [sku, id] of entries)
      site.story.tell(id === '' ? 'a person reports a missing record' : 'a person adopts an id', `${sku} ${id}`);
    return ['--adopt', site.writeTable('api_id', entries)];
  }

  async #passGuard(message: string): Promise<string[]> {
    const [, missing] = /run once with --max-missing (\d+)/.exec(message) ?? [];
    if (missing !== undefined) return ['--max-missing', missing];
    if (/restore a copy/.test(message) && this.copies.length > 0 && this.#dice.next() < 0.3) {
      this.restoreCopy();
      return [];
    }
    await this.#runCommands(message);
    if (/there is no state|new (--)?state with --adopt/.test(message)) return this.startState();
    // The next run says again which records are in trouble.
    assert.match(message, /--adopt .* is refused|is in flight/, 'A guard names no way on.');
    return [];
  }

  async #runCommands(message: string): Promise<void> {
    const { service, story } = this.#site;
    const commands = message.matchAll(/sluice jobs (cancel|dismiss) --correlation-id (\S+) --metadata '(.*)'/g);
    for (const [, action, correlation_id, metadata] of commands) {
      const { changed } = await service.client[`${action}Jobs`]({ correlation_id, metadata });
      story.tell('a person ends the jobs of a lost state', `${action} ${changed}`);
    }
  }
}

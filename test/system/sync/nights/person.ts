/** The user of the sync, who does only what its output says, and can search the API. */
import assert from 'node:assert/strict';
import type { Dice } from '../../simulation/dice.ts';
import { AdviceReader } from './advice-reader.ts';
import { faultyTitle, type Product } from './catalog.ts';
import { OptionsReader } from './options-reader.ts';
import type { Output, Site } from './site.ts';

export class Person {
  readonly advice: AdviceReader;
  /** Backups of the present state that are younger than the retention of batches. */
  copies: string[] = [];
  /** The state is a backup that no run has brought up to date. */
  hasOldCopy = false;
  readonly #options: OptionsReader;
  readonly #site: Site;
  readonly #dice: Dice;
  /** The keys of the last search. */
  #searched: readonly string[] = [];

  constructor(site: Site, dice: Dice) {
    this.#site = site;
    this.#dice = dice;
    this.advice = new AdviceReader(site, dice);
    this.#options = new OptionsReader(site);
  }

  restoreCopy(): void {
    if (this.copies.length === 0) return;
    const age = this.#dice.int(1, this.copies.length);
    this.#site.state = this.copies.at(-age);
    this.hasOldCopy = true;
    this.#site.listJudge?.onRestoredState();
    this.#site.story.tell('the state is restored', `copy ${age} from the end`);
  }

  /** Takes the printed steps, and returns the flags for the next run. */
  async follow(output: Output): Promise<string[]> {
    const { exit_code, error, list_error, troubles = [] } = output;
    if (this.#options.correct(output)) return this.#site.state === undefined ? this.startState() : [];
    if (error?.code === 'list_failed') {
      // The options are right, so the person runs again, after the end of any pause.
      if (exit_code === 5) await this.advice.follow();
      return [];
    }
    if (exit_code === 2) return this.#passGuard(error!.message);
    const { catalog, rows, story } = this.#site;
    const [flags, searched, decided]: [string[], string[], string[]] = [[], [], []];
    // The person has checked the options, so only a lag or a colleague can have hidden the new record.
    if (/run again with --yes/.test(list_error ?? '') && this.#dice.next() < 0.5) flags.push('--yes');
    for (const { key, step, job_id } of troubles) {
      const correct = () => {
        rows.set(key, rows.get(key)!.replace(faultyTitle, 'good'));
        story.tell('a person corrects a row', key);
      };
      const ways: (() => unknown)[] = [];
      // A person who sees the fault in the row mostly corrects it.
      if (/(Correct|values of) its row/.test(step) && faultyTitle.test(rows.get(key) ?? ''))
        ways.push(correct, correct, correct);
      if (/sluice failures/.test(step)) ways.push(() => decided.push(job_id!));
      if (/higher --max-missing/.test(step)) ways.push(() => flags.push('--max-missing', '100'));
      if (/--adopt/.test(step)) ways.push(() => searched.push(key));
      const trashed = catalog.search(key).filter((product) => product.trashed);
      const restore = () => {
        story.tell('a person takes a record out of the trash', key);
        for (const product of trashed) catalog.edit(product, { trashed: false });
      };
      if (/restore the record/.test(step) && trashed.length > 0) ways.push(restore, restore, restore);
      if (/Delete all but one/.test(step)) ways.push(() => this.#keepOne(key));
      if (ways.length > 0) this.#dice.pick(ways)();
    }
    if (decided.length > 0) await this.advice.follow(decided);
    // The cause can be a job of another batch.
    if (troubles.some(({ step }) => /sluice watch/.test(step)) && this.#dice.next() < 0.7) await this.advice.follow();
    return searched.length === 0 ? flags : [...flags, ...(await this.#adopt(searched))];
  }

  /** Exports the API's keys and ids, and returns the flags for a new state. */
  async startState(): Promise<string[]> {
    const site = this.#site;
    await site.jobsAtRest();
    site.state = undefined;
    const products = [...site.catalog.products.values()];
    site.api.list?.lag(0);
    // `--new` is true only if the list shows all records of the file.
    // A browser shows an escaped key as it was sent, so only the sync's message reveals it.
    const knowsRewrites = site.setting.rewrites !== 'escaped keys' || site.unchecked.has('/sku');
    const isUnlisted = (each: Product) =>
      site.listJudge!.isHidden(each) || (knowsRewrites && site.catalog.listedKey(each.sku) !== each.sku);
    if (site.listJudge && !products.some((each) => site.rows.has(each.sku) && isUnlisted(each))) {
      site.story.tell('a person starts a state from the list');
      this.forgetOldState([]);
      return ['--new'];
    }
    const entries = [...new Map(products.map(({ sku, id }) => [sku, id]))];
    site.story.note(`a person starts a state with ${entries.join(' ')}`);
    const adopts = entries.some(([sku]) => site.rows.has(sku));
    this.forgetOldState(adopts ? entries.map(([sku]) => sku) : []);
    return adopts ? ['--adopt', site.writeTable(['api_id'], entries)] : ['--new'];
  }

  /** A new state begins, which knows only the keys of the file and the adopted ones. */
  forgetOldState(adopted: readonly string[]): void {
    const { everSeen, rows, judge } = this.#site;
    this.copies = [];
    this.hasOldCopy = false;
    for (const sku of everSeen) if (!rows.has(sku)) judge[adopted.includes(sku) ? 'dormant' : 'foreign'].add(sku);
  }

  /** Returns whether the message has any commands. */
  async runCommands(message: string): Promise<boolean> {
    const { service, story } = this.#site;
    const commands = [...message.matchAll(/sluice jobs (cancel|dismiss) --correlation-id (\S+) --metadata '(.*)'/g)];
    for (const [, action, correlation_id, metadata] of commands) {
      const { changed } = await service.client[`${action}Jobs`]({ correlation_id, metadata });
      story.tell('a person ends the jobs of a lost state', `${action} ${changed}`);
    }
    const ofReplacements = [...message.matchAll(/sluice jobs (cancel|dismiss) --ordering-key (\S+)/g)];
    for (const [, action, ordering_key] of ofReplacements) await service.client[`${action}Jobs`]({ ordering_key });
    return commands.length + ofReplacements.length > 0;
  }

  #keepOne(sku: string): void {
    const { catalog, story } = this.#site;
    const products = catalog.search(sku);
    if (products.length < 2) return;
    const kept = this.#dice.pick(products);
    story.tell('a person keeps one of several records', `${kept.id} of ${sku}`);
    for (const product of products) if (product !== kept) catalog.delete(product, 'a person');
  }

  async #adopt(keys: readonly string[]): Promise<string[]> {
    const site = this.#site;
    await site.jobsAtRest();
    this.#searched = keys;
    const entries = keys.map((sku) => [sku, site.catalog.search(sku)[0]?.id ?? ''] as const);
    for (const [sku, id] of entries)
      site.story.tell(id === '' ? 'a person reports a missing record' : 'a person adopts an id', `${sku} ${id}`);
    return ['--adopt', site.writeTable(['api_id'], entries)];
  }

  async #passGuard(message: string): Promise<string[]> {
    const [, missing] = /run once with --max-missing (\d+)/.exec(message) ?? [];
    if (missing !== undefined) return ['--max-missing', missing];
    if (/restore a copy/.test(message) && this.copies.length > 0 && this.#dice.next() < 0.3) {
      this.restoreCopy();
      return [];
    }
    // The options are right, so the list has changed during its reading.
    if (/the list says \d+/.test(message)) return this.#site.state === undefined ? this.startState() : [];
    const escaped = [...message.matchAll(/the new key "(\w+)" is another spelling/g)].map(([, key]) => key!);
    if (escaped.length > 0 && this.#site.state === undefined) return this.startState();
    if (escaped.length > 0) return this.#adopt([...new Set([...this.#searched, ...escaped])]);
    await this.runCommands(message);
    if (/--recreate/.test(message)) return this.#startAfterOtherState();
    const others = [...message.matchAll(/belongs to "(\w+)"\. .* add a row for that key/g)].map(([, key]) => key!);
    if (others.length > 0) return this.#adopt([...new Set([...this.#searched, ...others])]);
    if (/--adopt .* is refused.*--yes/s.test(message)) return [...(await this.#adopt(this.#searched)), '--yes'];
    if (/there is no state|new (--)?state with --adopt/.test(message)) return this.startState();
    // The next run says again which records are in trouble.
    assert.match(message, /--adopt .* is refused|is in flight/, 'A guard names no way on.');
    return [];
  }

  /** `--recreate` is true only if the export lacks a key of the file. */
  async #startAfterOtherState(): Promise<string[]> {
    const { catalog, rows, story } = this.#site;
    const flags = await this.startState();
    if ([...rows.keys()].every((sku) => catalog.search(sku).length > 0)) return flags;
    story.tell('a person says that the API has lost records');
    return [...flags, '--recreate'];
  }
}

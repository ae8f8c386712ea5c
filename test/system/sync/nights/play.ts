/** Plays the nights of one seed. */
import assert from 'node:assert/strict';
import type { Scope } from '../../../support/scope.ts';
import type { Dice } from '../../simulation/dice.ts';
import { Colleague } from './colleague.ts';
import { diceOf, drawCorrection, drawNight, drawSetting, lastSeedWithPlainTrial, type Night } from './draw.ts';
import { correctFailingRow } from './failing-row.ts';
import { Person } from './person.ts';
import { type OnMoment, type Output, type Service, Site } from './site.ts';

/** Once the faults have ended, a person who follows each printed step must not need more runs. */
const maxLastRuns = 12;

export class Play {
  readonly site: Site;
  readonly #person: Person;
  readonly #colleague: Colleague;
  /** The earlier titles of each SKU. */
  readonly #titles = new Map<string, string[]>();
  #output: Output = { exit_code: 0 };
  #failure: string | undefined;

  constructor(service: Service, seed: number) {
    this.site = new Site(service, drawSetting(seed));
    this.#person = new Person(this.site, diceOf(seed, -1));
    this.#colleague = new Colleague(this.site);
  }

  /** With the story. undefined: all is well. */
  get complaint(): string | undefined {
    const { judge, setting, story } = this.site;
    const first = judge.complaints[0] ?? this.#failure;
    return first && [first, JSON.stringify(setting), ...story.lines].join('\n');
  }

  /** A play ends with its first complaint. */
  async unlessFailed(part: () => Promise<unknown>): Promise<void> {
    if (this.complaint === undefined) await part().catch((error) => (this.#failure = error.stack));
  }

  async begin(t: Scope): Promise<void> {
    const { api, catalog, mistakes, rows, setting } = this.site;
    await this.site.open(t);
    this.#addForeignRecord();
    for (let nth = 0; nth < setting.rows; nth++) this.#addRow('first');
    for (const sku of [...rows.keys()].slice(0, setting.existing)) catalog.create({ sku, title: 'old' }, 'a person');
    // A person watches the first night, so wrong options meet no other fault than a kill.
    const isHardTrial = setting.seed > lastSeedWithPlainTrial;
    if (mistakes.size === 0 && !isHardTrial) api.setWeather(drawNight(setting.seed, 0).weather, setting.rows);
    const flags = await this.#person.startState();
    if (setting.firstKill === undefined) this.#output = await this.site.run(flags);
    else this.#output = await this.#runKilled(flags, setting.firstKill);
    for (let runs = 1; mistakes.size > 0 && this.complaint === undefined; runs++) {
      assert(runs < maxLastRuns, `No printed step corrects a command that ${[...mistakes].join(' and ')}.`);
      await this.#followAndRun();
    }
    if (isHardTrial) await this.#reachExitCode0();
    if (isHardTrial && setting.mistakes.length === 0 && setting.rewrites === 'no key')
      assert(!this.site.story.events.includes('a new record stops a run'), 'A whole list has failed the trial.');
  }

  async night(number: number): Promise<void> {
    const site = this.site;
    if (number > (site.setting.nights ?? number)) return;
    const person = this.#person;
    const night = drawNight(site.setting.seed, number);
    const dice = diceOf(site.setting.seed, number, 0);
    site.story.note(`--- night ${number}: ${night.weather}`);
    if (site.state !== undefined) person.copies.push(site.state);
    if (night.readsAdvice) await person.advice.follow();
    this.#changeRecords(night, dice);
    this.#colleague.beginNight(number);
    site.api.setWeather(night.weather, night.weatherLasts);
    if (night.state === 'kept') this.#returnAdoptedRow();
    if (night.state === 'restored') person.restoreCopy();
    if (night.state === 'lost') this.#loseState();
    if (night.state === 'on a new runner') await this.#startRunner();
    for (const [nth, run] of night.runs.entries()) {
      this.#changeRows(`${number}${'ab'[nth]}`, dice);
      // The result of a search stays true only if nothing else acts before the run that adopts it.
      const isAlone = ['plain', 'hasty', 'killed'].includes(run.is);
      const flags =
        night.readsOutput && isAlone && this.#output.exit_code !== 2 ? await person.follow(this.#output) : [];
      if (run.resends && site.setting.resends && isAlone) {
        site.story.tell('a run resends all rows');
        flags.push('--resend');
      }
      if (!flags.includes('--adopt')) this.#colleague.meddle(number, nth);
      this.#remember(await this.#run(run, flags, dice));
      this.#colleague.rest();
      await this.#passGuards();
    }
  }

  /** A backup, and a runner without its state, are safe only within the retention. */
  passRetention(): void {
    this.site.catalog.createdByCalls.clear();
    this.#person.copies = [];
    if (this.#person.hasOldCopy) this.#loseState();
  }

  async recover(): Promise<void> {
    const { api, judge, rows, setting, story } = this.site;
    if (setting.nights === undefined) this.#colleague.leaveTroubles();
    story.note('--- the faults end');
    api.setWeather('fine', 0);
    api.list?.setFault();
    api.list?.lag(0);
    this.#remember(await this.site.run());
    this.#colleague.rest();
    await this.#reachExitCode0();
    const correction = drawCorrection(setting.seed);
    if (correction !== undefined) await correctFailingRow(this.site, correction);
    // Any advice that is left must do no harm.
    await this.#person.advice.follow();
    await this.site.jobsAtRest();
    judge.compare(rows, setting.deletes);
  }

  async #reachExitCode0(): Promise<void> {
    for (let runs = 1; this.#output.exit_code !== 0; runs++) {
      assert(runs < maxLastRuns, 'The printed steps do not lead to exit code 0.');
      await this.#followAndRun();
    }
  }

  /** A runner begins in an empty folder, and its command always has `--new`. */
  async #startRunner(): Promise<void> {
    const site = this.site;
    this.#loseState();
    // The first try may only be told to end the jobs of the lost state.
    for (let tries = 0; tries < 2 && site.state === undefined; tries++) {
      await site.jobsAtRest();
      const created = [...site.catalog.createdByCalls];
      const skus = created.flatMap(([{ sku, archived }, firstSku]) =>
        sku === firstSku && site.rows.has(sku) && !archived ? sku : [],
      );
      // A new state cannot find a rewritten key in the list, so only that key's job can stop it.
      if (!skus.some((sku) => site.setting.rewrites === 'no key' || site.catalog.listedKey(sku) !== sku)) return;
      site.story.tell('a runner starts with --new although its records exist');
      this.#remember(await site.run(['--new']));
      if (site.state !== undefined) return this.#person.forgetOldState([]);
      if (!(await this.#person.runCommands(this.#output.error!.message))) break;
    }
    await this.#passGuards();
  }

  async #passGuards(): Promise<void> {
    for (let guards = 0; guards < 4 && this.#output.exit_code === 2; guards++) await this.#followAndRun();
  }

  async #followAndRun(): Promise<void> {
    this.#remember(await this.site.run(await this.#person.follow(this.#output)));
  }

  #remember(output: Output): void {
    this.#output = output;
    if (output.troubles !== undefined) this.#person.hasOldCopy = false;
  }

  async #run({ is, moment }: Night['runs'][number], flags: readonly string[], dice: Dice): Promise<Output> {
    const site = this.site;
    let moments = 0;
    // Readings make a run about three times as long.
    if (site.setting.list !== undefined) moment *= 3;
    const runWith = (event: OnMoment) => site.run(flags, (kill) => ++moments === moment && event(kill));
    switch (is) {
      case 'plain':
        return site.run(flags);
      case 'hasty':
        site.story.tell('a run does not wait');
        return site.run([...flags, '--max-wait', '0s']);
      case 'killed':
        return this.#runKilled(flags, moment);
      case 'doubled':
        site.story.tell('runs overlap');
        return (await Promise.all([site.run(), site.run()]))[1];
      case 'overtaken':
        return runWith(async () => {
          site.story.tell('runs overlap', `the first stalls at moment ${moment}`);
          if (dice.next() < 0.5) this.#changeRows(`${site.story.lines.length}c`, dice);
          await site.run();
        });
      case 'disturbed':
        return runWith(() => {
          site.story.tell('a person acts during a run', `at moment ${moment}`);
          return this.#person.advice.follow();
        });
    }
  }

  #runKilled(flags: readonly string[], moment: number): Promise<Output> {
    let moments = 0;
    return this.site.run(flags, (kill) => {
      if (++moments !== moment) return;
      this.site.story.tell('a run is killed', `at moment ${moment}`);
      kill();
    });
  }

  #changeRows(stamp: string, dice: Dice): void {
    const { rows, everSeen, judge, story } = this.site;
    for (let changes = dice.int(1, 5); changes > 0; changes--) {
      const title = `${dice.pick(['bad', 'odd', 'new', 'new', 'new', 'new'])}-${stamp}`;
      const sku = dice.pick([...everSeen].filter((each) => !judge.foreign.has(each)));
      const change = dice.pick(['comes', 'comes', 'changes', 'changes', 'changes', 'returns', 'goes', 'goes']);
      if (change === 'comes') this.#addRow(title);
      else if (change === 'returns' || !rows.has(sku)) {
        rows.set(sku, dice.pick(this.#titles.get(sku)!));
        story.tell('a row returns', `${sku} ${rows.get(sku)}`);
      } else if (change === 'goes' && rows.size > 1) {
        rows.delete(sku);
        story.tell('a row goes', sku);
      } else {
        rows.set(sku, title);
        this.#titles.get(sku)!.push(title);
        story.tell('a row changes', `${sku} ${title}`);
      }
    }
  }

  #returnAdoptedRow(): void {
    const { rows, judge, story } = this.site;
    const sku = [...judge.dormant].find((each) => !rows.has(each) && !judge.foreign.has(each));
    if (sku === undefined) return;
    rows.set(sku, this.#titles.get(sku)!.at(-1)!);
    story.tell('a row returns after its key was adopted', `${sku} ${rows.get(sku)}`);
  }

  #addRow(title: string): void {
    const { rows, everSeen, story } = this.site;
    const sku = `k${everSeen.size + 1}`;
    everSeen.add(sku);
    rows.set(sku, title);
    this.#titles.set(sku, [title]);
    story.tell('a row comes', `${sku} ${title}`);
  }

  #changeRecords({ deletedRecords, hasForeignRecord }: Night, dice: Dice): void {
    const { products } = this.site.catalog;
    for (let left = deletedRecords; left > 0 && products.size > 0; left--)
      this.#colleague.delete(dice.pick([...products.values()]));
    if (hasForeignRecord) this.#addForeignRecord();
  }

  #addForeignRecord(): void {
    const { catalog, judge, story } = this.site;
    const sku = `foreign${judge.foreign.size}`;
    judge.foreign.add(sku);
    story.tell(
      'a person creates a foreign record',
      `${catalog.create({ sku, title: 'foreign' }, 'a person').id} of ${sku}`,
    );
  }

  #loseState(): void {
    this.site.state = undefined;
    this.site.story.tell('the state is lost');
    this.#output = { exit_code: 0 };
  }
}

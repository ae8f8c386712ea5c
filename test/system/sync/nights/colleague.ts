/** A person who works at the API, and knows nothing of the sync. Without a list, this person only deletes records. */
import type { Dice } from '../../simulation/dice.ts';
import type { Product } from './catalog.ts';
import { type Deed, diceOf, drawListNight } from './draw.ts';
import type { Site } from './site.ts';

/** If the API rewrites keys, only ids match records. Nothing then shows that a person has given a key to another record. */
const deedsThatKeepKeys: readonly Deed[] = ['edits', 'deletes', 'trashes'];

export class Colleague {
  readonly #site: Site;
  #deeds = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  /** Also sets the list's lag and fault, because the lag can begin before the deeds or after them. */
  beginNight(night: number): void {
    const { api, setting } = this.#site;
    if (api.list === undefined) return;
    const { deeds, lagBeats, lagsEarly, fault } = drawListNight(setting.seed, night);
    api.list.setFault(fault);
    api.list.lag(lagBeats);
    for (const [nth, deed] of deeds.entries()) this.#act(deed, diceOf(setting.seed, night, 2, nth));
    if (!lagsEarly) api.list.lag(lagBeats);
  }

  /** Acts once during the next run. */
  meddle(night: number, run: number): void {
    const { api, setting, story } = this.#site;
    if (api.list === undefined) return;
    const { deed, page } = drawListNight(setting.seed, night).meddling[run]!;
    let pages = 0;
    api.list.onPage = (isFirst) => {
      if (++pages !== page) return;
      if (!isFirst) story.tell('a person acts during a reading');
      this.#act(deed, diceOf(setting.seed, night, 3, run));
    };
  }

  rest(): void {
    if (this.#site.api.list !== undefined) this.#site.api.list.onPage = undefined;
  }

  /** Gives the person each kind of trouble to end, each with another row, and shifts the pages of the next reading. */
  leaveTroubles(): void {
    const { api, catalog, listJudge, rows, setting } = this.#site;
    if (listJudge === undefined) return;
    const listed = [...catalog.products.values()].filter((each) => rows.has(each.sku) && !listJudge.isHidden(each));
    const renamedSku = listed[1]?.sku;
    for (const [nth, deed] of (['trashes', 'renames', 'doubles', 'edits'] as const).entries())
      this.#act(deed, diceOf(setting.seed, -2), listed.slice(nth, nth + 1));
    // An unchanged row would tempt no call to the renamed record.
    if (renamedSku !== undefined) rows.set(renamedSku, 'last');
    api.list!.onPage = (isFirst) => {
      if (isFirst) return;
      this.rest();
      this.delete(api.list!.firstRecord);
    };
  }

  #act(deed: Deed, dice: Dice, products = [...this.#site.catalog.products.values()]): void {
    const { catalog, everSeen, judge, setting, story } = this.#site;
    if (products.length === 0 || (setting.rewrites !== 'no key' && !deedsThatKeepKeys.includes(deed))) return;
    const [product, other] = [dice.pick(products), dice.pick(products)];
    const { id, sku } = product;
    const stamp = ++this.#deeds;
    switch (deed) {
      case 'edits':
        story.tell('a person edits a record', `${id} of ${sku}`);
        catalog.edit(product, { title: `edited-${stamp}` });
        break;
      case 'deletes':
        this.delete(product);
        break;
      case 'trashes':
        story.tell('a person trashes a record', `${id} of ${sku}`);
        catalog.edit(product, { trashed: true });
        break;
      case 'renames':
        story.tell('a person renames a record', `${id} of ${sku} to renamed${stamp}`);
        judge.foreign.add(`renamed${stamp}`);
        catalog.edit(product, { sku: `renamed${stamp}` });
        break;
      case 'swaps':
        if (sku === other.sku) return;
        story.tell('a person swaps two keys', `${id} of ${sku}, ${other.id} of ${other.sku}`);
        catalog.edit(product, { sku: other.sku });
        catalog.edit(other, { sku });
        break;
      case 'makes':
        // The next row will have this key.
        this.#make(`k${everSeen.size + 1}`);
        break;
      case 'doubles':
        this.#make(sku);
        break;
      case 'remakes':
        this.delete(product);
        this.#make(sku);
    }
  }

  delete(product: Product): void {
    this.#site.story.tell('a person deletes a record', `${product.id} of ${product.sku}`);
    this.#site.catalog.delete(product, 'a person');
  }

  #make(sku: string): void {
    const { catalog, setting, story } = this.#site;
    const isDouble = catalog.search(sku).length > 0;
    if (isDouble && setting.upserts) return;
    const { id } = catalog.create({ sku, title: 'made by hand' }, 'a person');
    story.tell(isDouble ? 'a person doubles a record' : 'a person makes a record', `${id} of ${sku}`);
  }
}

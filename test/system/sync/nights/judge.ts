/**
 * Judges what happens to the API's records. It reads neither the state nor a job. It has three excuses:
 *
 * - The sync cannot know a record that was created by other means, until it is adopted. That is a foreign record, and any record
 *   that a new state was not told about. It need not delete an adopted record whose row it has never sent.
 * - A key loses the id of its deleted record only when another key's create has returned that id. Until then, its call can reach
 *   the new record. After exit code 0, that damage must be repaired all the same.
 * - The sync does not notice a person's deletion while the row stays the same.
 */
import type { Actor, Fields, Product, Witness } from './catalog.ts';

/** The title of each SKU. */
export type Rows = ReadonlyMap<string, string>;

export class Judge implements Witness {
  readonly complaints: string[] = [];
  /** The SKUs that the state cannot know. They never enter the file. */
  readonly foreign = new Set<string>();
  /** The SKUs that a new state has adopted without their rows, until a call reaches their record. */
  readonly dormant = new Set<string>();
  readonly #products = new Set<Product>();
  /** Those whose id a run has confirmed. */
  readonly #confirmed = new WeakSet<Product>();
  /** The SKUs whose calls have reached a record, if there are several. */
  readonly #sharers = new WeakMap<Product, Set<string>>();
  /** The id of each SKU's deleted record, until the SKU has a new one. */
  readonly #formerIds = new Map<string, string>();
  /** The title that a person has deleted, until the next call for its SKU. */
  readonly #deletedTitles = new Map<string, string>();
  readonly #note: (line: string) => void;

  constructor(note: (line: string) => void) {
    this.#note = note;
  }

  onCall(sender: string): void {
    this.#deletedTitles.delete(sender);
  }

  onCreate(product: Product, by: Actor): void {
    const twin = [...this.#products].find((other) => other.sku === product.sku && !this.mayDouble(other, by, product));
    if (twin !== undefined) this.complain(`${product.sku} has two records, ${twin.id} and ${product.id}`);
    this.#products.add(product);
    this.#formerIds.delete(product.sku);
    this.dormant.delete(product.sku);
  }

  onChange(sender: string, product: Product, { password = product.password }: Partial<Fields>): void {
    if (password !== product.password) this.complain(`a call for ${sender} resets the password of ${product.id}`);
    this.dormant.delete(sender);
    if (sender === product.sku) return;
    const sharers = this.#sharers.get(product) ?? new Set([product.sku]);
    const what = `a call for ${sender} changes the record ${product.id} of ${product.sku}`;
    if (this.mayStray(sender, product)) this.#note(`excused: ${what}`);
    else this.complain(what);
    this.#sharers.set(product, sharers.add(sender));
  }

  onDelete(product: Product, by: Actor): void {
    this.#products.delete(product);
    for (const sku of this.#sharers.get(product) ?? [product.sku]) this.#formerIds.set(sku, product.id);
    if (by === 'a person') this.#deletedTitles.set(product.sku, product.title);
  }

  /** A run has ended with no call on its way, and has reported no trouble for these SKUs. */
  onConfirmed(keys: readonly string[]): void {
    for (const product of this.#products) if (keys.includes(product.sku)) this.#confirmed.add(product);
  }

  /** After exit code 0. */
  compare(rows: Rows, deletes: boolean): void {
    const active = [...this.#products].filter(({ archived }) => !archived);
    for (const [sku, title] of rows) {
      const titles = active.flatMap((product) => (product.sku === sku && !product.trashed ? product.title : []));
      if (titles.join() !== title && !this.mayDiffer(sku, title, titles))
        this.complain(`the file has ${title} for ${sku}, but the API has ${titles.join() || 'no record'}`);
    }
    for (const product of deletes ? active : []) {
      const { sku, id } = product;
      if (!rows.has(sku) && !this.foreign.has(sku) && !this.dormant.has(sku) && !this.mayStay(product))
        this.complain(`the file lacks ${sku}, but the API has it as ${id}`);
    }
  }

  protected mayDouble(twin: Product, _by: Actor, _product: Product): boolean {
    return this.#sharers.has(twin);
  }

  protected mayStray(sender: string, product: Product): boolean {
    const mayHaveId = this.#sharers.get(product)?.has(sender) || this.#formerIds.get(sender) === product.id;
    return mayHaveId && !this.#confirmed.has(product);
  }

  protected mayDiffer(sku: string, title: string, titles: readonly string[]): boolean {
    return titles.length === 0 && this.#deletedTitles.get(sku) === title;
  }

  protected mayStay(_product: Product): boolean {
    return false;
  }

  protected complain(complaint: string): void {
    this.complaints.push(complaint);
    this.#note(`WRONG: ${complaint}`);
  }
}

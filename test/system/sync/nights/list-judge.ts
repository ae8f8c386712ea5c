/**
 * The judge of a sync with a list. A reading shows the sync what people have done, so these excuses replace those of `Judge`:
 *
 * - A call may have been planned before a reading could show a record under its present key. Such a create may double a record that
 *   the state does not know. Such an update or delete may reach a record that has the former id of its key.
 * - No reading shows a record in the trash, or one that slips between two pages. But a new state reads twice.
 * - Exit code 0 says nothing about what people have changed since the last reading began. If the list lags, a reading begins
 *   at the moment that it shows.
 * - If wrong options hide records, and no total says so, only a new record can reveal it. So each run may double one record.
 *   Pages that count from 0 are no such excuse.
 */
import type { Actor, Fields, Product } from './catalog.ts';
import type { Mistake, Setting } from './draw.ts';
import { Judge, type Rows } from './judge.ts';

export class ListJudge extends Judge {
  readonly #setting: Setting;
  /** Those that the command still has. */
  readonly #mistakes: ReadonlySet<Mistake>;
  /** The record that wrong options have doubled, until it is deleted or a run has reported its result. */
  #double: Product | undefined;
  #moments = 0;
  #runs = 0;
  #runStart = 0;
  #lastReading = 0;
  /** Of a run that starts a state. */
  #slippedOnce: Set<Product> | undefined;
  /** The SKUs that a run's file has had, and the oldest reading on which a call to come can rest. */
  readonly #plans = new Map<string, number | undefined>();
  /** Since when each reading has shown a record under its present key. */
  readonly #shownSince = new Map<Product, number>();
  /** The records that the state knows, and how. */
  readonly #known = new Map<Product, 'created' | 'listed'>();
  /** Each pair of an SKU and an id that it has had. */
  readonly #pairs = new Set<string>();
  /** When a person has last changed a record of each SKU. */
  readonly #touched = new Map<string, number>();

  constructor(note: (line: string) => void, setting: Setting, mistakes: ReadonlySet<Mistake>) {
    super(note);
    this.#setting = setting;
    this.#mistakes = mistakes;
  }

  now(): number {
    return ++this.#moments;
  }

  isHidden({ trashed, archived }: Product): boolean {
    return trashed || (archived && !this.#setting.list!.showsArchived);
  }

  /** @param moment what the list shows at its start */
  onRun(rows: Rows, moment: number, hasState: boolean): void {
    if (this.#runs++ === 0) this.#runStart = this.#lastReading = moment;
    for (const sku of [...this.#plans.keys(), ...rows.keys()]) this.#plans.set(sku, this.#plans.get(sku) ?? moment);
    this.#slippedOnce = hasState ? undefined : new Set();
    if (!hasState) this.#known.clear();
  }

  /** @param open the SKUs that still have a job. undefined: the run has not said it. */
  onRunEnd(open: readonly string[] | undefined): void {
    if (--this.#runs > 0 || open === undefined) return;
    this.#double = undefined;
    // The jobs of a lost state are ended only for the keys of the file.
    for (const sku of this.#plans.keys())
      if (!open.includes(sku) && !this.foreign.has(sku) && !this.dormant.has(sku)) this.#plans.set(sku, undefined);
  }

  /** A backup catches up with the calls, but not with the readings. */
  onRestoredState(): void {
    for (const [product, how] of this.#known) if (how === 'listed') this.#known.delete(product);
  }

  onReading(moment: number): void {
    if (this.#runs === 1) this.#lastReading = moment;
  }

  onSlip(product: Product): void {
    // A page that the command skips is no excuse.
    if (this.#mistakes.size > 0) return;
    if (this.#slippedOnce?.has(product) === false) this.#slippedOnce.add(product);
    else this.#shownSince.set(product, this.now());
  }

  /** Before a person's change takes effect. */
  onEdit(product: Product, fields: Partial<Fields>): void {
    for (const sku of [product.sku, fields.sku ?? product.sku]) this.#touched.set(sku, this.now());
    this.#move(product, fields);
  }

  override onCreate(product: Product, by: Actor): void {
    if (by === 'a person') this.#touched.set(product.sku, this.now());
    super.onCreate(product, by);
    this.#pairs.add(`${product.sku} ${product.id}`);
    this.#shownSince.set(product, this.now());
    if (by === 'a call') this.#known.set(product, 'created');
  }

  override onChange(sender: string, product: Product, fields: Partial<Fields>): void {
    if (!this.#plans.has(sender)) this.complain(`the file has never had ${sender}, but a call changes its record`);
    super.onChange(sender, product, fields);
    this.#move(product, fields);
  }

  override onDelete(product: Product, by: Actor): void {
    if (by === 'a person') this.#touched.set(product.sku, this.now());
    if (product === this.#double) this.#double = undefined;
    super.onDelete(product, by);
  }

  override onConfirmed(keys: readonly string[]): void {
    for (const product of this.#shownSince.keys()) {
      const isListed = keys.includes(product.sku) && !this.#isUnseen(product, this.#runStart);
      if (isListed && !this.#known.has(product)) this.#known.set(product, 'listed');
    }
  }

  protected override mayDouble(twin: Product, by: Actor, product: Product): boolean {
    if (this.#hidesRecordsSilently()) {
      this.#double ??= product;
      return this.#double === product;
    }
    return by === 'a person' || (!this.#known.has(twin) && this.#isUnseen(twin, this.#plans.get(twin.sku)));
  }

  protected override mayStray(sender: string, product: Product): boolean {
    return this.#pairs.has(`${sender} ${product.id}`) && this.#isUnseen(product, this.#plans.get(sender));
  }

  protected override mayDiffer(sku: string): boolean {
    return (this.#touched.get(sku) ?? 0) > this.#lastReading;
  }

  protected override mayStay(product: Product): boolean {
    return !this.#known.has(product) || this.mayDiffer(product.sku);
  }

  #hidesRecordsSilently(): boolean {
    if (this.#mistakes.has('takes the title for the key')) return true;
    return !this.#setting.showsTotal && (this.#mistakes.has('expects a Link') || this.#mistakes.has('overlooks a cap'));
  }

  #isUnseen(product: Product, reading = this.now()): boolean {
    return this.isHidden(product) || this.#shownSince.get(product)! > reading;
  }

  #move(product: Product, fields: Partial<Fields>): void {
    const after = { ...product, ...fields };
    if (after.sku !== product.sku) this.#known.delete(product);
    if (after.sku !== product.sku || this.isHidden(product)) this.#shownSince.set(product, this.now());
    this.#pairs.add(`${after.sku} ${product.id}`);
  }
}

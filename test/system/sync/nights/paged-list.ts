/**
 * The catalog's list, sorted by id. It lags, repeats records and fails. It leaves out the trash, and may leave out
 * archived records. A page has at most its drawn size, whatever limit the request names.
 */
import type { ServerResponse } from 'node:http';
import { type Catalog, type Product, textOf } from './catalog.ts';
import type { ListFault, ListSetting, Setting } from './draw.ts';
import type { ListJudge } from './list-judge.ts';
import type { Story } from './story.ts';

/** A record as the list shows it. */
interface Entry {
  readonly product: Product;
  readonly text: string;
}

export class PagedList {
  /** Is called before each page. */
  onPage: ((isFirst: boolean) => void) | undefined;
  readonly #setting: ListSetting;
  readonly #showsTotal: boolean;
  readonly #order: 1 | -1;
  readonly #catalog: Catalog;
  readonly #story: Story;
  readonly #judge: ListJudge;
  /** The records of this reading's earlier pages. */
  readonly #passed = new Set<Product>();
  #lag: { entries: Entry[]; moment: number; beats: number } | undefined;
  #fault: ListFault | undefined;
  #requests = 0;

  constructor({ list, showsTotal, listsNewestFirst }: Setting, catalog: Catalog, story: Story, judge: ListJudge) {
    this.#setting = list!;
    this.#showsTotal = showsTotal;
    this.#order = listsNewestFirst ? -1 : 1;
    this.#catalog = catalog;
    this.#story = story;
    this.#judge = judge;
  }

  /** The judge's moment that a reading would show now. */
  get moment(): number {
    return this.#lag?.moment ?? this.#judge.now();
  }

  get firstRecord(): Product {
    return this.#presentEntries()[0]!.product;
  }

  /** The list stands still for so many beats. */
  lag(beats: number): void {
    this.#lag = beats === 0 ? undefined : { entries: this.#presentEntries(), moment: this.#judge.now(), beats };
  }

  /** A run pauses or ends. */
  beat(): void {
    if (this.#lag === undefined || --this.#lag.beats > 0) return;
    this.#story.note('the list catches up');
    this.#lag = undefined;
  }

  setFault(fault?: ListFault): void {
    this.#fault = fault;
    this.#requests = 0;
  }

  respond(response: ServerResponse, query: URLSearchParams): void {
    this.onPage?.(this.#isFirst(query));
    const { is = 'none', after = 0, lasts = 0 } = this.#fault ?? {};
    const fault = ++this.#requests > after && this.#requests <= after + lasts ? is : 'none';
    if (fault === 'none' || fault === 'repeats') this.#send(response, query, fault === 'repeats');
    else this.#fail(response, fault);
  }

  #send(response: ServerResponse, query: URLSearchParams, repeats: boolean): void {
    const { paging, pageSize } = this.#setting;
    const [after, offset] = [query.get('after'), this.#offsetIn(query)];
    const all = this.#lag?.entries ?? this.#presentEntries();
    const start = after === null ? offset : all.filter(({ product }) => BigInt(product.id) <= BigInt(after)).length;
    const page = paging === 'none' ? all : all.slice(start, start + pageSize);
    this.#watch(this.#isFirst(query), all.slice(0, start), page);
    // An unstable order shows one record again, in the place of another.
    if (repeats && start > 0 && page.length > 1) {
      page[0] = all[start - 1]!;
      this.#story.tell('the list repeats a record', page[0].product.id);
    }
    const records = `[${page.map(({ text }) => text).join()}]`;
    this.#story.note(`GET ?${query}: ${records.replace(/"\w+":|"|,"archived":false/g, '')}`);
    const hasMore = start + page.length < all.length;
    const nextUrl = hasMore ? `/products?limit=${pageSize}&offset=${start + page.length}` : null;
    const next = paging === 'url' ? nextUrl : hasMore ? page.at(-1)!.product.id : null;
    response.writeHead(200, {
      'content-type': 'application/json',
      ...(paging === 'link' && hasMore && { link: `<${nextUrl}>; rel="next"` }),
    });
    const beside = [
      ...(paging === 'url' || paging === 'cursor' ? [`"next":${JSON.stringify(next)}`] : []),
      ...(this.#showsTotal ? [`"meta":{"total":${all.length}}`] : []),
    ];
    response.end(beside.length > 0 ? `{"data":${records},${beside.join()}}` : records);
  }

  #isFirst(query: URLSearchParams): boolean {
    return !query.has('after') && this.#offsetIn(query) === 0;
  }

  #offsetIn(query: URLSearchParams): number {
    const { paging, pageSize } = this.#setting;
    // If the pages count from 1, page 0 is the first one too.
    if (query.has('page')) return Math.max(0, Number(query.get('page')) - (paging === 'page' ? 1 : 0)) * pageSize;
    return query.has('start') ? Number(query.get('start')) - 1 : Number(query.get('offset'));
  }

  #presentEntries(): Entry[] {
    return [...this.#catalog.products.values()]
      .filter((product) => !this.#judge.isHidden(product))
      .sort((a, b) => this.#order * Number(BigInt(a.id) - BigInt(b.id)))
      .map((product) => ({ product, text: textOf({ ...product, sku: this.#catalog.listedKey(product.sku) }) }));
  }

  /** Tells the judge when a reading begins, and which records have slipped into a page that it has read already. */
  #watch(isFirst: boolean, earlier: readonly Entry[], page: readonly Entry[]): void {
    if (isFirst) {
      this.#passed.clear();
      this.#judge.onReading(this.moment);
      const texts = (entries: readonly Entry[]) => entries.map(({ text }) => text).join();
      if (this.#lag && texts(this.#lag.entries) !== texts(this.#presentEntries())) this.#story.tell('the list lags');
    }
    for (const { product } of earlier.filter(({ product }) => !this.#passed.has(product))) {
      this.#story.tell('a record slips between two pages', product.id);
      this.#judge.onSlip(product);
    }
    for (const { product } of [...earlier, ...page]) this.#passed.add(product);
  }

  #fail(response: ServerResponse, fault: Exclude<ListFault['is'], 'none' | 'repeats'>): void {
    this.#story.tell('a page fails', String(fault));
    if (fault === 'breaks off') response.destroy();
    else if (fault === 'is HTML') response.writeHead(200, { 'content-type': 'text/html' }).end('<html>Sign in</html>');
    else response.writeHead(fault, { 'content-type': 'application/json' }).end('{"message":"try later"}');
  }
}

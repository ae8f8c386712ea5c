/**
 * The records and the routes of an API that assigns its own ids, and has no idempotency keys. It accepts two records with one SKU.
 * A search shows each effect at once, and shows archived records too.
 */
import type { SeenRequest } from '../../../support/recording-api.ts';
import type { Setting } from './draw.ts';
import type { Story } from './story.ts';

export interface Fields {
  sku: string;
  title: string;
  password: string;
  archived: boolean;
  /** Only a person sets it. Calls and searches still reach the record. */
  trashed: boolean;
}

export interface Product extends Fields {
  readonly id: string;
}

export type Actor = 'a call' | 'a person';
export type Answer = readonly [status: number, text: string];

/** Gets each event before it takes effect. `sender` is the SKU for which a call was made. */
export interface Witness {
  onCall(sender: string): void;
  onCreate(product: Product, by: Actor): void;
  onEdit?(product: Product, fields: Partial<Fields>): void;
  onChange(sender: string, product: Product, fields: Partial<Fields>): void;
  onDelete(product: Product, by: Actor): void;
}

export const notFound: Answer = [404, '{"message":"not found"}'];
/** The API refuses a title with one of these beginnings: a bad one with 422, and an odd one with 404. */
export const faultyTitle = /^(bad|odd)/;
/** The API answers an update to this title with 500, as if the failure could pass. */
export const overlongTitle = 'overlong';
const halfMade = 'half made';
const blank: Fields = { sku: '', title: 'untitled', password: '', archived: false, trashed: false };

export class Catalog {
  readonly products = new Map<string, Product>();
  /** The SKU with which a call has created each record. */
  readonly createdByCalls = new Map<Product, string>();
  readonly #setting: Setting;
  readonly #story: Story;
  readonly #witness: Witness;
  readonly #usedIds = new Set<string>();
  #operations = 0;

  constructor(setting: Setting, story: Story, witness: Witness) {
    this.#setting = setting;
    this.#story = story;
    this.#witness = witness;
  }

  search(sku: string): Product[] {
    return [...this.products.values()].filter((product) => product.sku === sku);
  }

  /** The SKU as the list shows it. */
  listedKey(sku: string): string {
    const { rewrites } = this.#setting;
    if (rewrites === 'no key' || (rewrites !== 'all keys' && !/[02468]$/.test(sku))) return sku;
    return rewrites === 'escaped keys' ? `&#${sku.codePointAt(0)};${sku.slice(1)}` : `shop-${sku}`;
  }

  create(fields: Partial<Fields>, by: Actor): Product {
    const product = { id: this.#nextId(), ...blank, ...fields };
    if (this.#usedIds.has(product.id)) this.#story.tell('the API reuses an id', `${product.id} for ${product.sku}`);
    this.#usedIds.add(product.id);
    this.#witness.onCreate(product, by);
    this.products.set(product.id, product);
    if (by === 'a call') this.createdByCalls.set(product, product.sku);
    return product;
  }

  /** By a person. */
  edit(product: Product, fields: Partial<Fields>): void {
    this.#witness.onEdit?.(product, fields);
    Object.assign(product, fields);
  }

  delete(product: Product, by: Actor): void {
    this.#witness.onDelete(product, by);
    this.products.delete(product.id);
    this.createdByCalls.delete(product);
  }

  /** `GET /products`, for a lookup or a probe. */
  list(query: URLSearchParams): Answer {
    const found = this.search(query.get('sku') ?? '');
    if (found.some(({ title }) => title === halfMade)) this.#story.tell('a lookup finds a half-made record');
    return [200, `[${found.map(textOf).join()}]`];
  }

  /** `GET /products/NAME` */
  read(name: string): Answer {
    const product = this.#find(name);
    this.#story.tell(product === undefined ? 'a read finds no record' : 'a read finds a record');
    return product === undefined ? notFound : [200, `{"product":${textOf(product)}}`];
  }

  /** @param breaksOff a create stores its record without the title, and fails */
  write(sender: string, { method, url, body }: SeenRequest, breaksOff: boolean): Answer {
    const [, , name, verb] = url.split('/');
    const fields: Partial<Fields> = verb === 'archive' ? { archived: true } : JSON.parse(body || '{}');
    const product = name === undefined ? undefined : this.#find(name);
    const mayCreate = name === undefined || (this.#setting.upserts && fields.sku !== undefined);
    if (product === undefined && !mayCreate) return notFound;
    if (faultyTitle.test(fields.title ?? '')) return this.#refuse(fields.title!, product);
    if (fields.title === overlongTitle) return [500, '{"message":"the title is too long"}'];
    if (product !== undefined) {
      this.#witness.onChange(sender, product, fields);
      if (method !== 'DELETE') return this.#update(product, fields);
      this.delete(product, 'a call');
      return [200, '{}'];
    }
    if (name !== undefined) this.#story.tell('an upsert creates a record');
    if (!breaksOff) return [201, this.#answerCreate(this.create(fields, 'a call'))];
    this.#story.tell('the API stores half a record', this.create({ ...fields, title: halfMade }, 'a call').id);
    return [500, '{"message":"internal error"}'];
  }

  #answerCreate(product: Product): string {
    if (!this.#setting.omitsIds) return `{"product":${textOf(product)}}`;
    this.#story.tell('the answer to a create has no id');
    return '{"created":true}';
  }

  #find(name: string): Product | undefined {
    return this.#setting.upserts ? this.search(name)[0] : this.products.get(name);
  }

  #refuse(title: string, product: Product | undefined): Answer {
    if (title.startsWith('bad')) {
      this.#story.tell('the API refuses');
      return [422, '{"message":"the title is invalid"}'];
    }
    if (product !== undefined) this.#story.tell('a row causes a 404 for its record');
    return notFound;
  }

  #update(product: Product, fields: Partial<Fields>): Answer {
    if (fields.archived) this.#story.tell('a call archives a record');
    else if (product.archived && fields.archived === false) this.#story.tell('a call restores an archived record');
    if (product.password !== '' && fields.title !== undefined) this.#story.tell('a record with a password is updated');
    Object.assign(product, fields);
    const answers = {
      nothing: '{}',
      record: `{"product":${textOf(product)}}`,
      operation: `{"id":"op-${++this.#operations}"}`,
    };
    return [200, answers[this.#setting.updateAnswer]];
  }

  #nextId(): string {
    const { ids } = this.#setting;
    if (ids === 'never reused') return String(this.#usedIds.size + 1);
    if (ids === 'beyond 2^53') return String(2n ** 53n + BigInt(this.#usedIds.size));
    let id = ids === 'lowest free' ? 1 : Math.max(0, ...[...this.products.keys()].map(Number));
    while (id === 0 || this.products.has(String(id))) id += 1;
    return String(id);
  }
}

/** The id is a number with all its digits. */
export function textOf({ id, sku, title, archived }: Product): string {
  return `{"id":${id},${JSON.stringify({ sku, title, archived }).slice(1)}`;
}

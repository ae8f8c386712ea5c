/**
 * A catalog that assigns its own ids, and has no idempotency keys. It accepts two records with one SKU. It draws no exception to
 * the service's guarantees: a 503 has no effect, and a search shows each effect at once.
 */
// cspell:ignore sgcaptcha
import type { ServerResponse } from 'node:http';
import { type SeenRequest, sendJson } from '../../../support/recording-api.ts';
import { diceOf, type Setting, type Weather } from './draw.ts';
import type { Story } from './story.ts';

export interface Product {
  readonly id: string;
  sku: string;
  title: string;
}

/** Gets each event before it takes effect. `sender` is the SKU for which a call was made. */
export interface Witness {
  onCall(sender: string): void;
  onCreate(product: Product): void;
  onChange(sender: string, product: Product): void;
  onDelete(product: Product, by: 'a call' | 'a person'): void;
}

/** A DELETE has no body, so this header says whose call it is. */
export const senderHeader = 'x-sku';

const captchaPage = '<html><head><meta http-equiv="refresh" content="0;/.well-known/sgcaptcha/?r=%2F"></head></html>';

export class ModelApi {
  readonly products = new Map<string, Product>();
  readonly #setting: Setting;
  readonly #story: Story;
  readonly #witness: Witness;
  readonly #usedIds = new Set<string>();
  readonly #callsBySku = new Map<string, number>();
  #weather: Weather = 'fine';
  #callsLeft = 0;

  constructor(setting: Setting, story: Story, witness: Witness) {
    this.#setting = setting;
    this.#story = story;
    this.#witness = witness;
  }

  setWeather(weather: Weather, calls: number): void {
    this.#weather = weather;
    this.#callsLeft = calls;
  }

  search(sku: string): Product[] {
    return [...this.products.values()].filter((product) => product.sku === sku);
  }

  create(sku: string, title: string): Product {
    const product = { id: this.#nextId(), sku, title };
    if (this.#usedIds.has(product.id)) this.#story.tell('the API reuses an id', `${product.id} for ${sku}`);
    this.#usedIds.add(product.id);
    this.#witness.onCreate(product);
    this.products.set(product.id, product);
    return product;
  }

  delete(product: Product, by: 'a call' | 'a person'): void {
    this.#witness.onDelete(product, by);
    this.products.delete(product.id);
  }

  respond(response: ServerResponse, request: SeenRequest): void {
    if (request.method === 'GET') this.#read(response, request.url);
    else this.#meetWeather(response, request);
  }

  #meetWeather(response: ServerResponse, request: SeenRequest): void {
    const { method, url, headers, body } = request;
    const sender = String(headers[senderHeader]);
    const call = `${method} ${url} for ${sender} ${body === '' ? '' : JSON.parse(body).title}`.trim();
    const nth = (this.#callsBySku.get(sender) ?? 0) + 1;
    this.#callsBySku.set(sender, nth);
    const dice = diceOf(this.#setting.seed, Number(sender.replace(/\D/g, '')), nth);
    const weather = this.#callsLeft-- > 0 ? this.#weather : 'fine';
    const loss = weather === 'lossy' ? dice.pick(['response', 'response', 'call', 'none', 'none']) : 'none';
    const breakOff = () => void (dice.next() < 0.5 ? response.destroy() : sendJson(response, 504, {}));
    this.#witness.onCall(sender);
    if (weather === 'captcha') {
      this.#story.tell('the API sends a captcha page', call);
      response.writeHead(202, { 'content-type': 'text/html' }).end(captchaPage);
    } else if (weather === 'outage') {
      this.#story.tell('the API is down', call);
      sendJson(response, dice.pick([502, 503]), { message: 'no healthy server' });
    } else if (weather === '404') {
      this.#story.tell('the API has a spell of 404', call);
      sendJson(response, 404, { message: 'not found' });
    } else if (loss === 'call') {
      this.#story.tell('the API loses a call', call);
      breakOff();
    } else {
      const [status, text] = this.#write(sender, request);
      this.#story.note(`${call}: ${status} ${text}`);
      if (status === 422) this.#story.tell('the API refuses');
      if (loss === 'none') sendText(response, status, text);
      else {
        this.#story.tell('the API loses a response');
        breakOff();
      }
    }
  }

  /** A lookup or a probe. An outage ends with the first one, because the service waits ever longer for the next. */
  #read(response: ServerResponse, url: string): void {
    if (this.#weather === 'outage') this.#weather = 'fine';
    const found = this.search(new URLSearchParams(url.split('?')[1]).get('sku') ?? '');
    this.#story.note(`GET ${url}: ${found.map(({ id }) => id).join() || 'none'}`);
    sendText(response, 200, `[${found.map(textOf).join()}]`);
  }

  #write(sender: string, { method, url, body }: SeenRequest): [status: number, text: string] {
    const id = url.split('/')[2];
    const product = id === undefined ? undefined : this.products.get(id);
    if (id !== undefined && product === undefined) return [404, '{"message":"not found"}'];
    const { sku, title = '' } = method === 'DELETE' ? {} : JSON.parse(body);
    if (title.startsWith('bad')) return [422, '{"message":"the title is invalid"}'];
    if (product === undefined) return [201, `{"product":${textOf(this.create(sku, title))}}`];
    this.#witness.onChange(sender, product);
    if (method === 'DELETE') this.delete(product, 'a call');
    else Object.assign(product, { sku, title });
    return [200, '{}'];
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
export function textOf({ id, ...fields }: Product): string {
  return `{"id":${id},${JSON.stringify(fields).slice(1)}`;
}

function sendText(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(text);
}

/** The weather between the service and the catalog. It draws no exception to the service's guarantees: a 503 has no effect. */
// cspell:ignore sgcaptcha
import type { ServerResponse } from 'node:http';
import { type SeenRequest, sendJson } from '../../../support/recording-api.ts';
import type { Dice } from '../../simulation/dice.ts';
import { type Answer, Catalog, notFound, type Witness } from './catalog.ts';
import { diceOf, type Setting, type Weather } from './draw.ts';
import { ListJudge } from './list-judge.ts';
import { PagedList } from './paged-list.ts';
import type { Story } from './story.ts';

/** A DELETE has no body, so this header says whose call it is. */
export const senderHeader = 'x-sku';

const captchaPage = '<html><head><meta http-equiv="refresh" content="0;/.well-known/sgcaptcha/?r=%2F"></head></html>';
const unknownPage = '<!DOCTYPE html><html><head><title>Shop</title></head><body><p>One moment</p></body></html>';

const firstCreateEvents = {
  'is suspect': 'a first create is suspect',
  'meets a captcha': 'a first create is suspect',
  'loses its response': 'a first create gets no response',
  'is lost': 'a first create gets no response',
  'is slow': 'a first create is slow',
} as const;

export class ModelApi {
  readonly catalog: Catalog;
  /** It has its own weather, because after a failed reading no call would meet any. */
  readonly list: PagedList | undefined;
  readonly #setting: Setting;
  readonly #story: Story;
  readonly #witness: Witness;
  readonly #callsBySubject = new Map<string, number>();
  #weather: Weather = 'fine';
  #callsLeft = 0;
  /** What the next create meets. */
  #firstCreate: Setting['firstCreate'];
  /** Lets a slow create take effect. */
  #release: (() => void) | undefined;
  #isRunning = false;

  constructor(setting: Setting, story: Story, witness: Witness) {
    this.catalog = new Catalog(setting, story, witness);
    if (witness instanceof ListJudge) this.list = new PagedList(setting, this.catalog, story, witness);
    this.#setting = setting;
    this.#story = story;
    this.#witness = witness;
    this.#firstCreate = setting.firstCreate;
  }

  /** Returns whether a create will last until the run has ended. */
  beginRun(): boolean {
    this.#isRunning = true;
    return this.#firstCreate === 'is slow';
  }

  endRun(): void {
    this.#isRunning = false;
    this.#release?.();
    this.#release = undefined;
  }

  /** Only a client that expects ids in JSON can know that an unknown page is no answer. */
  setWeather(weather: Weather, calls: number): void {
    this.#weather = weather === 'unknown page' && this.#setting.upserts ? 'captcha' : weather;
    this.#callsLeft = calls;
  }

  respond(response: ServerResponse, request: SeenRequest): void {
    const { method, url, headers, body } = request;
    const [path, query] = url.split('?');
    const name = path!.split('/')[2];
    if (method === 'POST' && name === undefined && this.#firstCreate !== undefined) {
      this.#meetFirstCreate(response, request);
    } else if (method !== 'GET') {
      const sender = String(headers[senderHeader]);
      this.#witness.onCall(sender);
      this.#meetWeather(response, `${method} ${url} for ${sender} ${body}`.trim(), this.#diceFor(sender), (breaksOff) =>
        this.catalog.write(sender, request, breaksOff),
      );
    } else if (name !== undefined) {
      this.#meetWeather(response, `GET ${url}`, this.#diceFor(url), () => this.catalog.read(name));
    } else if (query?.startsWith('limit=')) {
      this.list!.respond(response, new URLSearchParams(query));
    } else {
      // An outage ends with the first lookup or probe, because the service waits ever longer for the next.
      if (this.#weather === 'outage') this.#weather = 'fine';
      const answer = this.catalog.list(new URLSearchParams(query));
      this.#story.note(`GET ${url}: ${answer[1]}`);
      send(response, answer);
    }
  }

  #meetFirstCreate(response: ServerResponse, request: SeenRequest): void {
    const fate = this.#firstCreate!;
    const write = () => this.catalog.write(String(request.headers[senderHeader]), request, false);
    this.#firstCreate = undefined;
    this.#story.tell(firstCreateEvents[fate], `it ${fate}: ${request.body}`);
    if (fate === 'is suspect' || fate === 'loses its response') write();
    if (fate === 'is suspect') sendJson(response, 200, { errors: [{ message: 'the index is behind' }] });
    else if (fate === 'meets a captcha') response.writeHead(202, { 'content-type': 'text/html' }).end(captchaPage);
    else if (fate !== 'is slow') response.destroy();
    else if (this.#isRunning) this.#release = () => send(response, write());
    else send(response, write());
  }

  /** The order in which the calls for different records arrive changes no draw. */
  #diceFor(subject: string): Dice {
    const nth = (this.#callsBySubject.get(subject) ?? 0) + 1;
    this.#callsBySubject.set(subject, nth);
    return diceOf(this.#setting.seed, Number(subject.replace(/\D/g, '').slice(-6)), nth);
  }

  #meetWeather(response: ServerResponse, call: string, dice: Dice, serve: (breaksOff: boolean) => Answer): void {
    const weather = this.#callsLeft-- > 0 ? this.#weather : 'fine';
    const loss = weather === 'lossy' ? dice.pick(['response', 'response', 'call', 'none', 'none']) : 'none';
    const breakOff = () => void (dice.next() < 0.5 ? response.destroy() : sendJson(response, 504, {}));
    if (weather === 'captcha') {
      this.#story.tell('the API sends a captcha page', call);
      response.writeHead(202, { 'content-type': 'text/html' }).end(captchaPage);
    } else if (weather === 'unknown page') {
      this.#story.tell('the API sends an unknown page', call);
      response.writeHead(200, { 'content-type': 'text/html' }).end(unknownPage);
    } else if (weather === 'outage') {
      this.#story.tell('the API is down', call);
      sendJson(response, dice.pick([502, 503]), { message: 'no healthy server' });
    } else if (weather === '404') {
      this.#story.tell('the API has a spell of 404', call);
      send(response, notFound);
    } else if (loss === 'call') {
      this.#story.tell('the API loses a call', call);
      breakOff();
    } else {
      const answer = serve(weather === 'half creates');
      this.#story.note(`${call}: ${answer.join(' ')}`);
      if (loss === 'none') send(response, answer);
      else {
        this.#story.tell('the API loses a response');
        breakOff();
      }
    }
  }
}

function send(response: ServerResponse, [status, text]: Answer): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(text);
}

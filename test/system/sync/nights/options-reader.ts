/** A person who corrects the command. This person finds a mistake in the API's manual only if the output names its option. */
import { keyMistakes, type Mistake, pagingMistakes } from './draw.ts';
import type { Output, Site } from './site.ts';

export class OptionsReader {
  readonly #site: Site;

  constructor(site: Site) {
    this.#site = site;
  }

  /** Returns whether the command has changed. */
  correct({ error, list_error, troubles = [] }: Output): boolean {
    const { story } = this.#site;
    const text = error?.message ?? [list_error, ...troubles.map(({ step }) => step)].join('\n');
    const hadPaging = /--next|paging|\{page-1\}/.test(text) && this.#drop(pagingMistakes);
    const hadKey = /--list-key/.test(text) && this.#drop(keyMistakes);
    const hadPassword = /password.*--update-body/s.test(text) && this.#drop(['updates the password']);
    const hadCheck = /--unchecked/.test(text) && this.#uncheckKeys();
    if (hadPaging && /the list says \d+/.test(text)) story.tell('a total reveals wrong paging');
    if (hadPaging && /page 0 of the list/.test(text)) story.tell('page 0 reveals wrong paging');
    if (hadCheck && /escaped for HTML/.test(text)) story.tell('an escaped key stops a run');
    if (hadKey) story.tell('a person corrects the key');
    if (hadPassword) story.tell('a person takes the password out of the updates');
    if (/exists twice/.test(text)) {
      if (hadPaging || hadKey) story.tell('a new record reveals wrong options');
      this.#deleteDoubles(text);
    }
    return hadPaging || hadKey || hadPassword || hadCheck;
  }

  #drop(mistakes: readonly Mistake[]): boolean {
    const mistake = mistakes.find((each) => this.#site.mistakes.delete(each));
    if (mistake !== undefined) this.#site.story.note(`a person corrects a command that ${mistake}`);
    return mistake !== undefined;
  }

  /** The step is only for an API that rewrites keys. */
  #uncheckKeys(): boolean {
    const { setting, story, unchecked } = this.#site;
    if (setting.rewrites === 'no key' || unchecked.has('/sku')) return false;
    unchecked.add('/sku');
    story.tell('a person leaves rewritten keys unchecked');
    return true;
  }

  /** Searches the API for each key that the text names. */
  #deleteDoubles(text: string): void {
    const { catalog, story } = this.#site;
    for (const [, sku] of text.matchAll(/"(k\d+)"/g)) {
      const [, ...later] = catalog.search(sku!);
      for (const product of later.filter((each) => catalog.createdByCalls.has(each))) {
        story.tell('a person deletes a doubled record', `${product.id} of ${sku}`);
        catalog.delete(product, 'a person');
      }
    }
  }
}

/** Checks that a text is JSON (RFC 8259), and finds where wanted values start and end. It also runs in the browser. */

/** The scanner recurses once per level. */
const maxLevels = 512;

/** The members or elements to find, each with the ones to find inside it. */
export type Wanted = Map<string | typeof anyName, Wanted>;
export const anyName = Symbol('any member or element');

export interface Span {
  readonly start: number;
  readonly end: number;
  /** Only the wanted ones. */
  readonly members: ReadonlyMap<string, Span> | undefined;
}

const literal = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
/** Escapes, and all characters except control characters, quotes and backslashes. More repeats could overflow the stack. */
const partOfString = /(?:[ !#-[\]-\uffff]+|\\["\\/bfnrt]|\\u[\da-fA-F]{4}){1,1000}/y;
const blanks = /[ \t\n\r]+/y;

export class Scanner {
  /** The scan has failed because the text nests too deeply, so it may be JSON all the same. */
  isTooDeep = false;
  readonly #text: string;
  readonly #decode: (start: number, end: number) => string;
  #at = 0;
  #spansLeft = Infinity;

  /** @param decode returns a part of the text, for a text that has one character for each byte of UTF-8 */
  constructor(text: string, decode = (start: number, end: number): string => text.slice(start, end)) {
    this.#text = text;
    this.#decode = decode;
  }

  /** The number of characters that were read. */
  get offset(): number {
    return this.#at;
  }

  /** null: the text is not JSON, or has more than `maxSpans` wanted values. */
  document(wanted: Wanted, maxSpans = Infinity): Span | null {
    this.#spansLeft = maxSpans;
    const span = this.#find(wanted, 0);
    return span !== null && this.hasEnded() ? span : null;
  }

  /**
   * Reads the next value. null: it is not valid.
   * @param readMember gets the name or index of each member, must read its value, and returns whether that is valid
   */
  value(depth: number, readMember?: (name: string) => boolean): Span | null {
    this.#skipBlanks();
    const start = this.#at;
    const first = this.#text[start];
    let isValid: boolean;
    if (first === '{' || first === '[') isValid = this.#container(depth, readMember);
    else isValid = first === '"' ? this.#string() : this.#skip(literal);
    return isValid ? { start, end: this.#at, members: undefined } : null;
  }

  /** Only white space is left. */
  hasEnded(): boolean {
    this.#skipBlanks();
    return this.#at === this.#text.length;
  }

  #find(wanted: Wanted | undefined, depth: number): Span | null {
    if (!wanted?.size) return this.value(depth);
    const members = new Map<string, Span>();
    const span = this.value(depth, (name) => {
      const inside = wanted.get(name) ?? wanted.get(anyName);
      const member = this.#find(inside, depth + 1);
      if (member === null || (inside !== undefined && --this.#spansLeft < 0)) return false;
      if (inside !== undefined) members.set(name, member);
      return true;
    });
    return span && { start: span.start, end: span.end, members };
  }

  #container(depth: number, readMember: ((name: string) => boolean) | undefined): boolean {
    this.isTooDeep = depth >= maxLevels;
    if (this.isTooDeep) return false;
    const isObject = this.#text[this.#at++] === '{';
    for (let index = 0; !this.#take(isObject ? '}' : ']'); index++) {
      if (index > 0 && !this.#take(',')) return false;
      const nameStart = this.#at;
      if (isObject && !(this.#string() && this.#take(':'))) return false;
      const isValid =
        readMember === undefined
          ? this.value(depth + 1) !== null
          : readMember(isObject ? this.#name(nameStart, this.#at - 1) : String(index));
      if (!isValid) return false;
    }
    return true;
  }

  #name(start: number, end: number): string {
    const quoted = this.#decode(start, end).trim();
    // `JSON.parse` keeps short strings in a table until the next full garbage collection.
    return quoted.includes('\\') ? (JSON.parse(quoted) as string) : quoted.slice(1, -1);
  }

  #string(): boolean {
    if (!this.#take('"')) return false;
    while (this.#text[this.#at] !== '"') if (!this.#skip(partOfString)) return false;
    this.#at++;
    return true;
  }

  /** Moves behind the next character, if it is this one. */
  #take(char: string): boolean {
    this.#skipBlanks();
    if (this.#text[this.#at] !== char) return false;
    this.#at++;
    return true;
  }

  #skipBlanks(): void {
    if (this.#text.charCodeAt(this.#at) <= 0x20) this.#skip(blanks);
  }

  #skip(pattern: RegExp): boolean {
    pattern.lastIndex = this.#at;
    if (!pattern.test(this.#text)) return false;
    this.#at = pattern.lastIndex;
    return true;
  }
}

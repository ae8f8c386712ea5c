/** JSON values whose numbers keep all their digits, as ids and prices need. */
import { JsonReader } from '../../../system/json/json-reader.ts';

export type Json = null | boolean | string | JsonNumber | readonly Json[] | JsonObject;
export type JsonObject = { readonly [name: string]: Json };

export class JsonNumber {
  readonly #token: string;

  constructor(token: string) {
    this.#token = token;
  }

  toString(): string {
    return this.#token;
  }

  toJSON(): number {
    return Number(this.#token);
  }
}

/** @param text well-formed */
export function parseExactly(text: string): Json {
  const reader = new JsonReader(text);
  const read = (): Json => {
    const first = reader.peek();
    if (first === '"') return reader.string();
    if (first === '[') {
      const elements: Json[] = [];
      reader.eachElement(() => elements.push(read()));
      return elements;
    }
    if (first === '{') {
      const members: Record<string, Json> = Object.create(null);
      reader.eachMember((name) => (members[name] = read()));
      return members;
    }
    const token = reader.written().text;
    return /^[tfn]/.test(token) ? (JSON.parse(token) as boolean | null) : new JsonNumber(token);
  };
  return read();
}

export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber);
}

/** Of a text or a number that is not empty. It is a copy, because a slice would keep its whole page in memory. */
export function textOf(value: unknown): string | undefined {
  if (typeof value !== 'string' && !(value instanceof JsonNumber)) return undefined;
  return String(value).trim() === '' ? undefined : (JSON.parse(JSON.stringify(String(value))) as string);
}

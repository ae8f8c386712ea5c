/**
 * Encodes a JSON body as `application/x-www-form-urlencoded`. Nested members are named `a[b][0]`. Fields keep their order, and
 * numbers keep their digits. `null` is an empty value. An empty object or array has no field.
 */
import { JsonReader } from '../../../../system/json/json-reader.ts';
import { BodyError, lengthGuard, wellFormed } from './body-error.ts';

/** A string is a finished form. Throws a BodyError. */
export function encodeForm(json: string): string {
  const reader = new JsonReader(json);
  if (reader.peek() === '"') return wellFormed(reader.string());
  if (reader.peek() !== '{') throw new BodyError('must be an object or a string to be sent as a form');
  const count = lengthGuard(json);
  const joined: string[] = [];
  const fields: string[] = [];
  const add = (name: string): void => {
    const first = reader.peek();
    if (first === '{') reader.eachMember((member) => add(`${name}[${escaped(member)}]`));
    else if (first === '[') reader.eachElement((index) => add(`${name}[${index}]`));
    else {
      const field = `${name}=${escaped(fieldValue(reader))}`;
      count(field.length + 1);
      // Millions of separate fields would take many times the memory of their text.
      if (fields.push(field) === 4_096) joined.push(fields.splice(0).join('&'));
    }
  };
  reader.eachMember((name) => add(escaped(name)));
  return [...joined, ...fields].join('&');
}

/** Reads the next value as text: a string without its quotes, nothing for `null`, and otherwise its JSON. */
export function fieldValue(reader: JsonReader): string {
  if (reader.peek() === '"') return reader.string();
  const { text } = reader.written();
  return text === 'null' ? '' : text;
}

function escaped(text: string): string {
  return encodeURIComponent(wellFormed(text));
}

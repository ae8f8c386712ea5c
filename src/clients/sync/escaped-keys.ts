/** Finds the key that an API has made of a row's key by escaping it for HTML, as `Tea &amp; cake`. It is pure. */
import { decodeHTMLStrict } from 'entities/decode';

/** Returns a function that finds, among these keys, an escaped spelling of its argument. */
export function indexEscaped(keys: readonly string[]): (key: string) => string | undefined {
  const escaped = new Map(keys.filter((key) => withoutReferences(key) !== key).map((key) => [formOf(key), key]));
  return (key) => (escaped.size === 0 ? undefined : escaped.get(formOf(key)));
}

/** An API may escape a text when it stores it, and again when it lists it. */
export function withoutReferences(text: string): string {
  const once = decodeHTMLStrict(text);
  return once === text ? text : withoutReferences(once);
}

function formOf(key: string): string {
  return withoutReferences(key).normalize().toLowerCase().replace(/\s/g, ' ').trim();
}

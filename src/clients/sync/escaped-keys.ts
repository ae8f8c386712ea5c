/** Finds the key that an API has made of a row's key by escaping it for HTML, as `Tea &amp; cake`. It is pure. */
import { groupBy } from '../../system/group-by.ts';

// cspell:ignore cedil caron
const reference = /&(?:#(\d+|x[\da-f]+)|([a-z][a-z\d]*));/gi;
const signs = new Map(Object.entries({ amp: '&', lt: '<', gt: '>', quot: '"', apos: "'", nbsp: ' ' }));
/** The ends of names such as `eacute`, in the order of their combining marks. */
const accents = ['grave', 'acute', 'circ', 'tilde', 'uml', 'ring', 'caron', 'cedil'];
const marks = '\u0300\u0301\u0302\u0303\u0308\u030a\u030c\u0327';
/** HTML has over 2,000 names. Each of the rarer ones fits any character but the letters and digits of ASCII. */
const unknown = '\ufffd';

/** Returns a function that finds, among these keys, an escaped spelling of its argument. */
export function indexEscaped(keys: readonly string[]): (key: string) => string | undefined {
  const escaped = keys.filter((key) => key.search(reference) >= 0).map((key) => ({ key, form: formOf(key) }));
  if (escaped.length === 0) return () => undefined;
  const index = groupBy(escaped, ({ form }) => (form.includes(unknown) ? outlineOf(form) : form));
  return (key) => {
    const own = formOf(key);
    const letters = [...own];
    const fits = ({ form }: { form: string }): boolean =>
      [...form].every((letter, at) => letter === unknown || letter === letters[at]);
    return (index.get(own)?.find(fits) ?? index.get(outlineOf(own))?.find(fits))?.key;
  };
}

/** An API may escape a text when it stores it, and again when it lists it. */
export function withoutReferences(text: string): string {
  const once = text.replace(reference, (_, code?: string, name = '') => {
    if (code !== undefined) return Number(`0${code}`) <= 0x10ffff ? String.fromCodePoint(Number(`0${code}`)) : unknown;
    const mark = marks[accents.indexOf(name.slice(1))];
    return signs.get(name.toLowerCase()) ?? (mark === undefined ? unknown : name[0] + mark);
  });
  return once === text ? text : withoutReferences(once);
}

function formOf(key: string): string {
  return withoutReferences(key).normalize().toLowerCase().replace(/\s/g, ' ').trim();
}

function outlineOf(form: string): string {
  return form.replace(/[^a-z\d]/gu, unknown);
}

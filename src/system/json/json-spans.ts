/**
 * Checks that bytes are JSON (RFC 8259), and finds the bytes of values in them. It builds no values: `JSON.parse` needs over
 * 300 MB for 16 MiB of small members, and it changes large numbers.
 */
import { namesOf } from './json-pointer.ts';
import { anyName, Scanner, type Span, type Wanted } from './json-scanner.ts';

/**
 * Returns the JSON text at each pointer, or undefined where there is no value. If members have the same name, the last one
 * counts. null: the bytes are not JSON, or nest too deeply.
 */
export function jsonAt(json: Buffer, pointers: readonly string[]): Array<Buffer | undefined> | null {
  const paths = pointers.map(namesOf);
  const root = scannerOf(json).document(treeOf(paths));
  if (root === null) return null;
  return paths.map((path) => {
    const span = path.reduce<Span | undefined>((around, name) => around?.members?.get(name), root);
    return span && json.subarray(span.start, span.end);
  });
}

/** As `jsonAt`, but a segment `*` stands for any member or index. Returns all values that it finds; null: over `max`. */
export function jsonMatches(json: Buffer, pointer: string, max: number): Buffer[] | null {
  const path = namesOf(pointer).map((name) => (name === '*' ? anyName : name));
  const root = scannerOf(json).document(treeOf([path]), max);
  if (root === null) return null;
  let spans = [root];
  for (const name of path) {
    spans = spans.flatMap(({ members }) =>
      name === anyName ? [...(members?.values() ?? [])] : (members?.get(name) ?? []),
    );
  }
  return spans.map(({ start, end }) => json.subarray(start, end));
}

/** The JSON text of each element. null: the bytes are no array, or it has more than `max` elements. */
export function jsonElements(array: Buffer, max: number): Buffer[] | null {
  return array[0] === 0x5b ? jsonMatches(array, '/*', max) : null;
}

export function scannerOf(bytes: Buffer): Scanner {
  return new Scanner(bytes.toString('latin1'), (start, end) => bytes.toString('utf8', start, end));
}

function treeOf(paths: readonly (string | typeof anyName)[][]): Wanted {
  const root: Wanted = new Map();
  for (const path of paths) {
    let node = root;
    for (const name of path) {
      if (!node.has(name)) node.set(name, new Map());
      node = node.get(name)!;
    }
  }
  return root;
}

/** A number equals the text of its digits. null: the JSON text is neither. */
export function asKey(json: Buffer | undefined): string | null {
  const text = json?.toString() ?? '';
  if (text.startsWith('"')) return JSON.parse(text) as string;
  return /^[-\d]/.test(text) ? text : null;
}

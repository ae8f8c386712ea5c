/**
 * Answers many questions about JSON in one pass over its bytes, and keeps only the values that were asked for. So its memory
 * does not grow with the number of members that a `*` stands for. The results agree with `valuesAt`.
 */
import { namesOf } from './json-pointer.ts';
import { scannerOf } from './json-spans.ts';

export interface Search {
  /** A segment `*` stands for any member or index. */
  readonly pointer: string;
  /**
   * Gets undefined for each way that leads to nothing. A list or an object arrives as a list that is empty if it is, and a long
   * text as its start.
   */
  accepts(value: unknown): boolean;
  /** The search ends with so many values. */
  readonly max: number;
}

interface Path {
  readonly search: Search;
  readonly names: readonly string[];
}

type Found = Map<Search, unknown[]>;

/** Holds a text of 1,000 characters, even if each is an escape. */
const maxTextBytes = 8 * 1024;
const cutEscape = /\\+(?:u[\da-f]{0,3})?$/i;

/** The accepted values of each search. */
export function searchJson(json: Buffer, searches: readonly Search[]): Found | 'not_json' | 'too_deep' {
  const scanner = scannerOf(json);

  /** Reads one value. null: it is not valid. */
  const visit = (paths: readonly Path[], depth: number): Found | null => {
    const found: Found = new Map();
    const deeper = paths.filter(({ names }) => names.length > depth);
    const readMember = (name: string): boolean => {
      const open = deeper.filter((path) => leadsTo(path, depth, name, found));
      if (open.length === 0) return scanner.value(depth + 1) !== null;
      const inside = visit(open, depth + 1);
      if (inside === null) return false;
      for (const { search, names } of open) {
        // Of members with the same name, the last one counts.
        const earlier = names[depth] === '*' ? (found.get(search) ?? []) : [];
        found.set(search, [...earlier, ...inside.get(search)!].slice(0, search.max));
      }
      return true;
    };
    const span = scanner.value(depth, deeper.length === 0 ? undefined : readMember);
    if (span === null) return null;
    const value = deeper.length < paths.length ? readValue(json.subarray(span.start, span.end)) : undefined;
    for (const { search, names } of paths) {
      const own = names.length === depth ? value : undefined;
      if (!found.has(search)) found.set(search, search.accepts(own) ? [own] : []);
    }
    return found;
  };

  const paths = searches.map((search) => ({ search, names: namesOf(search.pointer) }));
  const found = visit(paths, 0);
  if (found !== null && scanner.hasEnded()) return found;
  return scanner.isTooDeep ? 'too_deep' : 'not_json';
}

function leadsTo({ search, names }: Path, depth: number, name: string, found: Found): boolean {
  return names[depth] === '*' ? (found.get(search)?.length ?? 0) < search.max : names[depth] === name;
}

function readValue(json: Buffer): unknown {
  const first = json.toString('latin1', 0, 1);
  if (first === '[' || first === '{') return json.subarray(1, -1).some((byte) => byte > 0x20) ? ['not empty'] : [];
  if (first !== '"' || json.length <= maxTextBytes) return JSON.parse(json.toString());
  return JSON.parse(`${json.toString('utf8', 0, maxTextBytes - 1).replace(cutEscape, '')}"`);
}

/**
 * Notices an export that has lost a column, or whose dates a spreadsheet has rewritten, before `sluice sync` overwrites
 * the API's values. For each member of the update's JSON body, it counts the rows that fill the member, and the rows
 * that have an ISO date there. The state file keeps these counts for the next run.
 *
 * If `/phone` was filled in all 500 rows last night and is empty in every row tonight, the run stops with an objection.
 * It also stops if `/born` had only values like `2026-03-04`, and tonight has only values like `3/4/2026`. A member is
 * named by its JSON pointer, with `*` for the elements of a list.
 *
 * `look` counts each row, `objectionsSince` compares, and `counts` is what gets stored. The other methods let other
 * checks ask which members exist.
 */
import { counted } from '../../system/counted.ts';
import { quoted } from '../../system/errors.ts';

/** The counts that the state file keeps for the next run. */
export interface MemberCounts {
  readonly rows: number;
  /** By pointer. `rows`: how many rows fill the member. `hasDates`: each of them has an ISO date or time there. */
  readonly members: Readonly<Record<string, { readonly rows: number; readonly hasDates?: true | undefined }>>;
}

interface Count {
  /** The member's index in `pointers()`. */
  readonly place: number;
  readonly pointer: string;
  /** The members inside it, by name. */
  readonly inner: Map<string, Count>;
  filled: number;
  dated: number;
  /** The last row that was counted, so that a list with several elements counts only once. */
  lastRow: number;
}

/** A member that only this many rows fill is not watched, because a person may clear or rewrite so few on purpose. */
export const fewRows = 10;
/** Bounds the memory, because JSON rows can use data, such as ids, as the names of members. */
const maxMembers = 1_000;
const isoDateOrTime = /^(?:\d{4}-\d\d-\d\d(?:$|[T ]\d\d:\d\d)|\d\d:\d\d:\d\d$)/;

export class Members {
  #rows = 0;
  readonly #counts = new Map<string, Count>();

  /**
   * @param shape a body with each member of the template or table, so that a member is known even if all rows omit it
   */
  constructor(shape: unknown) {
    for (const [pointer] of membersIn(shape)) this.#countOf(pointer);
  }

  /** Counts the update body of one row. */
  look(body: string): void {
    this.#rows += 1;
    this.#count(JSON.parse(body), this.#countOf('')!);
  }

  #count(value: unknown, count: Count): void {
    if (typeof value === 'object') {
      for (const [index, inner] of Object.entries(value ?? {})) {
        const name = Array.isArray(value) ? '*' : index;
        const its = count.inner.get(name) ?? this.#countOf(pointerTo(count.pointer, name));
        if (its === undefined) continue;
        count.inner.set(name, its);
        this.#count(inner, its);
      }
    } else if (count.lastRow !== this.#rows && (typeof value !== 'string' || value.trim() !== '')) {
      count.lastRow = this.#rows;
      count.filled += 1;
      if (isIsoDateOrTime(value)) count.dated += 1;
    }
  }

  counts(): MemberCounts {
    const members = [...this.#counts]
      .filter(([, { filled }]) => filled > fewRows)
      .map(([pointer, { filled, dated }]) => [pointer, { rows: filled, hasDates: dated === filled || undefined }]);
    return { rows: this.#rows, members: Object.fromEntries(members) };
  }

  /** The pointers of all members, in the order in which they were first seen. */
  pointers(): string[] {
    return [...this.#counts.keys()];
  }

  placeOf(pointer: string): number | undefined {
    return this.#counts.get(pointer)?.place;
  }

  /** The members that have no others inside. */
  leaves(): string[] {
    const parents = new Set(this.pointers().map(parentOf));
    return this.pointers().filter((pointer) => !parents.has(pointer));
  }

  /**
   * Compares this file with earlier counts, and returns the objections.
   * @param origin where the counts come from:
   * - `run`: the last run. A member that has become empty is reported only if 90% of the rows had filled it.
   * - `run_with_list`: the last run too, but this run has `--list`. Any member that has become empty is reported.
   * - `list`: the API's records, which `--list` has fetched. Again, any such member is reported.
   */
  objectionsSince({ rows: allRows, members }: MemberCounts, origin: 'run' | 'run_with_list' | 'list'): string[] {
    return Object.entries(members).flatMap(([pointer, { rows, hasDates }]) => {
      const { filled = 0, dated = 0 } = this.#counts.get(pointer) ?? {};
      const name = `the member ${quoted(pointer)}`;
      const before = origin === 'list' ? counted(rows, 'listed record') : `${counted(rows, 'row')} of the last run`;
      if (filled === 0 && this.#rows > fewRows && (origin !== 'run' || rows * 10 >= allRows * 9))
        return `${name} is empty or missing in every row, but was filled in ${before}. Check that the export has not lost or renamed a column, unless you have changed the template.`;
      if (hasDates && filled > 0 && dated === 0)
        return `${name} had ISO dates or times in ${before}, and the file has none. If a spreadsheet has saved the file, export it again.`;
      return [];
    });
  }

  /** The known members that this body omits, such as `/address/zip` if it has an `address` without `zip`. */
  leftOutOf(body: string): string[] {
    const own = new Map(membersIn(JSON.parse(body)));
    return [...this.#counts.keys()].filter((pointer) => {
      const parent = own.get(parentOf(pointer));
      return !own.has(pointer) && typeof parent === 'object' && parent !== null && !Array.isArray(parent);
    });
  }

  #countOf(pointer: string): Count | undefined {
    if (!this.#counts.has(pointer) && this.#counts.size < maxMembers)
      this.#counts.set(pointer, {
        place: this.#counts.size,
        pointer,
        inner: new Map(),
        filled: 0,
        dated: 0,
        lastRow: 0,
      });
    return this.#counts.get(pointer);
  }
}

/** The value itself, and each value inside it. */
function membersIn(value: unknown, pointer = '', found: [string, unknown][] = []): [string, unknown][] {
  found.push([pointer, value]);
  if (typeof value !== 'object' || value === null) return found;
  for (const [name, inner] of Object.entries(value))
    membersIn(inner, Array.isArray(value) ? `${pointer}/*` : pointerTo(pointer, name), found);
  return found;
}

export function isIsoDateOrTime(value: unknown): boolean {
  return typeof value === 'string' && isoDateOrTime.test(value);
}

function parentOf(pointer: string): string {
  return pointer.slice(0, pointer.lastIndexOf('/'));
}

export function pointerTo(parent: string, name: string): string {
  return `${parent}/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`;
}

/**
 * Counts how the rows fill the members of an update's body. Against the last run's counts, that shows an export that has lost a
 * column, or whose dates a spreadsheet has rewritten. A member is named by its pointer, with `*` for the elements of a list.
 */
import { counted } from '../../system/counted.ts';
import { quoted } from '../../system/errors.ts';

/** A state stores this. */
export interface MemberCounts {
  readonly rows: number;
  /** `hasDates`: each filled row has an ISO date or time. */
  readonly members: Readonly<Record<string, { readonly rows: number; readonly hasDates?: true | undefined }>>;
}

/** Up to so many cells may be cleared or rewritten on purpose. */
const fewRows = 10;
/** Rows of JSON can use values as names. */
const maxMembers = 1_000;
const isoDateOrTime = /^(?:\d{4}-\d\d-\d\d(?:$|[T ]\d\d:\d\d)|\d\d:\d\d:\d\d$)/;

export class Members {
  #rows = 0;
  readonly #counts = new Map<string, { filled: number; dated: number; lastRow: number }>();

  /** @param shape has the members that the options name, in case that each row omits one */
  constructor(shape: unknown) {
    for (const [pointer] of membersIn(shape)) this.#countOf(pointer);
  }

  look(body: string): void {
    this.#rows += 1;
    for (const [pointer, value] of membersIn(JSON.parse(body))) {
      const count = this.#countOf(pointer);
      const isFilled = typeof value === 'string' ? value.trim() !== '' : typeof value !== 'object';
      if (count === undefined || !isFilled || count.lastRow === this.#rows) continue;
      count.lastRow = this.#rows;
      count.filled += 1;
      if (typeof value === 'string' && isoDateOrTime.test(value)) count.dated += 1;
    }
  }

  counts(): MemberCounts {
    const members = [...this.#counts]
      .filter(([, { filled }]) => filled > fewRows)
      .map(([pointer, { filled, dated }]) => [pointer, { rows: filled, hasDates: dated === filled || undefined }]);
    return { rows: this.#rows, members: Object.fromEntries(members) };
  }

  /** @param hasList without one, a sparse column raises no doubt, because released commands must keep working */
  doubtsSince({ rows: allRows, members }: MemberCounts, hasList: boolean): string[] {
    return Object.entries(members).flatMap(([pointer, { rows, hasDates }]) => {
      const { filled = 0, dated = 0 } = this.#counts.get(pointer) ?? {};
      const name = `the member ${quoted(pointer)}`;
      if (filled === 0 && (hasList || rows * 10 >= allRows * 9))
        return `${name} is empty or missing in every row, but ${counted(rows, 'row')} filled it in the last run. Check that the export has not lost or renamed a column, unless you have changed the template.`;
      if (hasDates && filled > 0 && dated === 0)
        return `${name} had ISO dates or times in the last run, and now has none. If a spreadsheet has saved the file, export it again.`;
      return [];
    });
  }

  /** The members that an object of this body lacks, although the options or other rows have them. */
  leftOutOf(body: string): string[] {
    const own = new Map(membersIn(JSON.parse(body)));
    return [...this.#counts.keys()].filter((pointer) => {
      const parent = own.get(pointer.slice(0, pointer.lastIndexOf('/')));
      return !own.has(pointer) && typeof parent === 'object' && parent !== null && !Array.isArray(parent);
    });
  }

  #countOf(pointer: string): { filled: number; dated: number; lastRow: number } | undefined {
    if (!this.#counts.has(pointer) && this.#counts.size < maxMembers)
      this.#counts.set(pointer, { filled: 0, dated: 0, lastRow: 0 });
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

export function pointerTo(parent: string, name: string): string {
  return `${parent}/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`;
}

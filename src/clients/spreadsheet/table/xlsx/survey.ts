/** What a copy must know about the whole sheet before it writes the first row. */
import { attributeOf, tagPattern } from './edit-xml.ts';
import { overlap, type Range, rangeOf } from './ranges.ts';
import type { SheetRow } from './sheet-rows.ts';

export class Survey {
  /** The columns with any value or formula. */
  width = 0;
  /** The first column right of the Excel table with something that no table may contain: merged cells, an array or a filter. */
  firstObstacle = Infinity;
  readonly formulaColumns = new Set<number>();
  readonly #rightOfTable: Range | undefined;

  constructor(table: Range | undefined) {
    this.#rightOfTable = table && { ...table, left: table.right + 1, right: Infinity };
  }

  /** Takes the header, the rows below it, and the XML around the rows. */
  look({ number, cells, elements, xml }: SheetRow): void {
    this.width = Math.max(this.width, cells.length);
    for (const { column, formula } of elements) {
      if (formula !== undefined) this.formulaColumns.add(column);
      if (formula?.t === 'array' && formula.ref?.includes(':')) this.#avoid(formula.ref);
    }
    if (number > 0 || this.#rightOfTable === undefined) return;
    for (const [tag] of xml.matchAll(tagPattern('mergeCell|autoFilter'))) this.#avoid(attributeOf(tag, 'ref'));
  }

  #avoid(ref: string | undefined): void {
    const range = rangeOf(ref);
    if (range === undefined || this.#rightOfTable === undefined || !overlap(range, this.#rightOfTable)) return;
    this.firstObstacle = Math.min(this.firstObstacle, range.left);
  }
}

/** The `body` of an item or of the defaults. Its canonical form is made once, for all fingerprints that include it. */
import { canonicalJson } from '../../system/json/canonical-json.ts';
import type { WrittenJson } from '../../system/json/json-reader.ts';
import { membersOf } from '../../system/json/members.ts';

export interface WrittenBody extends WrittenJson {
  /** The `canonicalJson` of its value. Absent if a number is unsafe, because it may have no such form. */
  readonly canonical?: string;
}

/** @param owner the parsed item or defaults */
export function withCanonical(written: WrittenJson | undefined, owner: unknown): WrittenBody | undefined {
  if (written === undefined || written.rounding === 'unsafe') return written;
  return { text: written.text, rounding: written.rounding, canonical: canonicalJson(membersOf(owner).body) };
}

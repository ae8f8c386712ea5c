/** The doubt about a write whose query has only empty cells. Many APIs read `DELETE /members?email=` as "all members". */
import { sentence } from '../../../system/text-file/sentence.ts';
import type { Calls } from '../calls/calls.ts';
import { digestOf } from '../calls/digest.ts';
import { keyNotSent, withKey } from '../submission/item-keys.ts';
import { notSentWords } from '../submission/not-sent.ts';
import { type Doubt, DoubtfulRows } from './doubt.ts';

/** undefined: the row needs no call. */
type Fate = 'withheld' | 'sent' | undefined;

export function lostFilterDoubts(
  { lostFilters, numberOf }: Calls,
  fateAt = (_index: number): Fate => (lostFilters?.isWithheld ? 'withheld' : 'sent'),
): Doubt[] {
  const rows = { withheld: new DoubtfulRows(), sent: new DoubtfulRows() };
  for (const index of lostFilters?.indexes ?? []) {
    const fate = fateAt(index);
    if (fate !== undefined) rows[fate].add(numberOf(index));
  }
  const { cause, remedy } = notSentWords.unfiltered;
  const option = { name: 'emptyQuery', values: ['send'] };
  return [
    ...rows.withheld.doubts({ cause: sentence`not sent, because ${cause}`, remedy, option, isWithheld: true }),
    ...rows.sent.doubts({ cause, remedy, option }),
  ];
}

/** For a submission without a plan. A withheld row becomes an item that the service rejects. */
export function withholdLostFilters(calls: Calls): Calls {
  const { lostFilters, sha256 } = calls;
  if (!lostFilters?.isWithheld) return calls;
  const { indexes } = lostFilters;
  async function* items() {
    let index = 0;
    for await (const text of calls.items()) {
      const key = indexes.has(index++) && keyNotSent('unfiltered', JSON.parse(text).idempotency_key);
      yield key ? withKey(text, key, { replaces: key }) : text;
    }
  }
  return { ...calls, items, lines: items, sha256: digestOf(`${sha256} unfiltered`) };
}

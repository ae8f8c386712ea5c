/** Judges a recovery by the API's ledger and by what the user wants. It knows no state of a job, and no rule of Sluice. */
import assert from 'node:assert/strict';
import type { Item } from './draw-case.ts';
import type { Script } from './script.ts';

interface Poll {
  readonly batch_id: string;
  readonly conclusion: string;
  readonly condition: { readonly state: string };
  readonly advice?: string;
}

/** Holds after each step. */
export function assertNoHarm({ api: { ledger }, case: drawn, batches }: Script, polls: readonly Poll[]): void {
  assert(drawn.method === 'PUT' || new Set(ledger).size === ledger.length, 'A call has taken effect twice.');
  for (const poll of polls) {
    const hasEffects = batches.get(poll.batch_id)!.every(({ name }) => ledger.includes(name));
    assert(hasEffects || !passes(poll), 'A batch passes without its effects.');
    assert.equal(poll.conclusion === 'success', passes(poll), 'The two tests of success disagree.');
  }
}

/** Holds when the advice asks for nothing more. */
export function assertRecovered(script: Script): void {
  const { ledger } = script.api;
  for (const item of script.case.items) {
    const later = laterItems(script, item);
    const lastWrite = ledger.findLast((name) => name === item.name || later.some((each) => each.name === name));
    assert(lastWrite !== item.name || !isOutdated(script, item), 'A record ends with an older value.');
    assert(later.length > 0 || !isMissing(script, item), `The advice ends without the effect of ${item.name}.`);
  }
}

/** The test of success in programs that do not know `conclusion`. */
function passes({ condition, advice }: Poll): boolean {
  return ['completed', 'cancelled'].includes(condition.state) && advice === undefined;
}

export function isWanted(script: Script, item: Item): boolean {
  return !script.givenUp.has(item) && !isOutdated(script, item);
}

export function isMissing(script: Script, item: Item): boolean {
  return isWanted(script, item) && !script.api.ledger.includes(item.name);
}

function isOutdated(script: Script, item: Item): boolean {
  return laterItems(script, item).some(({ name }) => script.api.ledger.includes(name));
}

export function laterItems(script: Script, item: Item): Item[] {
  return script.case.items.filter(({ record, name }) => record === item.record && name > item.name);
}

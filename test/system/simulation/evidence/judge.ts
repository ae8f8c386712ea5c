/** Compares the results that the application has read with the API's records. It reads no table of Sluice, and no attempt. */
import type { Result } from '../../../../src/client/index.ts';
import type { Judged } from '../service/judge-stories.ts';
import { followAdvice } from '../service/person.ts';
import { type Played, play, type Service } from '../service/story.ts';
import { type ApiRecord, RecordApi } from './api.ts';
import { type Call, type EvidenceScenario, storyOf } from './scenario.ts';

export async function judgeEvidence(
  service: Service,
  scenario: EvidenceScenario,
): Promise<Judged & Pick<RecordApi, 'records'>> {
  const api = new RecordApi(scenario);
  const { records } = api;
  const findRecord = (label: string) => records.find(({ call }) => call === Number(label));
  const played = await play(service, storyOf(scenario), api, (note) => followAdvice(service, findRecord, note));
  return { ...played, records, complaints: findComplaints(scenario, records, played.results) };
}

export function findComplaints(
  scenario: EvidenceScenario,
  records: readonly ApiRecord[],
  results: Played['results'],
): string[] {
  return scenario.calls.flatMap((call, index) => {
    const own = records.filter((record) => record.call === index);
    const seen = results.get(String(index))!;
    const complaints = [...checkEffect(call, own, seen), ...checkEnd(scenario, call, own, seen)];
    if (isOutOfOrder(scenario, index, records)) complaints.push('arrived after a later call of its ordering key');
    return complaints.map((text) => `${call.kind} ${index} ${text}`);
  });
}

function* checkEffect({ kind, shop }: Call, own: readonly ApiRecord[], seen: readonly Result[]) {
  const state = seen.at(-1)?.state;
  if (own.some((record) => record.shop !== shop)) yield 'is in another shop';
  if (state === 'succeeded' && own.length === 0) yield 'has succeeded without its effect';
  // A repeat of a PUT does no harm.
  if (kind === 'stock') return;
  if (own.length > 1) yield `exists ${own.length} times`;
  if (state === 'failed' && own.length > 0) yield 'has failed, but exists';
}

function* checkEnd(scenario: EvidenceScenario, call: Call, own: readonly ApiRecord[], seen: readonly Result[]) {
  const { state = 'unfinished', body, evidence } = seen.at(-1) ?? {};
  const isPatient = scenario.upstream.retry.for_s !== undefined;
  const wasHeld = seen.some((result) => result.state === 'held');
  if (wasHeld && isPatient && !mayNeedPerson(scenario, call)) yield 'has waited for a person';
  if (isPatient && seen.some((result) => result.state === 'failed')) yield 'has failed within for_s';
  if (state !== 'succeeded' && state !== 'failed') yield `is ${state} at the end`;
  if (state !== 'succeeded' || own.some(({ id }) => id === body?.id)) return;
  if (body !== null) yield 'has the answer of another call';
  else if (evidence === 'reconciled' ? scenario.asksWith.includes('lookups') : evidence !== 'receipt')
    yield 'has no answer';
}

function mayNeedPerson({ search, absentAfterS }: EvidenceScenario, { kind }: Call): boolean {
  if (kind !== 'order') return kind === 'refund';
  return absentAfterS === undefined || (search.kind !== 'exact' && search.kind !== 'single');
}

function isOutOfOrder({ calls }: EvidenceScenario, index: number, records: readonly ApiRecord[]): boolean {
  const { isOrdered = false, shop } = calls[index]!;
  const before = records.slice(0, records.findLastIndex(({ call }) => call === index) + 1);
  return (
    isOrdered &&
    before.some(({ call }) => call !== null && call > index && calls[call]!.isOrdered && calls[call]!.shop === shop)
  );
}

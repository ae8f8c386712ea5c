/** Says what the present definitions make of the stored responses of jobs. Only reads, so the advice can ask too. */
import type { Database } from '../../db/database.ts';
import { answerUtf8 } from '../../engine/decisions/outcome/answers/answer-text.ts';
import { forMethod } from '../../engine/decisions/outcome/rules.ts';
import { withListRules } from '../../engine/decisions/packs/element-answer.ts';
import { findPackEntry } from '../../engine/decisions/packs/pack-element.ts';
import { readResults } from '../../engine/decisions/packs/read-results.ts';
import { fateOf, refusalText } from '../../engine/decisions/packs/table.ts';
import { readDefinitions } from '../../engine/io/definitions/stored-definitions.ts';
import type { Upstream } from '../../engine/model/definitions/definitions.ts';
import { listsDecideAt, type PackEntry, type ResultList } from '../../engine/model/definitions/pack-entry.ts';
import type { RunSettings } from '../../engine/model/definitions/run-settings.ts';
import { isCallback } from '../../engine/model/jobs/callback.ts';
import { LongWork } from '../../system/clock.ts';
import { type Judgement, judgeAnswer, missingOf, type StoredResponse } from './judge-answer.ts';
import { bodyOf, findBeyondHold, readLastResponses } from './queries.ts';

/** Fields that take the place of the stored ones, for the upstream with this name. */
type SettingsOf = (upstream: string) => Partial<Upstream & RunSettings> | undefined;

/** The jobs that a new judgement would change. */
export async function findChangedByJudgement(
  database: Database,
  tenant: string,
  jobIds: readonly string[],
  settingsOf?: SettingsOf,
): Promise<Set<string>> {
  const results = jobIds.length === 0 ? [] : await judgeResponses(database, tenant, jobIds, settingsOf);
  const verdicts = results.filter((each) => typeof each === 'object');
  const toHold = verdicts.filter(({ to }) => to === 'held').map(({ jobId }) => jobId);
  const staying = await findBeyondHold(database, toHold);
  return new Set(verdicts.map(({ jobId }) => jobId).filter((id) => !staying.has(id)));
}

/** Pass at most a few hundred jobs. One that no response has decided is left out. */
export async function judgeResponses(
  database: Database,
  tenant: string,
  jobIds: readonly string[],
  settingsOf?: SettingsOf,
): Promise<Judgement[]> {
  const rows = await readLastResponses(database, tenant, jobIds);
  const definitions = await readDefinitions(database, 'upstreams', [...new Set(rows.map((row) => row.upstream))]);
  const upstreams = new Map<string, Upstream>();
  for (const [name, definition] of definitions) upstreams.set(name, { ...definition, ...settingsOf?.(name) });
  return new LongWork().map(rows, async (row) => {
    const upstream = upstreams.get(row.upstream);
    // Rules do not apply to callbacks.
    if (upstream === undefined || isCallback(row)) return 'unchanged';
    return (row.inPack === null ? judgeAnswer : judgeInPack)(
      row,
      await bodyOf(database, row),
      forMethod(upstream, row.method),
    );
  });
}

/**
 * Judges the stored answer of a job that was sent in a pack. It chooses the rules as `engine/decisions/packs/decide-pack.ts` does for a live
 * response, and `judge-answer.ts` applies them.
 *
 * Invariants:
 * - The rules of the upstream never judge an element, nor a response whose lists have elements.
 * - Only a rule or a list can make a job succeed. The status cannot.
 *
 * Returns `unclear` also if the definition no longer has the entry or the list. @param body null: none is stored
 */
async function judgeInPack(
  stored: StoredResponse,
  body: Buffer | null,
  upstream: Upstream & RunSettings,
): Promise<Judgement> {
  const { path, list } = stored.inPack!;
  const entry = findPackEntry(upstream.packs, { method: stored.method, path });
  if (entry === undefined) return 'unclear';
  // No method makes an element safe to repeat, so a success that is refused now is held.
  const member = { ...stored, isUnsafeCall: true };
  if (list === null) return judgeWhole(member, body, upstream, entry);
  const lists = entry.results.filter((each) => each.list === list);
  return lists.length === 1 ? judgeElement(member, body, upstream, lists[0]!) : 'unclear';
}

async function judgeElement(
  stored: StoredResponse,
  body: Buffer | null,
  upstream: Upstream & RunSettings,
  list: ResultList,
): Promise<Judgement> {
  const judged = await judgeAnswer(stored, body, withListRules(upstream, list), list.rules?.length ?? 0);
  // The `rule` of an attempt counts the rules of the upstream.
  return typeof judged === 'string' ? judged : { ...judged, rule: null };
}

async function judgeWhole(
  stored: StoredResponse,
  body: Buffer | null,
  upstream: Upstream & RunSettings,
  entry: PackEntry,
): Promise<Judgement> {
  const { status, contentType } = stored;
  const { size } = stored.inPack!;
  const isWhole = body !== null && missingOf(stored, body) === null;
  const text = isWhole ? answerUtf8(body, contentType ?? 'application/json') : null;
  // The other jobs of the pack are not known here, so any element may report a success.
  const { mayHaveElements } = readResults(entry, [], text);
  const judged = await judgeAnswer(stored, body, upstream, upstream.rules.length, (reading) => {
    // A new judgement makes no call, so a job that would split is held.
    const member = { isRepeatable: false, isSealed: false, splitOn: entry.split_on };
    const fate = fateOf({ ...reading, reportsSuccess: mayHaveElements }, member);
    return size === 1 || fate === 'as_the_call' ? reading : { ...reading, meaning: 'hold', unmet: refusalText(size) };
  });
  if (typeof judged === 'string') return judged;
  if (judged.to === 'succeeded' && judged.from !== 'succeeded' && judged.rule === null) return 'unchanged';
  if (!mayHaveElements || !listsDecideAt(entry, status)) return judged;
  return isWhole ? 'unchanged' : 'unclear';
}

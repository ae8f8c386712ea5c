/**
 * Finds each job's own result in the response to a pack. Suppose that the pack has the records `a`, `b` and `c`, and
 * gets `{"results": [{"id": "a"}], "errors": [{"id": "b"}]}`. The upstream's entry of `packs` says what each list
 * means. So `a` gets its element with `success`, and `b` with `fail`. No list names `c`, so its outcome is unknown
 * (`doubt`), unless the entry has `"unlisted": "success"`. Pure.
 *
 * Invariant: a job gets an element only if that element names it, by its key, its index or its position.
 */
import { asKey, jsonAt, jsonElements, jsonMatches } from '../../../system/json/json-spans.ts';
import { isByPosition, type PackEntry, type ResultList } from '../../model/definitions/pack-entry.ts';
import { applyRules, asJudged } from '../outcome/rules.ts';
import { packKeyOf } from './pack-element.ts';

export interface Element {
  readonly kind: 'element';
  readonly list: ResultList;
  /** A part of the body. */
  readonly bytes: Buffer;
  readonly meaning: ResultList['then'];
}

/** `unlisted`: no list names the job, and the entry says that it has then succeeded. */
type JobResult = Element | { readonly kind: 'unlisted' } | Doubt;

interface Doubt {
  readonly kind: 'doubt';
  readonly why: string;
  /** An element names the job with another result than `success`. */
  readonly isRefused?: boolean;
}

export interface PackResults {
  /** In the order of the pack. */
  readonly jobs: readonly JobResult[];
  /** The lists say something about single jobs. Otherwise, the response may be about the call as a whole. */
  readonly isAboutJobs: boolean;
  /** The lists have elements, even if these name no job, or the body cannot be read and may have some. */
  readonly mayHaveElements: boolean;
  /** At least one element reports a success. */
  readonly reportsSuccess: boolean;
}

/**
 * The most references to jobs that are read in one response, which bounds its memory. That is over twenty for each job
 * of the largest pack.
 */
const maxNames = 50_000;

/**
 * The entry. In `entry.results`, each list of the response says how its elements name their jobs: by a key such as
 * `id`, by an index, or by their position. Its `then` or `rules` say what an element means.
 * @param sent the records of the request, in their order
 * @param body as UTF-8; null: it is not complete, or not valid in its charset
 */
export function readResults(entry: PackEntry, sent: readonly Buffer[], body: Buffer | null): PackResults {
  const seen = { isAboutJobs: false, mayHaveElements: false, reportsSuccess: false };
  const allInDoubt = (why: string, mayHaveElements: boolean): PackResults => ({
    ...seen,
    mayHaveElements,
    jobs: sent.map(() => ({ kind: 'doubt', why })),
  });
  const hasLists = entry.results.length > 0;
  if (body === null) return allInDoubt('the response is too long or cannot be read', hasLists);
  const pointers = entry.results.map(({ list }) => list);
  const start = body.toString('utf8', 0, 100).trim();
  const arrays = body.length < 100 && start === '' ? [] : jsonAt(body, pointers);
  if (arrays === null) return allInDoubt('the response is not JSON', hasLists && /^[[{]/.test(start));

  // Collect for each job the elements that name it. A *stray* is a result that names no job. A *misfit* is a list whose
  // length or order differs from the request, so that its positions cannot be trusted.
  const named = sent.map((): Element[] => []);
  let namesLeft = maxNames;
  let hasStray = false;
  let misfit: string | undefined;
  for (const [nth, list] of entry.results.entries()) {
    const array = arrays[nth];
    const isArray = array?.[0] === 0x5b; // `[`
    const elements = isArray ? jsonElements(array, namesLeft) : [];
    const tooLong = `the list "${list.list}" of the response has too many elements`;
    if (elements === null) return allInDoubt(tooLong, true);
    hasStray ||= array !== undefined && !isArray && array.toString() !== 'null';
    seen.mayHaveElements ||= elements.length > 0;
    if (isByPosition(list) && elements.length !== sent.length) {
      misfit ??= `the list "${list.list}" of the response has ${elements.length} elements for ${sent.length} jobs`;
      seen.isAboutJobs ||= elements.length > 0;
      // It may be a list of errors about the call, so only a rule finds a success in it.
      seen.reportsSuccess ||= elements.some((bytes) => ruleFor(list, bytes)?.then === 'success');
      continue;
    }
    if (list.echoes?.some((pointer) => echoesAnother(pointer, sent, elements)))
      misfit ??= `the list "${list.list}" of the response has another order than the request`;
    const key = list.key === undefined || elements.length === 0 ? undefined : (list.request_key ?? entry.key);
    const positions = positionsByKey(sent.map((element) => packKeyOf(element, { key })));
    for (const [at, bytes] of elements.entries()) {
      const jobs = jobsNamedBy(bytes, at, list, positions)?.map((position) => named[position ?? -1]);
      namesLeft -= jobs?.length || 1;
      if (jobs === undefined || namesLeft < 0) return allInDoubt(tooLong, true);
      hasStray ||= jobs.length === 0 || jobs.includes(undefined);
      const meaning = (ruleFor(list, bytes) ?? list).then;
      for (const job of jobs.filter((each) => each !== undefined)) {
        job.push({ kind: 'element', list, bytes, meaning });
        seen.isAboutJobs = true;
        seen.reportsSuccess ||= meaning === 'success';
      }
    }
  }
  // After a misfit, all jobs are in doubt. After a stray, a job without an element is in doubt, because the stray may
  // be its error.
  if (misfit !== undefined) return allInDoubt(misfit, seen.mayHaveElements);
  const why = `the response has no result for this job${hasStray ? ', but one that names no job' : ''}`;
  const unlisted: JobResult = entry.unlisted === 'success' && !hasStray ? { kind: 'unlisted' } : { kind: 'doubt', why };
  return { ...seen, jobs: named.map((elements) => (elements.length === 0 ? unlisted : onlyResultOf(elements))) };
}

/**
 * Detects a reordered list. The API repeats a value of each record at this pointer, such as `/email`. If the first
 * result has the second record's email, the positions cannot be trusted.
 */
function echoesAnother(pointer: string, sent: readonly Buffer[], results: readonly Buffer[]): boolean {
  const echoOf = (json: Buffer) => asKey(jsonAt(json, [pointer])?.[0]);
  const own = sent.map(echoOf);
  const all = new Set(own);
  return results.map(echoOf).some((value, at) => !!value && value !== own[at] && all.has(value));
}

/** Maps each key to the position of its job in the pack. A key that two jobs share maps to undefined. */
function positionsByKey(keys: readonly (string | null)[]): ReadonlyMap<string | null, number | undefined> {
  const positions = new Map<string | null, number | undefined>([[null, undefined]]);
  for (const [position, key] of keys.entries()) positions.set(key, positions.has(key) ? undefined : position);
  return positions;
}

/**
 * The positions of the jobs that an element names, with undefined for a key or index that names none. The whole result
 * is undefined if the element has too many names.
 */
function jobsNamedBy(
  element: Buffer,
  at: number,
  { key, index }: ResultList,
  positions: ReturnType<typeof positionsByKey>,
): (number | undefined)[] | undefined {
  const pointer = key ?? index;
  if (pointer === undefined) return [at];
  return jsonMatches(element, pointer, maxNames)
    ?.map(asKey)
    .map((value) => (key !== undefined ? positions.get(value) : /^\d+$/.test(value ?? '') ? Number(value) : undefined));
}

/**
 * One result for a job that several elements name. Of two errors with the same meaning, the first counts. Different
 * meanings leave the job in doubt. So do two different successes, because one may belong to another job.
 */
function onlyResultOf([first, ...others]: readonly Element[]): JobResult {
  const isRefused = [first!, ...others].some(({ meaning }) => meaning !== 'success');
  if (others.length === 0) return first!;
  const { meaning } = first!;
  const agrees = (other: Element) =>
    other.meaning === meaning && (meaning !== 'success' || other.bytes.equals(first!.bytes));
  return others.every(agrees)
    ? first!
    : { kind: 'doubt', why: 'the response has different results for this job', isRefused };
}

function ruleFor({ rules = [] }: ResultList, element: Buffer): Pick<ResultList, 'then'> | undefined {
  return applyRules(rules, asJudged(element))?.rule;
}

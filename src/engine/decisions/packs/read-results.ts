/**
 * Finds the element of each job in the response to a pack. Pure.
 *
 * Invariant: a job gets an element only if that element names it, by its key, its index or its position.
 */
import { parseJson } from '../../../system/json/json-pointer.ts';
import { asKey, jsonAt, jsonElements, jsonMatches } from '../../../system/json/json-spans.ts';
import type { PackEntry, ResultList } from '../../model/definitions/pack-entry.ts';
import { maxParsedBytes } from '../outcome/answer-json.ts';
import { matchesBody } from '../outcome/conditions.ts';

export interface Element {
  readonly kind: 'element';
  readonly list: ResultList;
  /** A part of the body. */
  readonly bytes: Buffer;
}

/** `unlisted`: no list names the job, and the entry says that it has then succeeded. */
export type JobResult = Element | { readonly kind: 'unlisted' } | { readonly kind: 'doubt'; readonly why: string };

export interface PackResults {
  /** In the order of the pack. */
  readonly jobs: readonly JobResult[];
  /** The lists say something about single jobs. Otherwise, the response may be about the call as a whole. */
  readonly isAboutJobs: boolean;
}

/**
 * @param keys of the jobs in their order (`packKeyOf`)
 * @param body as UTF-8; null: it is not complete, or not valid in its charset
 */
export function readResults(entry: PackEntry, keys: readonly (string | null)[], body: Buffer | null): PackResults {
  const allInDoubt = (why: string, isAboutJobs: boolean): PackResults => ({
    jobs: keys.map(() => ({ kind: 'doubt', why })),
    isAboutJobs,
  });
  if (body === null) return allInDoubt('the response is too long or cannot be read', false);
  const pointers = entry.results.map(({ list }) => list);
  const isEmpty = body.length < 100 && body.toString().trim() === '';
  const arrays = isEmpty ? [] : jsonAt(body, pointers);
  if (arrays === null) return allInDoubt('the response is not JSON', false);

  const positions = positionsByKey(keys);
  const named = keys.map((): Element[] => []);
  let hasStray = false;
  let wrongLength: string | undefined;
  let isAboutJobs = false;
  for (const [nth, list] of entry.results.entries()) {
    const array = arrays[nth];
    const elements = (array && jsonElements(array)) ?? [];
    hasStray ||= array !== undefined && array[0] !== 0x5b && array.toString() !== 'null';
    if (list.key === undefined && list.index === undefined && elements.length !== keys.length) {
      wrongLength ??= `the list "${list.list}" of the response has ${elements.length} elements for ${keys.length} jobs`;
      isAboutJobs ||= elements.length > 0;
      continue;
    }
    for (const [at, bytes] of elements.entries()) {
      const jobs = jobsNamedBy(bytes, at, list, positions).map((position) => named[position ?? -1]);
      hasStray ||= jobs.length === 0 || jobs.includes(undefined);
      for (const job of jobs) job?.push({ kind: 'element', list, bytes });
    }
  }
  isAboutJobs ||= named.some((elements) => elements.length > 0);
  if (wrongLength !== undefined) return allInDoubt(wrongLength, isAboutJobs);
  const unlisted: JobResult =
    entry.unlisted === 'success' && !hasStray
      ? { kind: 'unlisted' }
      : {
          kind: 'doubt',
          why: `the response has no result for this job${hasStray ? ', but one that names no job' : ''}`,
        };
  return { jobs: named.map((elements) => (elements.length === 0 ? unlisted : onlyResultOf(elements))), isAboutJobs };
}

/** A key that two jobs have names neither. */
function positionsByKey(keys: readonly (string | null)[]): ReadonlyMap<string | null, number | undefined> {
  const positions = new Map<string | null, number | undefined>([[null, undefined]]);
  for (const [position, key] of keys.entries()) positions.set(key, positions.has(key) ? undefined : position);
  return positions;
}

/** The positions of the jobs. undefined: a value that names none. */
function jobsNamedBy(
  element: Buffer,
  at: number,
  { key, index }: ResultList,
  positions: ReturnType<typeof positionsByKey>,
): (number | undefined)[] {
  const pointer = key ?? index;
  if (pointer === undefined) return [at];
  return jsonMatches(element, pointer)
    .map(asKey)
    .map((value) => (key !== undefined ? positions.get(value) : /^\d+$/.test(value ?? '') ? Number(value) : undefined));
}

/** An API may report several errors for one element. But of two successes, one may belong to another job. */
function onlyResultOf([first, ...others]: readonly Element[]): JobResult {
  if (first!.list.rules?.length && first!.bytes.length > maxParsedBytes)
    return { kind: 'doubt', why: 'the result of this job is too long for the rules of its list' };
  if (others.length === 0) return first!;
  const meaning = meaningOf(first!);
  const agrees = (other: Element) =>
    meaningOf(other) === meaning && (meaning !== 'success' || other.bytes.equals(first!.bytes));
  return others.every(agrees) ? first! : { kind: 'doubt', why: 'the response has different results for this job' };
}

function meaningOf({ list, bytes }: Element): ResultList['then'] {
  const json = parseJson(bytes.toString());
  return (list.rules?.find(({ body }) => matchesBody(body, json)) ?? list).then;
}

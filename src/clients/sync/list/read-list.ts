/**
 * Fetches all pages of an API's records for `sluice sync --list`, and checks that none is missing, because the sync
 * could create a missed record a second time. For example, the fetch fails if `X-Total-Count` says 500 and the pages
 * end after 100 records, or if a page keeps coming twice. Each record is compared with its row when it arrives, so only
 * its key, its id and its differences stay in memory.
 *
 * `readList` is the entry, and `readOnce` has the loop over the pages. The functions after it mostly word its errors.
 */

import { namesFurtherPage, placeOfPage } from '../../../engine/decisions/outcome/lookups/further-page.ts';
import { counted } from '../../../system/counted.ts';
import { quoted } from '../../../system/errors.ts';
import { valueAt } from '../../../system/json/json-pointer.ts';
import { shortMessage } from '../../commands/failure-lines.ts';
import type { ProgressView } from '../../commands/progress-view.ts';
import type { AnswerText } from '../../library/index.ts';
import { digestOf } from '../../spreadsheet/calls/digest.ts';
import { RowProblem } from '../../spreadsheet/calls/problems.ts';
import { pointerTo } from '../members.ts';
import type { SyncOptions } from '../options.ts';
import type { Parts } from '../parts.ts';
import type { Read } from '../reads.ts';
import { isObject, type Json, type JsonObject, textOf } from './exact-json.ts';
import { failedRead, ListError } from './list-error.ts';
import { fill } from './listed-members.ts';
import { toListed } from './listed-record.ts';
import type { ListedRecord } from './match-keys.ts';
import { hasOnlySuspectRecords, type Identifiers, idIn, keyPointerIn, type Page, readPage } from './page.ts';
import { nextPath, type Paging, pagingAdvice, pathOfPageZero } from './paging.ts';

export interface Listing {
  /** By id, or by a digest of the record if it has no id. */
  readonly records: ReadonlyMap<string, ListedRecord>;
  readonly pages: number;
  /** The JSON pointer of the records in a page, such as `/data`. */
  readonly pointer?: string | undefined;
  /** The JSON pointer of the key in a record, such as `/sku`, from the first record that has a key. */
  readonly keyPointer?: string | undefined;
  /** An example record: the one that has the most of the JSON members that an update sends. */
  readonly sample?: JsonObject | undefined;
  /** A member such as `"total": 500` beside the records. It may be no count of records, but a sum of money. */
  readonly statedTotal: StatedTotal | undefined;
}

export interface ListReader extends Pick<Parts, 'source' | 'ledger' | 'requests' | 'reads'> {
  readonly paging: Paging;
  readonly options: SyncOptions;
  readonly view: ProgressView;
}

interface RecordNames {
  readonly keyPointerOf: (record: JsonObject) => string;
  readonly keyOf: (record: JsonObject) => string | undefined;
  readonly identifiers: Identifiers;
}

/** A filter can empty some pages, but a feed of changes has no last one. */
const maxEmptyPages = 100;
const maxShownLength = 500;
const maxShownMembers = 30;
const silentCut =
  'Many servers cut a list without any sign, such as at 100 records, and the sync would create the others again. So look the paging up in the documentation of the API.';
const noPaging = 'Only if the API never cuts its list, see --next in sluice sync --help.';

interface StatedTotal {
  readonly pointer: string;
  readonly count: number;
}

/** Names are compared in lower case, and with only their letters. */
const namesTotal =
  /^(?:(?:odata|records?|items?)?count|total(?:count|results|items|records|elements|entries|rows|size)?)$/;

/** Throws a ListError. */
export async function readList(reader: ListReader): Promise<Listing> {
  try {
    // A record that is created during a reading can push another into the next page.
    const first = await readOnce(reader);
    const listing = first instanceof ListError ? await readOnce(reader) : first;
    if (listing instanceof ListError) throw listing;
    return listing;
  } catch (error) {
    throw error instanceof RowProblem ? new ListError('options', `the next page: ${error.message}.`) : error;
  } finally {
    reader.view.end();
  }
}

/**
 * `{page}` starts at 1, so it skips a page if the API counts from 0. Returns the id, or else the key, of each record on
 * page 0. An API that counts from 1 may answer anything there, so the GET gets few attempts, and a failure is ignored.
 */
export async function readPageZero(reader: ListReader, first: Listing): Promise<string[]> {
  const path = pathOfPageZero(reader.paging);
  const [read] = path === undefined ? [] : await reader.reads.get([path]);
  if (read?.line === undefined) return [];
  const { identifiers } = namesOfRecords(reader);
  try {
    if (read.is !== 'found' && !hasOnlySuspectRecords(read.line, first.pointer, identifiers)) return [];
    return readPage(read.line, first.pointer, identifiers).records.flatMap((record) => identifiers(record)[0] ?? []);
  } catch (error) {
    if (error instanceof ListError) return [];
    throw error;
  }
}

/**
 * Reads all pages once. If a record or a page comes twice, the order is unstable and may hide other records. That error
 * is returned instead of thrown, so that the caller can try again.
 */
async function readOnce(reader: ListReader): Promise<Listing | ListError> {
  const { paging, options, requests, view } = reader;
  const records = new Map<string, ListedRecord>();
  const paths = new Set<string>();
  const totals = new StatedTotals();
  let pointer = options.listItems;
  let first: { line: AnswerText; page: Page } | undefined;
  let fullest: { record: JsonObject; members: number } | undefined;
  let emptyPages = 0;
  let keyPointer: string | undefined;
  /** Whether the page before says that it is the last. Some APIs say so on each page, so the next one is still read. */
  let isAfterLast = false;
  /** Records have followed a page that said it was the last, so that sign is ignored from then on. */
  let hasFalseLast = false;
  const { keyPointerOf, keyOf, identifiers } = namesOfRecords(reader);
  const show = (rest = ''): void =>
    view.show(records.size, null, `records listed in ${counted(paths.size, 'page')}${rest}`);
  /** The lowest `X-Total-Count` of all pages, because records can be deleted meanwhile. */
  let total = Number.POSITIVE_INFINITY;
  for (let path: string | undefined = paging.firstPath; path !== undefined;) {
    // Fetch the page. A 400 or 404 after the last page just ends the list.
    const read = await reader.reads.getPage(path, (failure) => show(`; waiting for the next one (${failure})`));
    if (isAfterLast && isRefused(read)) break;
    // `line` has the response. A 200 that looks like an error is still used if only its records make it look so.
    const { line } = read;
    if (line === undefined || (read.is !== 'found' && !hasOnlySuspectRecords(line, pointer, identifiers)))
      throw failedPage(path, read, paths.size, paging);
    paths.add(path);
    const page = readPage(line, pointer, identifiers);
    // The user has not said how the API pages. The first page was fetched only so that the error can describe it.
    if (paging.is === 'unnamed')
      throw new ListError(
        'options',
        `its paging is not named. ${describePaging(line, page)} ${silentCut} ${pagingAdvice} ${noPaging}`,
      );
    first ??= { line, page };
    total = Math.min(total, Number(line.answer.headers['x-total-count'] ?? total));
    // Note any total in the rest of the body (`beside`). With paging such as `?after={last_id}`, only the first page
    // has the whole total, because a later one counts only the records behind that id.
    if (paging.is !== 'last_id' || paths.size === 1) totals.note(page.beside);
    // Keep the key, id and differences of each record. `fills` has one letter for each member that an update sends.
    const before = records.size;
    for (const record of page.records) {
      const name = identityOf(record, reader);
      const listed = toListed(record, reader);
      records.set(name, listed);
      const members = listed.fills!.replaceAll(fill.missing, '').length;
      if (members > (fullest?.members ?? -1)) fullest = { record, members };
    }
    // Check for repeats, and for signs of the end.
    const isEmpty = page.records.length === 0;
    const isRepeated = !isEmpty && records.size === before;
    if (isRepeated && isAfterLast) break;
    if (isRepeated) return repeatedPage();
    if (records.size < before + page.records.length) return repeatedRecord();
    if (!isEmpty) pointer = page.pointer;
    keyPointer ??= page.records.filter(keyOf).map(keyPointerOf)[0];
    hasFalseLast ||= isAfterLast && !isEmpty;
    isAfterLast = !hasFalseLast && placeOfPage(line.answer.headers, page.beside) === 'last';
    emptyPages = isEmpty ? emptyPages + 1 : 0;
    if (emptyPages === maxEmptyPages) throw new ListError('options', 'its empty pages do not end. Check --next.');
    show();

    // Find the next page.
    const lastId = isEmpty ? undefined : idIn(page.records.at(-1)!, requests.idPlaces);
    const { link } = line.answer.headers;
    path = nextPath(paging, { pages: paths.size, records: records.size, isEmpty, lastId, link, body: page.body });
    if (path === undefined || !paths.has(path)) continue;
    // Some APIs end a list with an empty page that repeats its cursor.
    if (!isEmpty && !isAfterLast) return repeatedPage();
    path = undefined;
  }
  // The list has ended. Check that it is whole: it must not lack a full page of the records that `X-Total-Count`
  // promises. Then check that its records have keys.
  if (records.size === first!.page.records.length) refuseLostPages(first!.line, first!.page, paths.size);
  else if (Number.isFinite(total) && total - records.size >= Math.max(1, first!.page.records.length)) {
    const advice = 'If its pages count from 0, use {page-1}.';
    throw new ListError('options', `it has only ${records.size} of the ${total} records of X-Total-Count. ${advice}`);
  }
  if (records.size > 0 && ![...records.values()].some(({ key }) => key !== undefined)) {
    const place = options.listKey ?? `/${options.keyColumn}`;
    const advice = `One has ${describeMembers(fullest!.record)}. Name the key's place with --list-key POINTER.`;
    throw new ListError('options', `no record has a key at ${place}. ${advice}`);
  }
  return { records, pages: paths.size, pointer, keyPointer, sample: fullest?.record, statedTotal: totals.highest() };
}

function namesOfRecords({ options, requests }: ListReader): RecordNames {
  const keyPointerOf = (record: JsonObject): string => options.listKey ?? keyPointerIn(record, options.keyColumn);
  const keyOf = (record: JsonObject): string | undefined => textOf(valueAt(record, keyPointerOf(record)));
  const identifiers: Identifiers = (record) => [idIn(record, requests.idPlaces) ?? [], keyOf(record) ?? []].flat();
  return { keyPointerOf, keyOf, identifiers };
}

function isRefused({ status }: Read): boolean {
  return status === 400 || status === 404;
}

function failedPage(path: string, read: Read, earlierPages: number, paging: Paging): ListError {
  const error = failedRead(path, read);
  if (!isRefused(read)) return error;
  if (earlierPages === 0) return new ListError('options', `${error.message} Check --list.`);
  if (paging.is !== 'page') return error;
  const advice = 'If the API refuses the page after its last one, use --next link or --next POINTER instead of {page}.';
  return new ListError('options', `${error.message} ${advice}`);
}

function identityOf(record: JsonObject, { requests, paging }: ListReader): string {
  const id = idIn(record, requests.idPlaces);
  if (id !== undefined) return id;
  if (!requests.needsIds && paging.is !== 'last_id') return digestOf(JSON.stringify(record));
  const places = requests.idPlaces.flatMap((place) => ('path' in place ? place.path.reduce(pointerTo, '') : []));
  throw new ListError(
    'options',
    `a record has no id${places.length === 0 ? '' : ` at ${places.join(' or ')}`}. It has ${describeMembers(record)}. Add --id POINTER with the one that a record's path takes. If the answer to a create has the id elsewhere, give an --id for each place.`,
  );
}

/** Without values, which may be secret. Names that end in `id` come first, because a long list is cut. */
function describeMembers(record: JsonObject): string {
  const pointersIn = (value: Json, pointer: string): string[] => {
    if (!isObject(value)) return textOf(value) === undefined ? [] : [pointer];
    return Object.entries(value).flatMap(([name, inner]) => pointersIn(inner, pointerTo(pointer, name)));
  };
  const pointers = pointersIn(record, '').toSorted((a, b) => +/id$/i.test(b) - +/id$/i.test(a));
  const rest = pointers.length > maxShownMembers ? `, and ${pointers.length - maxShownMembers} more` : '';
  return pointers.length === 0
    ? 'no text or number'
    : `the members ${pointers.slice(0, maxShownMembers).map(quoted).join(', ')}${rest}`;
}

/** Throws if all records came from the first page, although that page says that there are more. */
function refuseLostPages(line: AnswerText, page: Page, pages: number): void {
  const { headers } = line.answer;
  const hasMore = Number(headers['x-total-count']) > page.records.length;
  // A link to a further page proves nothing if that page was read and was empty.
  if (!hasMore && (pages > 1 || !namesFurtherPage(headers, page.beside))) return;
  const cause = 'it ends with its first page, but that says that there are more.';
  throw new ListError('options', `${cause} ${describePaging(line, page)} ${pagingAdvice}`);
}

function describePaging({ answer: { headers } }: AnswerText, page: Page): string {
  const beside = JSON.stringify(page.beside ?? {}, (_, value: unknown) =>
    typeof value === 'string' ? shortMessage(value) : value,
  );
  const total = headers['x-total-count'] === undefined ? '' : `X-Total-Count: ${headers['x-total-count']}, `;
  const link = headers.link === undefined ? 'no Link header' : `Link: ${headers.link.slice(0, maxShownLength)}`;
  return `The first page has ${counted(page.records.length, 'record')}, ${total}${link}, and these members beside its records: ${beside.slice(0, maxShownLength)}.`;
}

function repeatedPage(): ListError {
  return new ListError('options', 'a page has come twice. Check the paging in --list and --next, and --id.');
}

function repeatedRecord(): ListError {
  return new ListError('time', 'a record has come twice, so others may be hidden. In --list, ask for an order by id.');
}

/**
 * Finds the total that an API states in the pages of its list, such as the 7 in `{"total":7,"data":[…]}`. If
 * `sluice sync --list` has fetched only four records, the paging is probably wrong, and a first run stops before it
 * creates the other three again.
 */
class StatedTotals {
  /** The total at each JSON pointer. If pages disagree, the lowest counts, because records can be deleted meanwhile. */
  readonly #counts = new Map<string, number>();

  /**
   * Notes each member, at any depth, that has a name like `total` and a whole number.
   * @param beside a page without its records
   */
  note(beside: unknown, parent = ''): void {
    for (const [name, value] of isObject(beside) ? Object.entries(beside) : []) {
      const pointer = pointerTo(parent, name);
      this.note(value, pointer);
      if (typeof value === 'object') continue;
      if (!namesTotal.test(name.toLowerCase().replace(/[^a-z]/g, '')) || !/^\d+$/.test(String(value))) continue;
      this.#counts.set(pointer, Math.min(Number(value), this.#counts.get(pointer) ?? Number.POSITIVE_INFINITY));
    }
  }

  /** In `{"count":4,"total":7}`, `count` covers only one page. So the highest number is taken as the total. */
  highest(): StatedTotal | undefined {
    return [...this.#counts].map(([pointer, count]) => ({ pointer, count })).sort((a, b) => b.count - a.count)[0];
  }
}

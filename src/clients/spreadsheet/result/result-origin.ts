/**
 * `sluice run` writes its results into a copy of the table, as a group of columns: `state`, `status`, `message`, and
 * any values from the answers (`--add`). That copy can be the input of another run, which adds its own group.
 *
 * `originOf` decides which run wrote the last group, if the service has no record of that run. The evidence is the jobs
 * that `matched-jobs.ts` has paired with the rows. Suppose that the row of Ada shows `succeeded`, and the user runs the
 * table with `POST /invoices`:
 * - `same`: her job was a `POST /invoices`, so the state is about this call, which must not be repeated.
 * - `other`: her job was a `POST /customers`, so the invoice is still to be sent.
 * - `unknown`: there is too little evidence.
 *
 * A wrong `other` would repeat a POST. So it needs a job whose state, status and answer explain the cells of its row.
 */
import { fitsPattern, pathPattern } from '../calls/path-pattern.ts';
import { isRounded } from '../objections/row-objections.ts';
import { isBlank } from '../table/table.ts';
import { type MatchedJob, pathParts, plainValue } from './matched-jobs.ts';
import { type OwnColumns, type ResultInput, stateIn, statusIn } from './own-columns.ts';

interface Operation {
  readonly method: string;
  /** A template. */
  readonly path: string;
  readonly upstream: string | undefined;
  readonly partitionKey: string | undefined;
}

interface Origin {
  readonly origin: ResultInput['origin'];
  /** The jobs of the run that wrote the columns. */
  readonly jobs: readonly MatchedJob[];
}

const unfinished = ['scheduled', 'ready', 'running', 'held'];
/** A value that two tables hardly share by chance: an email address, or six or more characters with a digit. */
const rareValue = /@|^(?=.*\d).{6}/;

/** @param ranThisFile whether the batch of this job had a file with the name of the input */
export async function originOf(
  matched: readonly MatchedJob[],
  own: OwnColumns,
  operation: Operation,
  ranThisFile: (job: MatchedJob) => Promise<boolean>,
): Promise<Origin> {
  const pattern = pathPattern(operation.path);
  // Sort the jobs that can have written the states by method and path, oldest first. `ours` has the jobs with the
  // method and path of this run.
  const ours: MatchedJob[] = [];
  const byOperation = new Map<string, MatchedJob[]>();
  for (const each of matched.toSorted((a, b) => Date.parse(a.job.created_at) - Date.parse(b.job.created_at))) {
    const { method, path, upstream, partition_key } = each.job;
    if (method === operation.method && fitsPattern(path, pattern)) {
      // A POST to another host or account is another call. The ids that it has returned must not be overwritten.
      const isElsewhere = upstream !== operation.upstream || partition_key !== (operation.partitionKey || null);
      if ((method === 'POST' && isElsewhere) || !fits(each, own)) continue;
      ours.push(each);
      byOperation.set('', ours);
    } else if (explains(each, own)) {
      const cells = each.row.cells.map(plainValue);
      // Blank the row's values in the path, so that `/customers/7` and `/customers/8` count as one path.
      const name = JSON.stringify([method, pathParts(path).map((part) => (cells.includes(part) ? '' : part))]);
      byOperation.set(name, [...(byOperation.get(name) ?? []), each]);
    }
  }
  // Each method and path adds one group of columns, in the order of their first runs. So in a table with two groups,
  // the second method and path wrote the last group.
  const jobs = [...byOperation.values()].slice(0, own.groups).at(-1);
  if (jobs === undefined) return { origin: 'unknown', jobs: [] };
  if (jobs === ours) return { origin: 'same', jobs };
  // Exception: `ours` ran later, but added no group. That happens if both runs started from the original table, and
  // each wrote its own output. So if `ours` read a file with another name than this one, this file counts as its
  // output.
  const isLater = [...byOperation.values()].indexOf(ours) >= own.groups;
  return isLater && !(await ranThisFile(ours[0]!)) ? { origin: 'same', jobs: ours } : { origin: 'other', jobs };
}

/**
 * Decides whether a column after `state`, `status` and `message` was filled by an earlier `--add` or by the user. A
 * column of `--add` has values from the jobs' answers. undefined: the jobs do not show it.
 */
export function fillerOf(at: number, name: string, jobs: readonly MatchedJob[]): 'add' | 'user' | undefined {
  if (jobs.some(({ job }) => Object.hasOwn(Object(job.body), name))) return 'user';
  const succeeded = jobs.filter(({ job }) => job.state === 'succeeded');
  const known = succeeded.filter((each) => isInAnswer(each, at) !== undefined);
  if (known.length === 0) return undefined;
  if (!known.some((each) => isInAnswer(each, at))) return 'user';
  // A value such as `true` may be in every answer by chance. So `add` needs more: the cells all differ, each is in an
  // answer for its row, and at least half of the succeeded jobs could be checked.
  const rows = new Set(known.map(({ row }) => row.number));
  const differ = new Set(known.map(({ row }) => row.cells[at])).size === rows.size;
  const areFound = known.every(({ row }) => known.some((each) => each.row === row && isInAnswer(each, at)));
  return differ && areFound && 2 * known.length >= succeeded.length ? 'add' : undefined;
}

/** Whether the cells of its row can have come from this job. */
function fits(matched: MatchedJob, { start, added }: OwnColumns): boolean {
  const { job, row } = matched;
  const state = stateIn(row.cells[start]!);
  if (unfinished.includes(state)) return true;
  const found = added.flatMap((at) => (at === undefined ? [] : (isInAnswer(matched, at) ?? [])));
  const hasStatus = statusIn(row.cells[start + 1]!) === (job.response?.status ?? null);
  return state === job.state && hasStatus && (found.length === 0 || found.includes(true));
}

/**
 * Stricter than `fits`, for a job with another method or path. If its request has a value of the added columns, such as
 * `new_id`, its run has read this table, and so cannot have written it.
 */
function explains(matched: MatchedJob, own: OwnColumns): boolean {
  const { job, row, request } = matched;
  if (mayBeChance(matched) || stateIn(row.cells[own.start]!) !== job.state || !fits(matched, own)) return false;
  const before = row.cells.slice(0, own.start).map(plainValue);
  const after = row.cells.slice(own.start + 3).map(plainValue);
  return !after.some((value) => value !== '' && request.has(value) && !before.includes(value));
}

/**
 * Whether the job and its row may be paired by chance. One shared value proves little, because many tables have the id
 * 1. But many calls use only one cell, so one is enough if it is rare, or if the batch has the table's size.
 */
function mayBeChance({ row, request, common, hasSizeOfTable }: MatchedJob): boolean {
  // `common` counts the values that the row and the request share.
  if (common > 1 || hasSizeOfTable) return false;
  return !row.cells.map(plainValue).some((value) => request.has(value) && rareValue.test(value));
}

/**
 * Whether the job's answer has the value of this cell. undefined: the cell is empty, the answer is not stored, or the
 * cell may have been changed on its way, like a rounded number or a date.
 */
function isInAnswer({ job, row, answer }: MatchedJob, at: number): boolean | undefined {
  const cell = row.cells[at]!;
  if (answer === undefined || isBlank(cell)) return undefined;
  if (answer.has(plainValue(cell))) return true;
  if (/^[[{]/.test(cell)) return job.response?.excerpt?.includes(cell) || undefined;
  // The pattern matches a date such as 1.2.2026, an escape such as \u00e9, or an apostrophe after a separator.
  return isRounded(cell) || /^\d+[./]\d+[./]\d|\\u[\da-f]{4}|[,;\s]'/.test(cell) ? undefined : false;
}

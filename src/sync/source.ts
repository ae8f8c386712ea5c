/** Reads the file as `submit` does. Only the rows that may need a call keep their request in memory. */
import { UsageError } from '../cli/run-client-command.ts';
import type { Calls } from '../spreadsheet/calls/calls.ts';
import { digestOf } from '../spreadsheet/calls/digest.ts';
import { Problems } from '../spreadsheet/calls/problems.ts';
import { openCalls } from '../spreadsheet/commands/open-calls.ts';
import { doubtLine } from '../spreadsheet/doubts/doubt.ts';
import { quoted } from '../system/errors.ts';
import type { SyncOptions } from './options.ts';
import type { SyncRecord } from './record.ts';
import { idColumn, maxNameLength, type Requests, type RowRequest } from './requests.ts';

export interface Row {
  readonly number: number;
  /** Of its body and headers. The order of the columns does not count. */
  readonly hash: string;
  readonly request?: RowRequest;
}

export interface Source {
  readonly unit: Calls['unit'];
  /** By key, in the order of the file. */
  readonly rows: ReadonlyMap<string, Row>;
}

/** Hex digits: 80 bits. */
const hashLength = 20;

/** Checks the whole file. Throws a UsageError. */
export async function openSource(
  file: string,
  options: SyncOptions,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<Calls> {
  const rowOptions = { scope: options.upstream, method: 'POST', path: options.path ?? '/', hasAllColumns: true };
  // A result of `run` can be the source too.
  const calls = await openCalls(
    file,
    { ...options, ...rowOptions, mergeEqual: false, add: [{ name: idColumn }] },
    signal,
  );
  const doubts = calls.doubts.map(doubtLine);
  if (doubts.length > 0 && !options.yes)
    throw new UsageError([...doubts, 'Nothing was sent. To send the file as it is, add --yes.']);
  for (const doubt of doubts) say(`Warning: ${doubt}`);
  return calls;
}

/** Throws a FileError. @param records a row that one of them confirms needs no request */
export async function readRows(
  calls: Calls,
  records: ReadonlyMap<string, SyncRecord>,
  requests: Requests,
  signal: AbortSignal,
): Promise<Source> {
  const rows = new Map<string, Row>();
  const problems = new Problems();
  // One unchanged row keeps its request too, for an update that shows whether updates work.
  let hasSpare = false;
  for await (const [number, { keyCell, parts }] of calls.numberedItems!()) {
    signal.throwIfAborted();
    const key = keyCell!;
    const headers = JSON.stringify(parts.headers ?? {});
    // A slice would keep the whole digest in memory.
    const hash = Buffer.from(digestOf(headers + parts.canonicalBody).slice(0, hashLength), 'hex').toString('base64url');
    const record = records.get(key);
    const isUnchanged = record?.is === 'confirmed' && record.hash === hash;
    if (isUnchanged && hasSpare) {
      rows.set(key, { number, hash });
      continue;
    }
    hasSpare ||= isUnchanged;
    rows.set(key, {
      number,
      hash,
      request: { path: parts.path, content: `"headers":${headers},"body":${parts.body}` },
    });
    const problem = keyProblem(key, requests);
    if (problem !== undefined) problems.add(`${calls.unit} ${number}: ${problem}`);
  }
  problems.throwIfAny();
  return { unit: calls.unit, rows };
}

function keyProblem(key: string, requests: Requests): string | undefined {
  if (key.length > maxNameLength) return `the key ${quoted(key)} has more than ${maxNameLength} characters`;
  const problem = requests.problemOf('update', key, 'id');
  return problem && `its key: ${problem}`;
}

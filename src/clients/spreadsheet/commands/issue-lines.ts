/**
 * Tells the user which lines of a file the service has refused, and which were duplicates whose changed fields it has
 * ignored. If 5,000 lines have the same error, only the first is printed at once, and "… and 4,999 more lines alike"
 * follows at the end. The length of the output is limited.
 */

import { counted } from '../../../system/counted.ts';
import { plannedEntry } from '../../../system/text-file/not-sent.ts';
import { textOf } from '../../../system/text-file/sentence.ts';
import type { ProgressView } from '../../commands/progress-view.ts';
import type { LineVerdict } from '../../library/index.ts';
import { rowKeyOf } from '../submission/item-keys.ts';

type Issue = NonNullable<LineVerdict['errors']>[number];

/** The number of different errors to print. Further lines are only counted. */
const maxKinds = 100;
/** The number of errors to print for one line. */
const maxIssues = 5;
/** The maximum length of one error, in characters, because a message can quote the input. */
const maxCharacters = 300;

/** Command line options that set a missing field. */
const optionsOf: Readonly<Record<string, string>> = {
  upstream: '--upstream',
  path: '--path',
  idempotency_key: '--derive-keys',
};
const missing: ReadonlySet<string> = new Set(['required', 'missing_idempotency_key']);
const wrongFields: ReadonlySet<string> = new Set(['required', 'unknown_field']);

const editedRow =
  'was edited and is not sent, because its earlier call has succeeded or is in flight. Repeat the command to send an update. To send a POST anyway, run a table with only such rows, with --again';

export class IssueLines {
  readonly #view: ProgressView;
  readonly #unit: string;
  /** By verdict and errors: the first line, and the number of further lines. */
  readonly #kinds = new Map<string, { readonly line: number; readonly isRefused: boolean; more: number }>();
  #unreported = 0;
  #replayedRejected = 0;

  /** @param unit what the numbers count */
  constructor(view: ProgressView, unit: 'row' | 'line' = 'line') {
    this.#unit = unit;
    this.#view = view;
  }

  /** Says nothing about a line that was taken as it is. */
  tell(line: number, { verdict, idempotency_key, errors = [], replayed, ignored: all }: LineVerdict): void {
    // The command, and not its user, has given a row its ordering key.
    const ignored = rowKeyOf(idempotency_key ?? '') && all?.join() === 'ordering_key' ? undefined : all;
    const isRefused = verdict === 'rejected' || verdict === 'conflict';
    if (!isRefused && ignored === undefined) return;
    // A repeated submission gets the stored verdicts of the first one (`replayed`), so `end` advises a new `--key`.
    // That cannot help a line without a valid key or with wrong fields, so such a line is not counted.
    const isBroken = idempotency_key === null || errors.some(({ code }) => wrongFields.has(code));
    if (replayed && verdict === 'rejected' && !isBroken) this.#replayedRejected += 1;
    const reported = errors.slice(0, maxIssues).map(issueWords);
    if (errors.length > maxIssues) reported.push(`… and ${errors.length - maxIssues} more faults`);
    const isEdit = this.#unit === 'row' && errors[0]?.code === 'cannot_replace';
    // A row that the run itself keeps back is submitted as an invalid item, with the reason in its key (not-sent.ts).
    const { message: planned, remedy = '' } = plannedEntry(idempotency_key) ?? {};
    const refusal = planned
      ? `is ${planned}. ${textOf(remedy)}`
      : isEdit
        ? editedRow
        : `${verdict}: ${reported.join('; ')}`;
    const why =
      ignored === undefined
        ? refusal
        : `duplicate, with ignored ${ignored.join(', ')}. The earlier job does not change`;
    const kind = this.#kinds.get(why);
    if (kind !== undefined) {
      kind.more += 1;
      return;
    }
    if (this.#kinds.size === maxKinds) {
      this.#unreported += Number(isRefused);
      return;
    }
    this.#kinds.set(why, { line, isRefused, more: 0 });
    // The key of a row is a hash that its user has never seen.
    const hasOwnKey = idempotency_key !== null && this.#unit === 'line';
    this.#view.say(`${this.#unit} ${line}${hasOwnKey ? ` (${idempotency_key})` : ''} ${why}`);
  }

  /** `where`: how to get the whole list of refused lines. `warnings`: of the response. */
  end(where: string, warnings: readonly string[] = []): void {
    let folded = 0;
    for (const { line, isRefused, more } of this.#kinds.values()) {
      if (more === 0) continue;
      if (isRefused) folded += more;
      this.#view.say(
        `… and ${counted(more, `more ${this.#unit}`)} ${this.#kinds.size === 1 ? 'alike' : `like ${this.#unit} ${line}`}`,
      );
    }
    if (this.#unreported > 0)
      this.#view.say(`… and ${counted(this.#unreported, `more ${this.#unit}`)} refused for other reasons`);
    if (folded + this.#unreported > 0) this.#view.say(`all of them: ${where}`);
    for (const warning of warnings) this.#view.say(`Warning: ${warning}`);
    const count = this.#replayedRejected;
    if (count === 0) return;
    this.#view.say(
      `${count} of the rejected ${count === 1 ? 'lines keeps its verdict' : 'lines keep their verdicts'} from the first submission with the same key. ` +
        'To check them again, pass --key NEW (any unused name). Accepted lines then count as duplicates, so nothing is sent twice.',
    );
  }
}

/** The field and the message, without the index of the item, because the line number is printed. */
function issueWords({ pointer = '', code, message }: Issue): string {
  const field = pointer.replace(/^\/items\/\d+\/?/, '');
  const option = missing.has(code) ? optionsOf[field] : undefined;
  const words = `${code}: ${field === '' ? '' : `${field}: `}${message}${option === undefined ? '' : ` (or ${option})`}`;
  return words.length > maxCharacters ? `${words.slice(0, maxCharacters)}…` : words;
}

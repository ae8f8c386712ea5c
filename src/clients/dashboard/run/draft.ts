/** The table that the visitor prepares, and the work on it. It outlives the page, so an upload goes on while they look elsewhere. */

import { signal } from '@preact/signals';
import { FileError } from '../../../system/text-file/file-error.ts';
import type { Objection } from '../../spreadsheet/objections/objection.ts';
import { may } from '../access.ts';
import { needsKey } from '../api.ts';
import { inWorker } from './in-worker.ts';
import { inPageWords, type Worded } from './option-words.ts';
import type { Glance, MissingId, Preview, Sent, Settings, Step, Tasks } from './tasks.ts';

type Task = 'glance' | 'preview' | 'send';

/** These belong to one file, and decide how it is read. */
const reading = { delimiter: '', sheet: '', encoding: '', headerRow: '' } as const;
/** These answer questions about one version of a file. The next version gets the questions again. */
const answers = {
  undone: '',
  rows: '',
  columns: '',
  spelling: '',
  emptyQuery: '',
  sameUrl: '',
  nulls: '',
  mergedCells: '',
  replace: false,
} as const;
/** These say what the rows of one POST table are, so no other table inherits them. */
const noId = { keyColumn: [], mergeEqual: false, updates: false } as const;

export const file = signal<File | undefined>(undefined);
export const settings = signal<Settings>({
  upstream: '',
  method: 'POST',
  path: '',
  body: '',
  empty: '',
  add: '',
  headers: '',
  account: '',
  decimal: '',
  orderingKey: '',
  first: '',
  ...noId,
  ...reading,
  ...answers,
});
export const glance = signal<Glance | undefined>(undefined);
/** Set once the page has asked for the id of this table's POSTs. The question then stays in view, with its answer. */
export const idQuestion = signal<Pick<MissingId, 'uniqueColumns'> | undefined>(undefined);
export const preview = signal<Preview | undefined>(undefined);
/** The objections of the preview that the visitor has accepted. */
export const accepted = signal<readonly Objection[]>([]);
export const sent = signal<Sent | undefined>(undefined);
export const working = signal<(Step & { readonly task: Task }) | undefined>(undefined);
export const failure = signal<(Worded & { readonly task: Task; readonly mayContinue: boolean }) | undefined>(undefined);

let current = new AbortController();

addEventListener('beforeunload', (event) => {
  // The form for the key has warned already, and its reload must not be refused.
  if (isSending() && !needsKey.value) event.preventDefault();
});

export function isSending(): boolean {
  return working.value?.task === 'send';
}

export function choose(chosen: File): void {
  if (isSending()) return;
  const isSame = chosen.name === file.value?.name;
  file.value = chosen;
  glance.value = undefined;
  const { method, keyColumn, mergeEqual, updates } = settings.value;
  const keepsId = isSame && method === 'POST' && (keyColumn.length > 0 || mergeEqual || updates);
  idQuestion.value = keepsId ? { uniqueColumns: [] } : undefined;
  change({ ...(isSame ? settings.value : reading), ...answers, ...(method === 'POST' && !keepsId && noId) });
}

/** A preview is valid only for the settings with which it was made. */
export function change(changed: Partial<Settings>): void {
  if (isSending()) return;
  const differs = (name: keyof Settings) => name in changed && changed[name] !== settings.value[name];
  const isOtherCall = (['upstream', 'account', 'method', 'path'] as const).some(differs);
  const becomesPost = differs('method') && changed.method === 'POST';
  if (differs('method')) idQuestion.value = undefined;
  settings.value = { ...settings.value, ...changed, ...(isOtherCall && { replace: false }), ...(becomesPost && noId) };
  preview.value = sent.value = undefined;
  if (working.value?.task === 'preview') stop();
  if (!Object.keys(changed).some((name) => name in reading)) return;
  void work('glance', 'Reading the file', (result) => {
    glance.value = result;
  });
}

export function check(): Promise<void> {
  if (isSending()) return Promise.resolve();
  preview.value = sent.value = undefined;
  return work('preview', 'Checking the rows', (result) => {
    glance.value = result.glance;
    accepted.value = [];
    if ('plan' in result) preview.value = result;
    else idQuestion.value = result;
  });
}

export function send(): Promise<void> {
  if (isSending() || hasQuestions()) return Promise.resolve();
  return work('send', 'Checking the rows', (result) => {
    sent.value = { ...result, isPacked: preview.value?.packedCalls !== undefined };
    preview.value = undefined;
    settings.value = { ...settings.value, replace: false };
  });
}

export function hasQuestions(): boolean {
  return preview.value?.objections.some((objection) => !accepted.value.includes(objection)) === true;
}

/** A result that the visitor has seen is not shown again when they return. */
export function forgetSent(): void {
  sent.value = undefined;
}

function stop(): void {
  current.abort();
  current = new AbortController();
  working.value = undefined;
}

/** Ends the task before it. */
async function work<T extends Task>(task: T, doing: string, use: (result: ReturnType<Tasks[T]>) => void) {
  if (file.value === undefined) return;
  stop();
  const { signal } = current;
  const onStep = (step: Step) => {
    working.value = { ...step, task };
  };
  onStep({ doing });
  failure.value = undefined;
  try {
    const input = {
      file: file.value,
      settings: settings.value,
      isAdmin: may('admin'),
      plannedCalls: preview.value?.plannedCalls,
    };
    use(await inWorker(task, input as never, onStep, signal));
  } catch (error) {
    if (signal.aborted) return;
    if (task === 'glance') glance.value = undefined;
    const sentences = error instanceof FileError ? error.sentences : [(error as Error).message];
    // A request that is too large would be refused again.
    const mayContinue = task === 'send' && (error as { readonly status?: number }).status !== 413;
    failure.value = { ...inPageWords(sentences), task, mayContinue };
  }
  working.value = undefined;
}

/** Takes files or pasted text, and asks what only a person knows: which column counts, and whether records are missing. */

import { useMemo, useState } from 'preact/hooks';
import { FileError } from '../../../system/text-file/file-error.ts';
import type { JobSummary, ListRunsData } from '../../library/generated/api-types.ts';
import { call } from '../api.ts';
import { count, counted } from '../format.ts';
import { toOptions } from '../markup.tsx';
import { Failure, problemText } from '../notice.tsx';
import { encodings } from '../run/encodings.ts';
import { inWorker } from '../run/in-worker.ts';
import { inPageWords, labels } from '../run/option-words.ts';
import type { TableSettings } from '../run/tasks.ts';
import { At } from '../time.tsx';
import { firstCallAt } from './calls.ts';
import { addFile, answerFor, choose, type Evidence } from './evidence.ts';
import { listColumns, listFields } from './matchings.ts';
import { readCells } from './sent-cells.tsx';

interface Props {
  readonly jobs: readonly JobSummary[];
  readonly evidence: Evidence;
  readonly change: (evidence: Evidence) => void;
}

interface Refusal {
  readonly file: File;
  readonly message: string;
  readonly settings: TableSettings;
  /** The settings that the message names, or that have a value. */
  readonly shown: ReadonlyArray<keyof TableSettings>;
}

type Options = ReadonlyArray<readonly [value: string, text: string]>;

const pairsShown = 3;
const detected: TableSettings = { sheet: '', delimiter: '', encoding: '', headerRow: '' };
const settingNames = Object.keys(detected) as Array<keyof TableSettings>;

interface FormProps extends Props {
  /** undefined: no file has been given. */
  readonly dropFiles: (() => void) | undefined;
}

export function RecordsForm({ jobs, evidence, change, dropFiles }: FormProps) {
  const [text, setText] = useState('');
  const [isReading, setReading] = useState(false);
  const [refusal, setRefusal] = useState<Refusal>();
  const read = async (file: File, settings = detected) => {
    setReading(true);
    // A file that is refused may have the record of any call.
    change({ ...evidence, isComplete: false });
    try {
      const records = await inWorker('records', { file, settings }, () => {});
      const { runs } = await call<ListRunsData>('GET', '/v1/runs');
      const { held, others } = await readCells(jobs);
      change(addFile(evidence, held, records, runs, others));
      setRefusal(undefined);
    } catch (error) {
      const { lines, controls } = inPageWords(
        error instanceof FileError ? error.sentences : [problemText(error as Error)],
      );
      const shown = settingNames.filter((name) => controls.includes(name) || settings[name] !== '');
      setRefusal({ file, message: lines.join(' '), settings, shown });
    }
    setReading(false);
  };
  const set = (name: keyof TableSettings) => (value: string) =>
    setRefusal(refusal && { ...refusal, settings: { ...refusal.settings, [name]: value } });
  const startAgain = () => {
    setRefusal(undefined);
    dropFiles?.();
  };
  return (
    <>
      <label>
        Paste the API’s records, or the filled list (CSV or JSON)
        <textarea rows={3} spellcheck={false} value={text} onInput={(event) => setText(event.currentTarget.value)} />
      </label>
      <div class="fields">
        <button type="button" disabled={isReading} onClick={() => read(new File([text], ''))}>
          Fill in the answers
        </button>
        <label>
          Or choose a file
          <input
            type="file"
            disabled={isReading}
            onChange={({ currentTarget }) => {
              const file = currentTarget.files?.[0];
              if (file !== undefined) void read(file);
              // The same file can then be chosen again after an edit.
              currentTarget.value = '';
            }}
          />
        </label>
        {dropFiles !== undefined && (
          <button type="button" disabled={isReading} onClick={startAgain}>
            Start again
          </button>
        )}
      </div>
      <div role="alert">{refusal && <Failure>{refusal.message}</Failure>}</div>
      {refusal && refusal.shown.length > 0 && (
        <div class="fields">
          {refusal.shown.map((name) =>
            control(name, labels[name], refusal.settings[name], set(name), name === 'encoding' ? encodings : undefined),
          )}
          <button type="button" disabled={isReading} onClick={() => read(refusal.file, refusal.settings)}>
            Read again
          </button>
        </div>
      )}
      {evidence.records.length > 0 && <MatchedBy evidence={evidence} change={change} />}
      {!refusal && !isReading && <Completeness jobs={jobs} evidence={evidence} change={change} />}
    </>
  );
}

function control(name: string, label: string, value: string, set: (value: string) => void, among?: Options) {
  const Tag = (among ? 'select' : 'input') as 'select';
  return (
    <label key={name} for={`export-${name}`}>
      {label}
      <Tag id={`export-${name}`} value={value} onInput={({ currentTarget }) => set(currentTarget.value)}>
        {among && toOptions(among)}
      </Tag>
    </label>
  );
}

function MatchedBy({ evidence, change }: Omit<Props, 'jobs'>) {
  const { jobs, records, chosen } = evidence;
  const fields = useMemo(() => [...listFields([...jobs.values()]).keys()], [jobs]);
  const blanks = chosen === undefined ? 0 : records.filter(({ cells }) => !cells.get(chosen.column)).length;
  const select = (label: string, name: 'field' | 'column', among: readonly string[]) => {
    const options = ['', ...among].map((each) => [each, each || 'Choose…'] as const);
    return control(
      name,
      label,
      evidence[name],
      (value) => change(choose(evidence, { ...evidence, [name]: value })),
      options,
    );
  };
  if (fields.length === 0)
    return <p>A record does not show whether an update has arrived. Look each call up by itself.</p>;
  return (
    <>
      <div class="fields">
        {select('Field of the calls', 'field', fields)}
        {select('Column of the file', 'column', listColumns(records))}
      </div>
      <p class="soft" aria-live="polite">
        Read {counted(records.length, 'record')}. Choose a field in which each call has its own, unique value, and the
        column in which the API has stored it. Do not match a call that changes an existing record.{' '}
        <strong>
          {chosen && `${count(chosen.pairs.size)} of ${counted(jobs.size, 'call')} match.`} {chosen?.doubt}
        </strong>
        {blanks > 0 &&
          ` The column is empty in ${counted(blanks, 'record')}, so calls that have no record can stay undecided. If no held call has made such a record, start again with an export that leaves them out.`}
      </p>
      {[...(chosen?.pairs ?? [])].slice(0, pairsShown).map(([{ job, value }, { json }]) => (
        <code key={job.job_id} class="rule">{`${value} → ${json.slice(0, 200)}`}</code>
      ))}
    </>
  );
}

function Completeness({ jobs, evidence, change }: Props) {
  const lacking = jobs.filter((job) => answerFor({ ...evidence, isComplete: true }, job) === '');
  if (lacking.length === 0) return null;
  return (
    <label class="tick">
      <input
        type="checkbox"
        checked={evidence.isComplete}
        onChange={({ currentTarget }) => change({ ...evidence, isComplete: currentTarget.checked })}
      />
      <span>
        The {evidence.records.length > 0 ? 'export' : 'list'} is complete: it covers all pages, accounts and archived
        records from <At time={lacking.map(firstCallAt).sort()[0]!} /> until now. So {counted(lacking.length, 'call')}{' '}
        did not go through.
      </span>
    </label>
  );
}

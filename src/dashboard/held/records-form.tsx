/** Takes a file or pasted text, and fills in the answers of the held calls. It stores nothing. */
import { useState } from 'preact/hooks';
import type { JobSummary } from '../../client/api-types.ts';
import { counted } from '../format.ts';
import { Failure } from '../notice.tsx';
import { type Answers, type Matching, matchingsOf, readRecords } from './records.ts';

export interface AnsweringProps {
  readonly jobs: readonly JobSummary[];
  readonly answers: Answers;
  readonly fill: (answers: Answers) => void;
}

const noMatch =
  'No record has the label, record, key or metadata of one of these calls. Compare a few by eye before you retry them.';

export function RecordsForm({ jobs, answers, fill }: AnsweringProps) {
  const [text, setText] = useState('');
  const [matchings, setMatchings] = useState<readonly Matching[]>([]);
  const [chosen, setChosen] = useState(0);
  const [error, setError] = useState('');
  const match = async (reading: string | Promise<string>) => {
    try {
      const found = matchingsOf(jobs, readRecords(await reading), answers);
      if (found[0] === undefined) throw new Error(noMatch);
      setMatchings(found);
      setChosen(0);
      setError('');
      fill(found[0].answers);
    } catch (thrown) {
      setError((thrown as Error).message);
    }
  };
  return (
    <>
      <label>
        Paste the API’s records, or the filled list (CSV or JSON)
        <textarea rows={3} spellcheck={false} value={text} onInput={(event) => setText(event.currentTarget.value)} />
      </label>
      <div class="fields">
        <button type="button" onClick={() => match(text)}>
          Fill in the answers
        </button>
        <label>
          Or choose a file
          <input
            type="file"
            onChange={({ currentTarget }) => {
              const file = currentTarget.files?.[0];
              if (file !== undefined) void match(file.text());
              // The same file can then be chosen again after an edit.
              currentTarget.value = '';
            }}
          />
        </label>
        {matchings.length > 0 && (
          <label class="matching">
            Matched by
            <select
              value={chosen}
              onChange={({ currentTarget: { selectedIndex } }) => {
                setChosen(selectedIndex);
                fill(matchings[selectedIndex]!.answers);
              }}
            >
              {matchings.map(({ name, found }, at) => (
                <option key={name} value={at}>
                  {counted(found, 'answer')}: {name}
                </option>
              ))}
            </select>
          </label>
        )}
      </div>
      <div role="alert">{error !== '' && <Failure>{error}</Failure>}</div>
    </>
  );
}

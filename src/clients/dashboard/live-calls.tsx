/** What the callers of an upstream's live calls got, and why. Errors come first. Shows nothing if there was no live call. */
import { isServerFailure } from '../../system/job-values.ts';
import type { History } from '../library/generated/api-types.ts';
import { count, counted, shortCount } from './format.ts';
import { type Column, Table } from './table.tsx';
import { Ago, Sentence } from './time.tsx';

type Result = History['live_calls'][number];

const isFine = ({ result }: Result) => Number(result) < 400;
const callsOf = (results: readonly Result[]) => results.reduce((sum, { calls }) => sum + calls, 0);

const columns: Column<Result>[] = [
  [
    'Result',
    ({ result, reason }) => (
      <>
        <code>{result}</code>
        <span class="under">from {reason === null ? 'the API' : 'Sluice'}</span>
      </>
    ),
  ],
  [
    'Latest reason',
    (each) => (
      <>
        <Sentence text={each.reason ?? meaningOf(Number(each.result))} />
        <span class="under">
          <Ago time={each.last_at} />
        </span>
      </>
    ),
    'sentence',
  ],
  ['Calls', ({ calls }) => shortCount(calls), 'number'],
];

export function LiveCalls({ history: { live_calls: results } }: { readonly history: History }) {
  if (results.length === 0) return null;
  const errors = results.filter((each) => !isFine(each));
  return (
    <div class="live-calls">
      <h3>
        {counted(callsOf(results), 'live call')}, {count(callsOf(errors))} refused or failed
      </h3>
      <Table
        caption="Live calls by result"
        columns={columns}
        items={[...errors, ...results.filter(isFine)]}
        keyOf={({ result }) => result}
        empty="No live call."
      />
    </div>
  );
}

/** Sluice stores no part of a live response, so the status is all that it knows. */
function meaningOf(status: number): string {
  if (status < 400) return 'The API answered.';
  if (status === 401) return 'The API refused the credentials.';
  if (status === 429) return 'The API throttled the call.';
  return `The API ${isServerFailure(status) ? 'failed' : 'refused the request'}. Its response to the caller has the details.`;
}

/**
 * Decides many calls in doubt at once. A person gives the API's answer for each call that went through, and retries the rest.
 * The answers stay in the page until they are recorded.
 */

import { useEffect, useRef, useState } from 'preact/hooks';
import { signsOfEffect } from '../../../system/effect-question.ts';
import type { Explanation, JobSummary } from '../../library/generated/api-types.ts';
import { mayHaveTakenEffect } from '../../library/held-jobs.ts';
import { may, mayPutReceipts } from '../access.ts';
import { Action } from '../action.tsx';
import { save } from '../api.ts';
import { Filters, useNames } from '../filters.tsx';
import { count, counted } from '../format.ts';
import { Loaded } from '../notice.tsx';
import { applyToEach, JobsAction, readMatching } from '../pages/bulk-actions.tsx';
import { putReceipt, requireOwnKey } from '../pages/held-calls.tsx';
import { canRetry } from '../pages/job-actions.ts';
import { callOf } from '../pages/label.tsx';
import { usePolled } from '../poll.ts';
import { Problem } from '../problem.tsx';
import { readAll } from '../read-page.ts';
import { link, type Route } from '../route.ts';
import { type Column, Table } from '../table.tsx';
import { At } from '../time.tsx';
import { type Answer, readAnswer, undecided } from './answer.ts';
import { firstCallAt } from './calls.ts';
import { type Evidence, whyUndecided } from './evidence.ts';
import { listAsCsv } from './own-list.ts';
import { RecordsForm } from './records-form.tsx';
import { SearchTime } from './search-time.tsx';
import { readCells, SentCells } from './sent-cells.tsx';
import { isRow } from './table-row.ts';
import { type Fill, useAnswers } from './use-answers.ts';

const rowsAtOnce = 200;

interface Row {
  readonly job: JobSummary;
  readonly text: string;
  readonly answer: Answer;
}

/** By the reason of a job that is held before its call. */
const causes: Record<string, readonly [cause: string, remedy: string]> = {
  tenant_not_allowed: ['does not allow this tenant', 'An operator must add it to the API’s Allowed tenants.'],
  unknown_account: ['does not know their account', 'Add the account.'],
  missing_secret: ['needs a secret that is missing', 'An operator must give it to the workers.'],
  unfit_body: ['has credentials that their bodies cannot take', 'An operator must give it other credentials.'],
};

export function Held({ filter }: { readonly filter: Route['query'] }) {
  const { state = 'held' } = filter;
  const group = useRef(new Map<string, Set<string>>());
  const polled = usePolled('/v1/jobs', { ...filter, state }, () => readHeld(filter, group.current));
  const first = polled.data?.[0]?.job_id;
  // A reload needs an example that is still undecided. The effect runs late, so the visitor may have left by then.
  useEffect(() => {
    const address = link('held', null, { ...filter, like_job: first });
    if (filter.like_job && first && location.hash.startsWith(link('held'))) history.replaceState(null, '', address);
  }, [first, filter]);
  const answers = useAnswers();
  return (
    <>
      <div class="headline">
        <h1>Decide {state} calls</h1>
        <p>
          Sluice cannot tell whether the API has applied a call in doubt. The API’s own records can. With{' '}
          <code>lookups</code> in the API’s definition, Sluice finds the record of a create by itself, and needs no
          person.
        </p>
      </div>
      <Filters
        of={[
          { name: 'upstream', label: 'API', options: useNames('upstreams') },
          { name: 'partition_key', label: 'Account' },
        ]}
      />
      <Loaded from={polled}>
        {(jobs) => {
          const inDoubt = jobs.filter(mayHaveTakenEffect);
          return (
            <>
              {jobs.length === 0 && <p class="empty">No {state} call is left to decide here.</p>}
              {state === 'held' && <HeldBeforeCall jobs={jobs} />}
              {inDoubt.length > 0 && <Calls jobs={inDoubt} answers={answers} />}
            </>
          );
        }}
      </Loaded>
    </>
  );
}

/**
 * Oldest first. The items of a batch include duplicates, which have their own label and the job of another batch.
 * @param groups the jobs like each example. They are read once, because a decided job is no longer an example
 */
async function readHeld(
  { batch_id: batchId, like_job, state = 'held', ...filter }: Route['query'],
  groups: Map<string, Set<string>>,
): Promise<JobSummary[]> {
  const undecided = { state, ...(state !== 'held' && { in_doubt: 'true' }) };
  if (like_job && !groups.has(like_job))
    groups.set(like_job, new Set((await readMatching({ ...undecided, like_job })).map(({ job_id }) => job_id)));
  const jobs = (await readMatching({ ...filter, ...undecided }))
    .filter(({ job_id }) => !like_job || groups.get(like_job)!.has(job_id))
    .reverse();
  if (batchId === undefined) return jobs;
  const labels = new Map<string, string | null>();
  const path = `/v1/batches/${encodeURIComponent(batchId)}/items`;
  for await (const item of readAll<JobSummary>(path, { state })) labels.set(item.job_id, item.label);
  return jobs.filter((job) => labels.has(job.job_id)).map((job) => ({ ...job, label: labels.get(job.job_id)! }));
}

interface CallsProps {
  readonly jobs: readonly JobSummary[];
  readonly answers: ReturnType<typeof useAnswers>;
}

function Calls({ jobs, answers: { evidence, hasFiles, change, dropFiles, fill, textFor } }: CallsProps) {
  const [shown, setShown] = useState(rowsAtOnce);
  const rows = jobs.map((job) => {
    const text = textFor(job);
    return { job, text, answer: readAnswer(text) };
  });
  const examples = new Map(jobs.map(({ upstream, job_id }) => [upstream, job_id]));
  const polled = jobs.filter(({ retry_polls }) => retry_polls).length;
  const download = async () => {
    const answers = Object.fromEntries(rows.map(({ job, text }) => [job.job_id, text]));
    save(new Blob([listAsCsv((await readCells(jobs)).held, answers)], { type: 'text/csv' }), 'held-calls.csv');
    return `Downloaded the list of ${counted(jobs.length, 'call')}.`;
  };
  return (
    <>
      {[...examples].map(([upstream, id]) => (
        <PackNote key={upstream} id={id} upstream={upstream} />
      ))}
      {polled > 0 && (
        <p class="lead">
          <strong>The API has accepted {count(polled)} of these calls, and has named their operations.</strong> Their
          retry only polls again. To repeat such a call, cancel its job and submit it under a new key.
        </p>
      )}
      <section class="held">
        <div class="heading">
          <h2>1. Find the calls that went through</h2>
          <Action tenant={null} run={download}>
            Download the list
          </Action>
        </div>
        <p class="soft">
          Export the API’s records from before <At time={jobs.map(firstCallAt).sort()[0]!} /> until now, and give each
          page here. You then say which column matches the calls. Or write the new ids into the column “answer” of the
          list, here or in a spreadsheet.
        </p>
        <SearchTime jobs={jobs} />
        <RecordsForm jobs={jobs} evidence={evidence} change={change} dropFiles={hasFiles ? dropFiles : undefined} />
      </section>
      <section class="held">
        <h2>2. Check the list, and decide</h2>
        <p class="soft">{signsOfEffect()}</p>
        <Decisions rows={rows} fill={fill} hasExport={evidence.chosen !== undefined} />
        <Table
          caption="Calls in doubt, oldest first"
          columns={columnsFor(fill, evidence)}
          items={rows.slice(0, shown)}
          keyOf={({ job }) => job.job_id}
          empty=""
        />
        {rows.length > shown && (
          <div class="buttons">
            <button type="button" onClick={() => setShown(shown + rowsAtOnce)}>
              Show {count(Math.min(rowsAtOnce, rows.length - shown))} more
            </button>
          </div>
        )}
      </section>
    </>
  );
}

function PackNote({ id, upstream }: { readonly id: string; readonly upstream: string }) {
  const { data } = usePolled<Explanation>(`/v1/jobs/${id}/explain`);
  if (data?.step !== 'retry_pack') return null;
  return (
    <p class="lead">
      <strong>A pack of calls to {upstream} was sent with an idempotency key.</strong> If you retry all its jobs at once
      and record none first, the pack keeps that key. That prevents a second effect only if the API honours the key and
      still knows it, and only for this pack. <a href={link('jobs', id)}>A job of the pack</a>
    </p>
  );
}

type Decided = { readonly rows: readonly Row[]; readonly hasExport: boolean };

function Decisions({ rows, fill, hasExport }: Decided & { readonly fill: Fill }) {
  const given = rows.filter(({ answer }) => answer.is === 'given');
  const empty = rows.filter(({ answer }) => answer.is === 'empty').map(({ job }) => job);
  const [toRetry, overtaken] = [empty.filter(canRetry), empty.filter((job) => !canRetry(job))];
  // If a retried job is held again, its new call may have gone through.
  const forget = () => fill(Object.fromEntries(toRetry.map(({ job_id }) => [job_id, null])));
  const open = rows.length - given.length - empty.length;
  return (
    <>
      <p class="soft" aria-live="polite">
        {counted(rows.length, 'call')}: {count(given.length)} with an answer, {count(empty.length)} without
        {open > 0 && `, ${count(open)} undecided`}. The application gets an id as {'{"id":"…"}'}, and JSON as it is.
        Write {'{}'} if it needs no answer, or {undecided} to leave a call undecided. Leave an answer empty only if the
        call did not go through.
      </p>
      <div class="buttons">
        {given.length > 0 && mayPutReceipts() && <RecordAll rows={given} hasExport={hasExport} />}
        {toRetry.length > 0 && may('submit') && (
          <JobsAction verb="retry" read={async () => toRetry} after={forget}>
            {`Retry ${counted(toRetry.length, 'call')} without an answer`}
          </JobsAction>
        )}
        {overtaken.length > 0 && may('submit') && (
          <JobsAction verb="dismiss" read={async () => overtaken}>
            {`Dismiss ${counted(overtaken.length, 'overtaken call')}`}
          </JobsAction>
        )}
      </div>
      {!mayPutReceipts() && <p>Your key cannot record answers. That needs the scope submit or receipts.</p>}
    </>
  );
}

function RecordAll({ rows, hasExport }: Decided) {
  const planned = useRef(new Map<JobSummary, string>());
  const ask = async () => {
    planned.current = new Map(rows.flatMap(({ job, answer }) => (answer.is === 'given' ? [[job, answer.body]] : [])));
    const [job, body] = [...planned.current][0]!;
    const repeats = rows.length - new Set(planned.current.values()).size;
    return (
      <>
        <p>
          {counted(rows.length, 'job')} will end as succeeded, without another call. This cannot be undone. The
          application gets each answer with the status 200. For {job.label ?? job.ordering_key ?? callOf(job)}, it gets:
        </p>
        <code class="rule">{body.slice(0, 300)}</code>
        {hasExport && <p>Has the API produced your file? Your own table matches calls that have never arrived.</p>}
        {repeats > 0 && (
          <p>
            <strong>{counted(repeats, 'call')} would get the same answer as another call.</strong>
          </p>
        )}
      </>
    );
  };
  const record = async (job: JobSummary) => {
    // Only the key of an ended job can expire.
    if (job.state !== 'held') await requireOwnKey(job);
    await putReceipt(job, planned.current.get(job));
  };
  return (
    <Action
      main
      ask={ask}
      confirmation={hasExport ? 'The API has produced this file' : undefined}
      run={() => applyToEach('Recorded', [...planned.current.keys()], record)}
    >
      {`Record that ${counted(rows.length, 'call')} went through`}
    </Action>
  );
}

function columnsFor(fill: Fill, evidence: Evidence): Column<Row>[] {
  return [
    [
      'Call',
      ({ job }) => (
        <>
          <a href={link('jobs', job.job_id)}>{job.label?.trim() || callOf(job)}</a>
          {job.label?.trim() && <span class="under clipped">{callOf(job)}</span>}
          {isRow(job) && <SentCells job={job} />}
          <span class={isRow(job) ? 'under hash' : 'under'}>{job.idempotency_key}</span>
          {job.metadata !== null && <span class="under clipped">{JSON.stringify(job.metadata)}</span>}
        </>
      ),
    ],
    ['Account', ({ job }) => job.partition_key ?? '–'],
    ['Record', ({ job }) => job.ordering_key ?? '–'],
    ['First call', ({ job }) => <At time={firstCallAt(job)} />, 'number'],
    [
      'Answer of the API',
      ({ job, text, answer }) => (
        <>
          <input
            aria-label={`Answer for ${job.label ?? job.ordering_key ?? job.idempotency_key}`}
            aria-invalid={answer.is === 'wrong'}
            spellcheck={false}
            value={text}
            onInput={({ currentTarget }) => fill({ [job.job_id]: currentTarget.value })}
          />
          {answer.is === 'wrong' && <span class="under">{answer.why}</span>}
          {answer.is === 'undecided' && (
            <span class="under">
              Undecided, so it stays {job.state}. {whyUndecided(evidence, job)}
            </span>
          )}
          {job.overtaken && <span class="under">Overtaken by a later job, so it cannot be retried.</span>}
        </>
      ),
      'sentence long',
    ],
  ];
}

/** Jobs that Sluice has held before their call, by cause. No record of the API can decide them. */
function HeldBeforeCall({ jobs }: { readonly jobs: readonly JobSummary[] }) {
  const cards = [...new Set(jobs.map(({ upstream }) => upstream))].flatMap((upstream) =>
    Object.entries(causes).map(([reason, [cause, remedy]]) => {
      const { length } = jobs.filter((job) => job.upstream === upstream && job.reason === reason);
      if (length === 0) return null;
      const title = `${counted(length, 'held job')}: ${upstream} ${cause}`;
      return (
        <Problem key={title} state="held" title={title} action={null}>
          <p>
            {remedy} Then retry <a href={link('jobs', null, { upstream, state: 'held', reason })}>these jobs</a>.
          </p>
        </Problem>
      );
    }),
  );
  return <>{cards}</>;
}

/** The last step: what would be sent, the upload, and what it did. */

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { textOf } from '../../../system/text-file/sentence.ts';
import { type Objection, objectionLine, objectionSentence } from '../../spreadsheet/objections/objection.ts';
import { counted, duration } from '../format.ts';
import { Failure } from '../notice.tsx';
import { BatchProblems } from '../pages/batch-problems.tsx';
import { link } from '../route.ts';
import { Shape } from '../state.tsx';
import { ActsFor } from '../tenants.tsx';
import { accepted, change, check, forgetSent, hasQuestions, isSending, send, settings } from './draft.ts';
import { choices, inPageWords, labels } from './option-words.ts';
import { Status } from './status.tsx';
import type { Preview, Sent } from './tasks.ts';

export function SendStep({ plan, calls, packedCalls, notes, objections, replaceable, requests, seconds }: Preview) {
  const sending =
    packedCalls === undefined
      ? counted(calls, 'call')
      : `${counted(calls, 'row')} in about ${counted(packedCalls, 'call')}`;
  return (
    <Appearing title="3. Check and send">
      <p class="plan">{plan}</p>
      <p>
        {calls === 0
          ? !hasQuestions() && 'There is nothing to send. Continue to get the table with the answers of earlier calls. '
          : seconds === undefined
            ? 'The expected time is unknown. '
            : `Expected time: ${duration(Math.max(1, seconds) * 1000)}. `}
        {!isSending() && 'This preview has sent nothing.'}
      </p>
      {notes.map((note) => (
        <p key={textOf(note)}>{inPageWords([note]).lines.join(' ')}</p>
      ))}
      <Questions objections={objections} />
      {replaceable !== undefined && <ReplaceOffer rows={replaceable} />}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
      {requests.length > 0 && <pre tabIndex={0}>{requests.join('\n')}</pre>}
      <div class="buttons">
        <button type="button" class="main" aria-disabled={isSending() || hasQuestions()} onClick={send}>
          {calls === 0 ? 'Continue without a call' : `Send ${sending}`}
        </button>
        <ActsFor />
      </div>
      {hasQuestions() && <p class="under">Answer the questions above first.</p>}
      <Status of="send" />
    </Appearing>
  );
}

export function SentStep(sent: Sent) {
  const { batchId, newCalls, knownRows, stoppedRows, reportedRows, refusedRows, firstRefusals, isPacked } = sent;
  useEffect(() => forgetSent, []);
  const doing = isPacked ? `sending ${counted(newCalls, 'row')} in packs` : `making ${counted(newCalls, 'call')}`;
  return (
    <Appearing title={newCalls === 0 ? 'Nothing new was sent' : `Sluice is ${doing}`}>
      {knownRows > 0 && (
        <p>
          {counted(knownRows, 'row')} had a call already, from an earlier upload or an equal row. No call is made twice.
        </p>
      )}
      {stoppedRows > 0 && (
        <p>
          An upload does not restart a cancelled or expired job. To send {counted(stoppedRows, 'such row')}, retry
          below.
        </p>
      )}
      {reportedRows > 0 && (
        <p>The plan has left out {counted(reportedRows, 'row')}. The download gives the cause for each.</p>
      )}
      {refusedRows > 0 && (
        <Failure>
          <p>Sluice refused {counted(refusedRows, 'row')}. The download gives the cause for each.</p>
          {firstRefusals.map((line) => (
            <p key={line}>{line}</p>
          ))}
        </Failure>
      )}
      <p>You can close this page. The batch's page shows the progress, and has the table with the answers.</p>
      <a class="button" href={link('batches', batchId)}>
        Follow the batch
      </a>
      <BatchProblems batchId={batchId} />
    </Appearing>
  );
}

/** Takes the focus, because it appears some time after the button was pressed. */
function Appearing({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    heading.current?.focus();
    heading.current?.scrollIntoView();
  }, []);
  return (
    <section>
      <h2 ref={heading} tabIndex={-1}>
        {title}
      </h2>
      {children}
    </section>
  );
}

/**
 * The objections of a preview, as questions. A choice changes the plan, so it makes a new preview. Any other objection
 * needs a tick.
 */
function Questions({ objections }: { readonly objections: readonly Objection[] }) {
  return (
    <>
      {objections.map((objection) => (
        <Question key={objectionLine(objection)} objection={objection} />
      ))}
    </>
  );
}

function Question({ objection }: { readonly objection: Objection }) {
  const { name = '', values = [] } = objection.option ?? {};
  const all = Object.hasOwn(choices, name) ? choices[name as keyof typeof choices] : [];
  const offered = all.filter(([value]) => values.includes(value));
  // A single button is only one of the answers, so the remedy and the tick stay.
  const mustChoose = offered.length > 1;
  const [text] = inPageWords([
    objectionSentence(mustChoose ? { ...objection, remedy: 'Choose one' } : objection),
  ]).lines;
  const settle = (value: string) => {
    change({ [name]: value });
    void check();
  };
  return (
    <fieldset class="notice question" aria-label={text} disabled={isSending()}>
      <Shape is="triangle" tone="warn" />
      <div>
        <p>{text}</p>
        {offered.length > 0 && (
          <div class="buttons">
            {offered.map(([value, words]) => (
              <button key={value} type="button" onClick={() => settle(value)}>
                {words}
              </button>
            ))}
          </div>
        )}
        {!mustChoose && (
          <label class="tick">
            <input
              type="checkbox"
              checked={accepted.value.includes(objection)}
              onInput={({ currentTarget }) => {
                accepted.value = currentTarget.checked
                  ? [...accepted.value, objection]
                  : accepted.value.filter((each) => each !== objection);
              }}
            />
            <span>{tickWords(objection)}</span>
          </label>
        )}
      </div>
    </fieldset>
  );
}

/** Needs no answer: without the tick, nothing is cancelled. */
function ReplaceOffer({ rows }: { readonly rows: Objection }) {
  const [text] = inPageWords([objectionSentence(rows)]).lines;
  return (
    <fieldset class="notice question" aria-label={text} disabled={isSending()}>
      <Shape is="triangle" tone="warn" />
      <div>
        <p>{text}</p>
        <label class="tick">
          <input
            type="checkbox"
            checked={settings.value.replace}
            onInput={({ currentTarget }) => {
              change({ replace: currentTarget.checked });
              void check();
            }}
          />
          <span>{labels.replace}: cancel them, and send only the new values</span>
        </label>
      </div>
    </fieldset>
  );
}

function tickWords({ isWithheld, skipsRows }: Objection): string {
  if (isWithheld) return 'Go on without these rows';
  return skipsRows ? 'Skip these rows, because they were sent before' : 'Send these rows as they are';
}

/** The settings that say what identifies a row. For POSTs without an id, they are a question that only the user can answer. */
import { useEffect, useRef } from 'preact/hooks';
import { idWarnings } from '../../spreadsheet/calls/id-warnings.ts';
import { Shape } from '../state.tsx';
import { idOf, Tick } from './controls.tsx';
import { change, glance, isSending, settings } from './draft.ts';
import { inPageWords, labels } from './option-words.ts';
import type { MissingId } from './tasks.ts';

const [keyWarning, mergeWarning] = inPageWords(Object.values(idWarnings('row'))).lines;

/** Takes the focus each time that a preview ends in it. */
export function IdQuestion({ asked }: { readonly asked: Pick<MissingId, 'uniqueColumns'> }) {
  const text = useRef<HTMLParagraphElement>(null);
  const { keyColumn, mergeEqual, updates } = settings.value;
  const isOpen = keyColumn.length === 0 && !mergeEqual && !updates;
  useEffect(() => {
    if (isOpen) text.current?.focus();
  }, [asked]);
  return (
    <div class="notice question">
      <Shape is="triangle" tone="warn" />
      <div>
        <p class="ask" ref={text} tabIndex={-1}>
          Each POST needs an id, by which a later upload knows that it was sent. Which columns make it?
        </p>
        <RowId unique={asked.uniqueColumns} />
      </div>
    </div>
  );
}

export function RowId({ unique = [] }: { readonly unique?: readonly string[] }) {
  const { keyColumn, method } = settings.value;
  const columns = [...new Set([...(glance.value?.columns ?? []), ...keyColumn])].filter((column) => column !== '');
  const toggle = (toggled: string) =>
    change({ keyColumn: columns.filter((column) => keyColumn.includes(column) !== (column === toggled)) });
  const id = idOf('keyColumn');
  return (
    <div class="row-id">
      <fieldset id={id} tabIndex={-1} disabled={isSending()} aria-describedby={`${id}-hint`}>
        <legend class="under">{labels.keyColumn}</legend>
        <div class="columns">
          {columns.map((column) => (
            <label key={column} class="tick">
              <input type="checkbox" checked={keyColumn.includes(column)} onInput={() => toggle(column)} />
              <span>
                {column}
                {unique.includes(column) && <span class="soft"> (unique in this file)</span>}
              </span>
            </label>
          ))}
        </div>
        <p class="under" id={`${id}-hint`}>
          {method === 'POST' ? `${keyWarning}.` : 'They identify a row, also after you correct it'}
        </p>
      </fieldset>
      {method === 'POST' && (
        <>
          <div>
            <Tick name="mergeEqual" hint="the whole request is the id" />
            <p class="under">{mergeWarning}.</p>
          </div>
          <Tick name="updates" hint="send a changed row again, as with PATCH" />
        </>
      )}
    </div>
  );
}

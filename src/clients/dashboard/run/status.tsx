/** What a task is doing, or why it failed. An error leads to the controls that settle it. */
import { percent } from '../format.ts';
import { Failure } from '../notice.tsx';
import { idOf } from './controls.tsx';
import { failure, working } from './draft.ts';
import { labels } from './option-words.ts';

export function Status({ of }: { readonly of: 'glance' | 'preview' | 'send' }) {
  const step = working.value?.task === of ? working.value : undefined;
  const failed = failure.value?.task === of ? failure.value : undefined;
  return (
    <div class="task">
      <p role="status" class="soft">
        {step !== undefined && `${step.doing} …`}
        {step?.share !== undefined && <span aria-hidden="true"> {percent(step.share)}</span>}
      </p>
      {step !== undefined && <progress class="thick" value={step.share ?? 0} aria-label={step.doing} />}
      <div role="alert">
        {failed !== undefined && (
          <Failure>
            {failed.lines.map((line) => (
              <p key={line}>{line}</p>
            ))}
            {failed.mayContinue && <p>Preview and send the table again to continue. No call is made twice.</p>}
            <div class="buttons">
              {failed.controls.map((name) => (
                <button key={name} type="button" onClick={() => goTo(idOf(name))}>
                  Go to {labels[name]}
                </button>
              ))}
            </div>
          </Failure>
        )}
      </div>
    </div>
  );
}

function goTo(id: string): void {
  const control = document.getElementById(id);
  control?.closest('details')?.setAttribute('open', '');
  control?.focus();
}

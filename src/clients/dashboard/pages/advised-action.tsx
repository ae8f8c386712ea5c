/** The buttons that send the requests that the service advises. A step that needs a search by hand has none. */
import { type Advised, advisedRetry, needsConsent } from '../../library/advice/advised-retry.ts';
import type { AdvisedRequest } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { ifStillWanted } from '../next-step.tsx';
import { type Warned, withWarnings } from '../warnings.ts';
import { GroupAction, isDismissed, runsAgain } from './group-action.tsx';
import { JudgeAgain } from './proposed-rule.tsx';

/** @param state of the jobs, for the label */
export function AdvisedAction({ advised, state }: { readonly advised: Advised; readonly state: string }) {
  const judgement = advised.advised_requests?.find(({ path, when }) => path.endsWith('/judge') && when === null);
  const request = judgement ?? advisedRetry(advised);
  return request ? <RequestButton request={request} state={state} isPoll={advised.step === 'poll_again'} /> : null;
}

interface RequestProps {
  readonly request: AdvisedRequest;
  /** Of the jobs, for the label. */
  readonly state: string;
  /** A retry only polls for the result of an accepted call. */
  readonly isPoll?: boolean | undefined;
}

/** A request that this release does not know gets no button. */
export function RequestButton(props: RequestProps) {
  const { request } = props;
  const { method, path, body, when } = request;
  if (path.endsWith('/judge')) return <JudgeAgain main batchId={path.split('/').at(-2)!} />;
  const words = describeRequest(props);
  if (words === undefined || !may(path.startsWith('/admin/') ? 'admin' : 'submit')) return null;
  const { label, effect } = words;
  const note = needsConsent(request) ? ifStillWanted : undefined;
  if (body.filter !== undefined)
    return (
      <GroupAction main={when === null} request={request} effect={effect} note={note}>
        {label}
      </GroupAction>
    );
  const result = `${path.startsWith('/v1/jobs/') ? '1 job' : 'The batch'} ${effect}.`;
  const headers = { ...request.headers } as Record<string, string>;
  const run = async () => withWarnings(result, await call<Warned>(method, path, { body, headers }));
  return (
    <Action
      tenant={headers['Sluice-Tenant']}
      main={when === null}
      ask={async () => (
        <p>
          {result} {note}
        </p>
      )}
      run={run}
    >
      {label}
    </Action>
  );
}

const otherActions: Readonly<Record<string, { readonly label: string; readonly effect: string }>> = {
  dismiss: { label: 'Dismiss', effect: isDismissed },
  cancel: { label: 'Give up', effect: 'will be cancelled. That undoes no call that has reached the API' },
  resume: { label: 'Resume', effect: 'will try one call first' },
  close: { label: 'Close the batch', effect: 'will take no more items' },
};

function describeRequest({ request: { path, body }, state, isPoll }: RequestProps) {
  const action = path.split('/').at(-1)!;
  if (action !== 'retry' && action !== 'redrive') return otherActions[action];
  if (body.look_only)
    return { label: 'Let Sluice search', effect: 'will be looked up, and sent only if the record is surely absent' };
  if (body.fresh_key) return { label: 'Retry with fresh keys', effect: 'will run again, with new idempotency keys' };
  if (Object.hasOwn(body.filter ?? {}, 'pack_id'))
    return { label: 'Retry the whole pack', effect: 'will run again, with the key of their pack' };
  return { label: `Retry ${state} jobs`, effect: isPoll ? 'will be polled again' : runsAgain };
}

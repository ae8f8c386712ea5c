/** The button that sends the request that the service advises. A step that needs a search by hand has none. */
import { type Advised, advisedRetry } from '../../library/advice/advised-retry.ts';
import type { AdvisedRequest } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { ifStillWanted } from '../next-step.tsx';
import { GroupAction, runsAgain } from './group-action.tsx';
import { JudgeAgain } from './proposed-rule.tsx';

/** @param state of the jobs, for the label */
export function AdvisedAction({ advised, state }: { readonly advised: Advised; readonly state: string }) {
  const judgement = advised.advised_requests?.find(({ path, when }) => path.endsWith('/judge') && when === null);
  if (judgement !== undefined) return <JudgeAgain main batchId={judgement.path.split('/').at(-2)!} />;
  const request = advisedRetry(advised);
  if (request === undefined || !may(request.path.startsWith('/admin/') ? 'admin' : 'submit')) return null;
  const { method, path, body, when } = request;
  const { label, effect } = describeRetry(advised, request, state);
  const note = when === 'still_wanted' ? ifStillWanted : undefined;
  if (body.filter !== undefined)
    return (
      <GroupAction main={when === null} request={request} effect={effect} note={note}>
        {label}
      </GroupAction>
    );
  const result = `1 job ${effect}.`;
  const headers = { ...request.headers } as Record<string, string>;
  const run = async () => {
    await call(method, path, { body, headers });
    return result;
  };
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

function describeRetry({ step }: Advised, { body }: AdvisedRequest, state: string) {
  if (body.look_only)
    return { label: 'Let Sluice search', effect: 'will be looked up, and sent only if the record is surely absent' };
  if (body.fresh_key) return { label: 'Retry with fresh keys', effect: 'will run again, with new idempotency keys' };
  if (step === 'retry_pack')
    return { label: 'Retry the whole pack', effect: 'will run again, with the key of their pack' };
  return { label: `Retry ${state} jobs`, effect: step === 'poll_again' ? 'will be polled again' : runsAgain };
}

/** The button that retries one job. Unless the service advises exactly that, it first shows the risk and the advice. */
import { type Advised, advisedRetry, allowsPlainRetry } from '../../library/advice/advised-retry.ts';
import type { Job } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { asksIfWanted, NextStep } from '../next-step.tsx';
import { AdvisedAction, RequestButton } from './advised-action.tsx';
import { MayRepeat } from './held-calls.tsx';

interface RetryProps {
  readonly path: string;
  readonly job: Job;
  readonly advised: Advised;
}

export function Retry({ path, job, advised }: RetryProps) {
  const packId = job.attempts.at(-1)?.pack_id;
  const isSafe = allowsPlainRetry(advised);
  // The page has its own button for a fresh key.
  const needsFreshKey = advised.step !== 'look_only' && advisedRetry(advised)?.body.fresh_key === true;
  const isAdvised = isSafe && !needsFreshKey && !asksIfWanted(advised);
  const mayRepeat = !isSafe && job.in_doubt && !job.retry_polls;
  const ask = async () => (
    <>
      {mayRepeat && <MayRepeat jobs={1} state={job.state} />}
      {mayRepeat && packId != null && <p>A retry of this job alone does not keep the key of its pack.</p>}
      <NextStep advised={advised} />
    </>
  );
  const run = async () => {
    await call('POST', `${path}/retry`);
    if (job.retry_polls) return 'Sluice polls again.';
    return 'The job will run again.';
  };
  // The service takes this job only with its whole pack.
  if (advised.step === 'retry_pack') {
    const advisedRequest = advisedRetry(advised);
    if (advisedRequest === undefined) return null;
    // The advised redrive needs the scope admin.
    const asTenant = { path: '/v1/jobs/retry', headers: {}, body: { filter: { state: 'held', pack_id: packId } } };
    return <RequestButton request={{ ...advisedRequest, ...(!may('admin') && asTenant) }} state={job.state} />;
  }
  return (
    <>
      {!isSafe && !needsFreshKey && <AdvisedAction advised={advised} state={job.state} />}
      <Action main={isAdvised && advised.step !== 'correct'} ask={isAdvised ? undefined : ask} run={run}>
        Retry
      </Action>
    </>
  );
}

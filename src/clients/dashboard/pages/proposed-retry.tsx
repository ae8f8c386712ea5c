/** The longer time that the service proposes for jobs that have failed in an outage, and the button that stores it. */
import type { FailureGroup } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { counted } from '../format.ts';

interface ProposedRetryProps {
  readonly upstream: string;
  readonly retry: NonNullable<FailureGroup['retry']>;
  /** The text that follows the confirmation. */
  readonly next: string;
}

export function ProposedRetry({ upstream, retry, next }: ProposedRetryProps) {
  const time = counted(Math.round(retry.for_s / 3600), 'hour');
  const ask = async () => (
    <p>
      A job of {upstream} whose calls keep failing will be tried for {time} before it fails. Meanwhile, it blocks its
      ordering key or FIFO lane, and its batch does not end. A call that is unsafe to repeat is still held, or looked
      up.
    </p>
  );
  const run = async () => {
    await call('PATCH', `/admin/upstreams/${encodeURIComponent(upstream)}`, { body: { retry } });
    return `Sluice now tries the jobs of ${upstream} for ${time}.${next}`;
  };
  return (
    <div class="proposal">
      <p>
        Sluice gave up while {upstream} was unavailable. With this setting, it keeps trying for {time}.
      </p>
      <code class="rule">"retry": {JSON.stringify(retry)}</code>
      {may('admin') && (
        <div class="buttons">
          <Action ask={ask} run={run}>
            Try for longer
          </Action>
        </div>
      )}
    </div>
  );
}

/** Unfinished jobs of a batch whose calls fail for the same cause, as a card. */
import type { FailingGroup } from '../../library/generated/api-types.ts';
import { counted } from '../format.ts';
import { Problem } from '../problem.tsx';
import { Ago } from '../time.tsx';
import { Example } from './label.tsx';

export function FailingJobs({ group, isSample }: { readonly group: FailingGroup; readonly isSample: boolean }) {
  const { upstream, status, message, jobs, first_at, advice } = group;
  const subject = `${isSample ? 'At least ' : ''}${counted(jobs, 'job')} ${jobs === 1 ? 'is' : 'are'}`;
  return (
    <Problem state="error" title={`${subject} failing: ${message ?? status ?? 'no response'}`} action={null}>
      <p>
        {status === null ? upstream : `${upstream}, ${status}`}. <Example of={group} />
      </p>
      <p>{advice}</p>
      <p class="under">
        First <Ago time={first_at} />
      </p>
    </Problem>
  );
}

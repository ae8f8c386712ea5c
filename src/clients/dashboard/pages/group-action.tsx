/** Retries or dismisses all jobs that a filter selects, after a dry run has counted them. */
import type { AdvisedRequest, BatchRetried } from '../../library/generated/api-types.ts';
import { doubtNotes } from '../../library/held-jobs.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { counted } from '../format.ts';
import { describeFilter } from './describe-filter.ts';

interface GroupActionProps {
  readonly children: string;
  readonly request: Pick<AdvisedRequest, 'path' | 'headers' | 'body'>;
  /** What happens to the jobs, such as `will run again`. */
  readonly effect: string;
  readonly main?: boolean;
  /** A further effect, for the dialog. */
  readonly note?: string | undefined;
}

interface Changed extends Pick<BatchRetried, 'in_doubt' | 'warnings'> {
  readonly changed?: number;
  readonly redriven?: number;
  readonly retried?: number;
  readonly dismissed?: number;
  readonly skipped: number;
  /** A part of `skipped`. */
  readonly overtaken?: number;
}

export const runsAgain = 'will run again';
export const isDismissed = 'will no longer be listed among the failures, and will not be sent again';

export function overtakenNote(jobs: number): string {
  return `${counted(jobs, 'overtaken job')} cannot be retried, because that could overwrite a newer value.`;
}

export function GroupAction({ children, request, effect, note, main = false }: GroupActionProps) {
  const headers = { ...request.headers } as Record<string, string>;
  const conditions = describeFilter(request.body.filter ?? {});
  const send = async (dryRun: boolean) => {
    const answer = await call<Changed>('POST', request.path, { headers, body: { ...request.body, dry_run: dryRun } });
    const changed = answer.changed ?? answer.redriven ?? answer.retried ?? answer.dismissed ?? 0;
    const { skipped, overtaken = 0 } = answer;
    return { changed, skipped: skipped - overtaken, overtaken, doubts: doubtNotes(answer) };
  };
  const ask = async () => {
    const { changed, skipped, overtaken, doubts } = await send(true);
    if (changed === 0 && doubts.length > 0) throw new Error(doubts.join(' '));
    if (changed === 0)
      throw new Error(overtaken > 0 ? overtakenNote(overtaken) : 'None of these jobs can be changed now.');
    return (
      <>
        <p>
          {counted(changed, 'job')} {effect}.{skipped > 0 && ` ${counted(skipped, 'job')} cannot be changed now.`}
        </p>
        {note !== undefined && <p>{note}</p>}
        {overtaken > 0 && <p>{overtakenNote(overtaken)}</p>}
        {conditions !== '' && <p class="under">This applies to all jobs that {conditions}.</p>}
        {doubts.length > 0 && <p>{doubts}</p>}
      </>
    );
  };
  return (
    <Action
      tenant={headers['Sluice-Tenant']}
      main={main}
      ask={ask}
      run={async () => `${counted((await send(false)).changed, 'job')} ${effect}.`}
    >
      {children}
    </Action>
  );
}

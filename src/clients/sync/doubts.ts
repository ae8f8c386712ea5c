/** The doubts of a run about its file and its list. Each line names its way on. */
import type { Adoption } from './adopt.ts';
import { redactedDoubts } from './list/redacted-doubt.ts';
import { findValueDoubts } from './list/value-doubts.ts';
import type { Run } from './run.ts';

/** For a run that has read its list, if it has one, and has changed nothing yet. */
export function findDoubts(run: Run, adoption: Adoption | undefined): string[] {
  const { options, state, parts, list, isFirstNight } = run;
  // An API that upserts cannot double a record.
  const mayDouble = isFirstNight && list !== undefined && options.path !== undefined;
  return [
    ...run.deferredDoubts,
    ...(state.filled === undefined
      ? []
      : parts.source.members.doubtsSince(state.filled, list ? 'run_with_list' : 'run')),
    ...findValueDoubts(run, adoption),
    ...(mayDouble ? list.doubtsOfLength((key) => Boolean(adoption?.ids.get(key))) : []),
    ...(mayDouble ? redactedDoubts(list.matches, parts, adoption) : []),
  ];
}

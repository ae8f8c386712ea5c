/** The doubts of a run about its file and its list. Each line names its way on. */
import type { Run } from './run.ts';

/** For a run that has read its list, if it has one, and has changed nothing yet. */
export function findDoubts({ state, parts, list }: Run): string[] {
  return state.filled === undefined ? [] : parts.source.members.doubtsSince(state.filled, list !== undefined);
}

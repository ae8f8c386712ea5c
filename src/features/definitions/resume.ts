/** Resumes stopped or paused calls at a person's request. */

import { expireBusyWorkers } from '../../engine/io/claim/leases.ts';
import {
  assumeLostCalls,
  findRiskyRepeats,
  noticeRestore,
  resumeRestored,
} from '../../engine/io/definitions/restored.ts';
import { resumeUpstreamNow } from '../../engine/io/jobs/stopped-lanes.ts';
import { reap } from '../../engine/worker/maintenance.ts';
import { counted } from '../../system/counted.ts';
import { ProblemError } from '../../system/errors.ts';
import { type DefinitionDependencies, getDefinition, setPaused } from './manage-definitions.ts';

/** These bound the time and the length of the refusal to resume. */
const maxCountedJobs = 10_000;
const maxNamedUpstreams = 10;

/**
 * Ends the pause, the cooldowns and the stops of an upstream, and sends one call at once. If only one partition is resumed, a
 * pause stays, because it applies to the whole upstream. Throws ProblemError `not_found`.
 * @param partitionKey null: all partitions
 */
export async function resumeUpstream(deps: DefinitionDependencies, name: string, partitionKey: string | null) {
  const stored =
    partitionKey === null
      ? await setPaused(deps, 'upstreams', name, false)
      : await getDefinition(deps, 'upstreams', name);
  await resumeUpstreamNow(deps.database, name, partitionKey);
  deps.notifyWorkers?.();
  return stored;
}

/**
 * Allows calls again after the database was restored from a backup. Other pauses stay. The pause ends last, so an
 * interrupted request can be repeated. Throws ProblemError `conflict` if it needs a choice.
 * @param unfinished `check`: the unfinished jobs may have been sent since the backup. `send`: they were not
 */
export async function resumeService(
  { database, clock, notifyWorkers }: DefinitionDependencies,
  unfinished: 'check' | 'send' | undefined,
  mayIgnoreKeys = false,
): Promise<void> {
  if (!(await noticeRestore(database, false))) return;
  if (unfinished === undefined) requireNoRisk(await findRiskyRepeats(database, maxCountedJobs));
  if (unfinished === 'check') {
    // A job that a worker of the backup had not started yet would later return to its queue unchecked.
    while ((await expireBusyWorkers(database)) > 0) await reap({ database, clock, mayIgnoreKeys });
    await assumeLostCalls(database, !mayIgnoreKeys);
  }
  await resumeRestored(database);
  notifyWorkers?.();
}

/** @param upstreams one for each job */
function requireNoRisk(upstreams: readonly string[]): void {
  const total = upstreams.length;
  if (total === 0) return;
  const groups = [...Map.groupBy(upstreams, (name) => name).values()].toSorted((a, b) => b.length - a.length);
  const named = groups.map((jobs) => `${jobs.length} at "${jobs[0]}"`);
  const list = named.slice(0, maxNamedUpstreams).join(', ') + (named.length > maxNamedUpstreams ? ', …' : '');
  throw new ProblemError(
    'conflict',
    `${total >= maxCountedJobs ? 'at least ' : ''}${counted(total, 'unfinished job')} may have been sent since the backup, ` +
      `and could take effect twice: ${list}. If the original database went on after the backup, submit the lost ` +
      'batches again, and resume with {"unfinished": "check"}: each job then goes under its idempotency key, makes ' +
      'its lookup, or is held. If all processes were stopped before the copy, resume with {"unfinished": "send"}',
  );
}

/** Resumes stopped or paused calls at a person's request. */

import { expireBusyWorkers } from '../../engine/io/claim/leases.ts';
import {
  assumeLostCalls,
  findRiskyRepeats,
  noticeRestore,
  resumeRestored,
} from '../../engine/io/definitions/restored.ts';
import type { Stored } from '../../engine/io/definitions/stored-definitions.ts';
import { resumeUpstreamNow } from '../../engine/io/jobs/stopped-lanes.ts';
import { reap } from '../../engine/worker/maintenance.ts';
import { counted } from '../../system/counted.ts';
import { ProblemError } from '../../system/errors.ts';
import { type DefinitionDependencies, getDefinition, setPaused } from './manage-definitions.ts';

/** These bound the time and the length of the refusal to resume. */
const maxCountedJobs = 10_000;
const maxNamedUpstreams = 10;

/**
 * Ends the stops and outages of an upstream, and either its pause or its cooldowns. A person who lifts their own pause may not
 * know that the API has asked for a wait, so only a second resume ends that. If only one partition is resumed, a pause stays,
 * because it applies to the whole upstream. Throws ProblemError `not_found`.
 * @param partitionKey null: all partitions
 */
export async function resumeUpstream(
  deps: DefinitionDependencies,
  name: string,
  partitionKey: string | null,
): Promise<{ stored: Stored<'upstreams'>; warnings: string[] }> {
  const before = await getDefinition(deps, 'upstreams', name);
  const endsPause = partitionKey === null && before.definition.paused;
  const stored = endsPause ? await setPaused(deps, 'upstreams', name, false) : before;
  const waitSeconds = await resumeUpstreamNow(deps.database, name, partitionKey, endsPause);
  deps.notifyWorkers?.();
  if (waitSeconds === null) return { stored, warnings: [] };
  const warning = `The pause has ended, but the API's cooldown lasts for ${waitSeconds} s more. Calls then continue by themselves. To end the cooldown now, resume again.`;
  return { stored, warnings: [warning] };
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

/** The faults that Sluice still has with operations. Nothing else excuses or avoids them. */
import { isPollOf } from './api.ts';
import { operationsOf, type Run } from './run.ts';
import type { Scenario } from './scenario.ts';

/** `follow.rules` cannot say `retry`, so no whole operation is busy. */
export function avoidKnownFaults(scenario: Scenario): Scenario {
  if (!scenario.follow || scenario.api.bulk === 'partial') return scenario;
  return { ...scenario, jobs: scenario.jobs.map((job) => (job.flaw === 'busy' ? { ...job, flaw: 'invalid' } : job)) };
}

export function isKnownFault(run: Run, job: number, complaint: string): boolean {
  const { acts, setting, api } = run.scenario;
  const operations = operationsOf(run, job);
  if (operations.length === 0) return false;
  // A poll keeps the place of its job, behind older calls.
  if (/waits behind calls/.test(complaint)) return true;
  // A rule that reads only the status takes a maintenance page for the result.
  const getsPage = run.log.some(
    (poll) => poll.fault?.reply === 'page' && operations.some((each) => isPollOf(each, poll)),
  );
  if (api.operations!.showsBy === 'status' && getsPage) return /succeeded|answer|overtaken|waited/.test(complaint);
  // After an edit of `base_url` or `get`, Sluice forgets the operation.
  const isEdited =
    setting?.wrongGet || acts.some((act) => act.does === 'edit' && act.to.baseUrl && act.atS > operations[0]!.call.atS);
  return (Boolean(isEdited) && /exists \d|sent again|waited/.test(complaint)) || /late acceptance/.test(complaint);
}

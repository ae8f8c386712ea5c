/** The status of the service and its summary, which the person on call reads first. Pure. */
import { because, numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import { operatorMustAct, overviewKindOf, type Problem } from '../advice/problem.ts';
import { isOutage } from '../advice/service-problems.ts';
import { countJobs, type Snapshot } from '../advice/snapshot.ts';

/** The summary must stay short enough for one look. */
const maxBeside = 3;

export function statusOf(problems: readonly Problem[]): 'action' | 'notice' | 'ok' {
  if (problems.some(operatorMustAct)) return 'action';
  return problems.length > 0 ? 'notice' : 'ok';
}

/** @param snapshot null: the present numbers of jobs are not known */
export function summarize(problems: readonly Problem[], snapshot: Snapshot | null): string {
  const worst = problems.find(operatorMustAct) ?? problems[0];
  const title = worst?.title ?? (snapshot?.all_failing ? describeFailing(snapshot.all_failing) : 'All is well.');
  const beside = worst === undefined ? [] : titlesBeside(worst, problems, snapshot);
  return [title, ...beside, snapshot && describeQueue(snapshot), worst?.step.text].filter(Boolean).join(' ');
}

/** No problem hides an outage. Held jobs can wait for days, so they hide no other kind of problem. */
function titlesBeside(worst: Problem, problems: readonly Problem[], snapshot: Snapshot | null): string[] {
  const isOfHeldJobs = (each: Problem) => ['held', 'order_blocked'].includes(overviewKindOf(each));
  if (!isOfHeldJobs(worst)) {
    const outage = isOutage(worst) ? undefined : problems.find(isOutage);
    return outage === undefined ? [] : [outage.title];
  }
  const others = problems.filter((each) => !isOfHeldJobs(each));
  if (others.length === 0 && snapshot?.all_failing) return [describeFailing(snapshot.all_failing)];
  return [...Map.groupBy(others, overviewKindOf).values()].slice(0, maxBeside).map(([first]) => first!.title);
}

/** Such jobs become a problem only after five minutes, because most repeats succeed. */
function describeFailing({ jobs, has_more, name, status, message }: NonNullable<Snapshot['all_failing']>): string {
  const where = `${jobs === 1 ? '' : ', for example'} at ${name}${because(status, message)}`;
  return `${has_more ? 'At least ' : ''}${jobsAre(jobs)} failing${where}. Sluice tries again.`;
}

function describeQueue(snapshot: Snapshot): string | null {
  const { ready, scheduled } = countJobs(snapshot);
  if (ready > 0) return `${jobsAre(ready)} waiting.`;
  if (snapshot.has_following) return 'An API is working on accepted calls.';
  if (snapshot.all_failing) return null;
  return scheduled > 0 ? `${jobsAre(scheduled)} scheduled.` : 'No job is waiting.';
}

function jobsAre(jobs: number): string {
  return `${numberOfJobs(jobs)} ${jobs === 1 ? 'is' : 'are'}`;
}

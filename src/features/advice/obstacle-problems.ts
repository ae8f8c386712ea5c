/** The problem that each obstacle is, with the step and the cure for an operator. Pure. */

import { credentialsRequest } from '../../engine/decisions/credentials/credentials-request.ts';
import {
  accountsOf,
  because,
  causeOf,
  giveUpOf,
  nextTryOf,
  numberOfJobs,
  ownHeaderRemedy,
  timeOfDay,
} from '../../engine/decisions/reports/cause.ts';
import type { Obstacle, ObstacleOf } from '../../engine/decisions/reports/obstacle.ts';
import { endpointRemedy } from '../../engine/decisions/reports/remedies.ts';
import { statedLimitRule } from '../../engine/decisions/reports/stated-limit.ts';
import { lastingFailure, unreadableResponse } from '../../engine/model/jobs/connection-failure.ts';
import { type Cure, type Facts, type Problem, problem } from './problem.ts';
import { statedLimitAdvice } from './refusal.ts';
import { post } from './requests.ts';
import { type Part, say } from './say.ts';
import type { RefusedQuestions } from './snapshot.ts';

export const seeWorkers = { action: 'workers', label: 'Show the workers' } as const;
export const openLimit = { action: 'limit_settings', label: 'Open the limit' } as const;
export const editUpstream = { action: 'upstream_settings', label: 'Edit the API' } as const;

/** A token endpoint that fails this often in a row needs a look. */
const lastingTokenFailures = 5;
/** A deployment of the API ends sooner. */
const longOutageMs = 5 * 60_000;
/** A person could hardly end a shorter wait after a failover any sooner. */
const longClosureMs = 5 * 60_000;
/** A shorter wait is part of normal work, as under a limit per hour. */
const longWaitMs = 3_600_000;
/** Without a probe for this time, no job is due, and no call will show that the outage has ended. */
export const idleOutageMs = 10 * 60_000;

/** null: it is part of normal work. */
export function problemOf(obstacle: Obstacle, now: Date): Problem | null {
  const { kind, name, since, job_id } = obstacle;
  const subject = kind === 'service' ? {} : { [kind]: name, partition_key: accountsOf(obstacle).only };
  const facts = { title: causeOf(obstacle, now), since, job_id, ...subject };
  const withDetail = (detail: string) => ({ ...facts, title: `${facts.title.slice(0, -1)}${detail}.` });
  const fix = resume(obstacle);
  switch (obstacle.is) {
    case 'commits_hang':
    case 'disk_full':
    case 'unreadable':
      return problem(obstacle.is, facts);
    case 'lost_zone':
      return problem(obstacle.is, { ...facts, cure: openLimit });
    case 'outcomes_unwritten':
      return problem(obstacle.is, { ...facts, jobs: obstacle.outcomes, cure: seeWorkers });
    case 'missed_permits':
      return problem(obstacle.is, { ...facts, queue: obstacle.queue, cure: seeWorkers });
    case 'restored':
      return withResume(problem(obstacle.is, { ...facts, fix: { ...fix, body: { unfinished: 'check' } } }));
    case 'no_workers': {
      const found = problem(obstacle.is, facts);
      const last = since !== null && `The last one, on ${obstacle.host}, stopped at ${timeOfDay(since, now)}.`;
      return { ...found, step: say(found.step, last) };
    }
    case 'paused': {
      const way = obstacle.is_zero || obstacle.partitions > 1 ? { cure: openLimit } : { fix };
      const step = `Its jobs wait until you ${obstacle.is_zero ? 'set a limit above 0' : 'resume it'}.`;
      return withResume(problem('paused', { ...withDetail(because(obstacle.by, obstacle.reason)), ...way }, step));
    }
    case 'stop': {
      const { jobs, tenant = null, own_header } = obstacle;
      return ofStop('stop', { ...facts, jobs, tenant, queue: own_header?.queue ?? null }, obstacle, now);
    }
    case 'no_token': {
      const { failures } = obstacle;
      if (failures < lastingTokenFailures) return failures === 0 ? null : problem('token_delayed', { ...facts, fix });
      const step = `It has tried ${failures} times and keeps trying. Check the provider's status, and correct the token_url if it is wrong.`;
      return problem('no_token', { ...facts, fix, cure: credentialsForm(obstacle, obstacle.partitions > 0) }, step);
    }
    case 'unsent': {
      const step = lastingFailure(obstacle.error)?.advice;
      return step
        ? problem('cannot_connect', { ...withDetail(` (${obstacle.error})`), cure: editUpstream }, step)
        : null;
    }
    case 'outage': {
      const isLong = isLongOutage(obstacle, now);
      if (obstacle.spent_since) return problem(isLong ? 'quota_outage' : 'spent_quota', { ...facts, fix });
      const step = unreadableResponse(obstacle)
        ? 'The calls may have taken effect. Check the scheme and port of base_url, and any proxy in front of the API.'
        : `${isLong ? "Check the API's status and the network. " : ''}Sluice tries single calls until it is back.`;
      return problem(isLong ? 'long_outage' : 'outage', { ...facts, fix }, step);
    }
    case 'cooldown': {
      if (isLongWaitAfterFailover(obstacle, now)) return offerReset(facts, obstacle);
      const wait = { ...facts, until: obstacle.until, fix: kind === 'upstream' ? fix : null };
      const step = adviceOnThrottles(obstacle, 'Calls continue automatically.');
      // Without a status, an operator or a failover has set the wait.
      const isLong = obstacle.status !== null && Date.parse(obstacle.until!) - Date.parse(since!) > longWaitMs;
      if (obstacle.spent_since && !isLong) return problem('spent_quota', wait);
      return problem(isLong ? 'long_cooldown' : 'cooldown', wait, step);
    }
    case 'probing':
      return obstacle.spent_since && obstacle.busy ? problem('spent_quota', { ...facts, fix }) : null;
    case 'pace':
    case 'concurrency': {
      const step = adviceOnThrottles(obstacle, 'Sluice raises the rate again when the API accepts more.');
      return obstacle.status !== null && obstacle.busy ? problem('slowed', facts, step) : null;
    }
    case 'failing': {
      const { jobs, tenant, gives_up_at } = obstacle;
      const until = gives_up_at !== null && Date.parse(gives_up_at) > now.getTime() ? gives_up_at : null;
      const step = `${giveUpOf(obstacle, now)} If only the request is wrong, cancel the job.`;
      return problem('failing', { ...facts, jobs, tenant, until }, step);
    }
    default:
      return null;
  }
}

/** Refused lookups and polls have the cure of a stopped lane (sql/reports/refused-questions.sql). */
export function refusedQuestions({ error, ...group }: RefusedQuestions, now: Date): Problem {
  const { name: upstream, tenant, jobs, since, job_id, status } = group;
  const unstopped = { until: null, message: error, refused: false, room: 0, has_untried: false, response: null };
  const stop = { ...group, ...unstopped, is: 'stop' } as const;
  const { words, only: partition_key } = accountsOf(stop);
  const title = `${upstream} refuses the lookups or polls of ${numberOfJobs(jobs)}${words}${because(error ?? status, null)}.`;
  return ofStop('questions_refused', { title, upstream, tenant, partition_key, jobs, since, job_id }, stop, now);
}

function ofStop(is: 'stop' | 'questions_refused', facts: Facts, stop: ObstacleOf<'stop'>, now: Date): Problem {
  const { advice, ...way } = cureOfStop(stop, now);
  return withResume(problem(is, { ...facts, ...way }, advice));
}

/** A program may send this `fix`. Other fixes end a wait that the API has asked for, so only a person sends them. */
function withResume(found: Problem): Problem {
  const { step, fix } = found;
  return { ...found, step: say(step, fix && post(fix.path, 'cause_fixed', fix.body)) };
}

function isLongWaitAfterFailover({ is_failover, busy, closed_until }: ObstacleOf<'cooldown'>, now: Date): boolean {
  return is_failover === true && busy === true && Date.parse(closed_until) - now.getTime() > longClosureMs;
}

/** The reset is no advised request, because only a person can weigh its risk. */
function offerReset(facts: Facts, { name, until }: ObstacleOf<'cooldown'>): Problem {
  const fix = {
    label: 'Reset the count',
    method: 'POST',
    path: `/admin/rate-windows/${name}/reset`,
    body: {},
  } as const;
  const advise = (how: string) =>
    `Jobs wait because the database may have forgotten calls in a failover. To send them now, reset the limit's count${how}. ` +
    'Sluice then forgets all calls of this period, and can exceed the quota. So first check at the API how much is left.';
  const cure = { action: 'request', label: fix.label, advice: advise('') } as const;
  return problem('closed_by_failover', { ...facts, until, fix, cure }, advise(` with POST ${fix.path}`));
}

function adviceOnThrottles(
  { throttled_in_row: inRow }: ObstacleOf<'cooldown' | 'pace' | 'concurrency'>,
  outlook: string,
): string {
  if (inRow === undefined) return `No action is needed. ${outlook}`;
  const example = inRow.endpoint === null ? '' : `, such as “${inRow.endpoint}”`;
  return `The API keeps throttling calls${example}. ${endpointRemedy(inRow)} ${outlook}`;
}

export function isLongOutage({ since, closed_until, has_failing_jobs }: ObstacleOf<'outage'>, now: Date): boolean {
  const lastSeenMs = Math.min(now.getTime(), Date.parse(closed_until));
  const isIdle = !has_failing_jobs && now.getTime() - lastSeenMs >= idleOutageMs;
  return since !== null && lastSeenMs - Date.parse(since) >= longOutageMs && !isIdle;
}

function cureOfStop(stop: ObstacleOf<'stop'>, now: Date): Pick<Facts, 'fix' | 'cure'> & { advice: Part } {
  const { name, of_account, refused, message } = stop;
  const request = credentialsRequest(name, of_account ? (accountsOf(stop).only ?? 'KEY') : null);
  const form = credentialsForm(stop, of_account);
  // The message of a refused token says what to do. A resume would only repeat the refusal of an account's grant.
  if (refused) {
    return {
      advice: `${message} (${request}).`,
      fix: of_account ? null : resume(stop),
      cure: { ...form, advice: `${message}.` },
    };
  }
  const nextTry = nextTryOf(stop, now);
  const advise = (step: string) =>
    nextTry === null ? step : `${nextTry} If the refusals go on, ${step[0]!.toLowerCase()}${step.slice(1)}`;
  const fix = resume(stop);
  const rule = statedLimitRule(stop.response);
  const remedy = ownHeaderRemedy(stop);
  if (remedy !== null) {
    const step = 'After that or any other correction, resume the upstream.';
    return { advice: say(rule && statedLimitAdvice(name, rule), nextTry, remedy, step), fix };
  }
  if (rule !== null) {
    const advice = say(statedLimitAdvice(name, rule), 'Otherwise correct the credentials. Then resume.');
    return { advice, fix, cure: editUpstream };
  }
  // Only a 401 is known to be about the credentials. Other responses may be, except for 402 and 429, so they keep the form.
  if (stop.status !== 401) {
    const advice = advise(
      `Correct the cause that the API names, then resume the ${of_account ? 'account' : 'upstream'}.`,
    );
    return { advice, fix, ...(stop.status !== 402 && stop.status !== 429 && { cure: form }) };
  }
  if (!of_account) return { advice: advise('Correct the credentials, then resume the upstream.'), fix, cure: form };
  const cure = { ...form, advice: advise('Enter new credentials. The jobs then continue.') };
  return { advice: advise(`Send new credentials with ${request}. The jobs then continue.`), fix, cure };
}

function credentialsForm(obstacle: Obstacle, isOfAccounts: boolean): Omit<Cure, 'advice'> {
  if (!isOfAccounts) return editUpstream;
  if (obstacle.partitions > 1) return { action: 'accounts', label: 'Show the accounts' };
  return { action: 'account_credentials', label: 'Enter new credentials' };
}

function resume(obstacle: Obstacle): NonNullable<Problem['fix']> {
  const { kind, name } = obstacle;
  const folder = {
    service: '',
    upstream: `/upstreams/${name}`,
    queue: `/queues/${name}`,
    limit: `/rate-windows/${name}`,
  }[kind];
  const { only } = accountsOf(obstacle);
  return {
    label: 'Resume',
    method: 'POST',
    path: `/admin${folder}/resume`,
    body: only === null ? {} : { partition_key: only },
  };
}

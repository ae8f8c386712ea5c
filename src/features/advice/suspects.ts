/** The advice for successes that read like errors: first a rule, and then the judgement that applies it. Only reads. */
import { hash } from 'node:crypto';
import type { Database } from '../../db/database.ts';
import { numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import { findChangedByJudgement } from '../judgement/judge-responses.ts';
import { asElementRule } from './element-rule.ts';
import { problem } from './problem.ts';
import { type Findings, sampled } from './problem-list.ts';
import { findSuspectExamples, type Suspects, sampleSuspects } from './read-facts.ts';
import { keepRules } from './refusal.ts';
import { judge } from './requests.ts';
import { rule as ruleOf, say, type Words, words } from './say.ts';
import { quote } from './titles.ts';

/** Each example costs the parsing of a response. */
const maxExamples = 20;
/** A poll groups no more suspects than these, and otherwise leaves their steps to `/failures`. */
const maxSuspects = 1_000;

/** Gives each group its advice, and the form of its rule that fits `rules_at`. @param batchId null: they are of all batches */
export async function adviseOnSuspects<Group extends Suspects>(
  database: Database,
  tenant: string,
  batchId: string | null,
  groups: readonly Group[],
): Promise<Array<Group & { readonly advice: Words }>> {
  const changed = await findChangedByJudgement(
    database,
    tenant,
    groups.map(({ job_id }) => job_id),
  );
  return groups.map((group) => {
    const rule = group.rules_at === '/rules' ? group.rule : asElementRule(group.rule);
    const advice = changed.has(group.job_id) ? judgeAgain(batchId ?? group.batchId) : proposeRule({ ...group, rule });
    return { ...group, rule, advice };
  });
}

/** For the poll of a batch that has so many suspects. */
export async function adviseOnSuspectsOf(
  database: Database,
  tenant: string,
  batchId: string,
  suspects: number,
): Promise<Findings> {
  const groups = await sampleSuspects(database, batchId, maxSuspects);
  const isSample = suspects > maxSuspects;
  const advised = await adviseOnSuspects(database, tenant, batchId, groups.slice(0, maxExamples));
  const examples = await findSuspectExamples(database, batchId, maxExamples);
  const mayJudge = (await findChangedByJudgement(database, tenant, examples)).size > 0;
  // One judgement covers all groups, also those outside the sample.
  const lead = Math.max(
    0,
    advised.findIndex(({ advice }) => advice.requests.length > 0),
  );
  const problems = advised.map(({ jobs, job_id, upstream, status, message, rule, advice }, at) => {
    const title = `${numberOfJobs(jobs)} got a ${status} that reads like an error${quote(message)}`;
    const cause = hash('sha256', JSON.stringify([status, rule])).slice(0, 16);
    const found = problem(
      'suspects',
      { title, cause, jobs, job_id, upstream, status, message, leads: at === lead },
      advice,
    );
    const shown = isSample ? sampled(found, batchId) : found;
    return mayJudge && at === lead ? { ...shown, step: judgeAgain(batchId) } : shown;
  });
  // A judgement has come since the count.
  if (problems.length === 0) return { problems, outlook: 'goes_on' };
  const lacksRule = groups.some(({ rules_at, hasRule }) => rules_at !== null && !hasRule);
  return { problems, outlook: mayJudge || isSample || lacksRule ? 'open_step' : 'final' };
}

function judgeAgain(batchId: string): Words {
  return say(
    'A rule now decides such responses. Apply it to the stored ones, which sends no call.',
    judge(batchId, null),
  );
}

function proposeRule({ upstream, rule, rules_at, hasRule }: Suspects): Words {
  if (rules_at === null || hasRule)
    return say('A new judgement cannot change these jobs, so check their records at the API.');
  return say(
    words`If these responses are errors, add ${ruleOf(rule)} ${rule.then === 'fail' || rule.then === 'hold' ? 'to' : 'first in'} the field ${rules_at.slice(1)} of ${upstream}. If harmless, let that rule say success instead.`,
    keepRules,
    'Then poll: only a judgement changes these jobs.',
    `They${rule.then === 'hold' ? ', and later ones,' : ''} can then be held.`,
    rule.then === 'hold' &&
      rule.contains !== undefined &&
      'Write "fail" only if the response proves that the call had no effect.',
  );
}

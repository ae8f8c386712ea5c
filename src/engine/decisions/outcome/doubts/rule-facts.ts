/** What an upstream's `rules` say about a 5xx that has not come yet. Each write of an upstream stores these facts for SQL. */
import { methods } from '../../../../system/job-values.ts';
import type { Rule } from '../../../model/definitions/rule.ts';
import { coversServerError } from '../../../model/definitions/server-errors.ts';
import { matchesStatus } from '../conditions.ts';
import { matchesMethod } from '../rules.ts';

const serverErrors = Array.from({ length: 100 }, (_, at) => 500 + at);

/** A rule that holds a PUT after a 5xx says that its repeat does harm. So the PUT is not repeated after a timeout either. */
export function holdsPuts(rules: readonly Rule[] = []): boolean {
  const general = rules.filter((rule) => isSure(rule, 'PUT'));
  return general.length > 0 && statusesThatMean('hold', general).length > 0;
}

/**
 * For each method, the 5xx statuses that the rules surely retry. A rule that also tests the headers or the body may
 * match first. That spoils the proof, unless the rule denies an effect too.
 */
export function findRetriedErrors(rules: readonly Rule[]): Record<string, number[]> {
  const deciding = (method: string) =>
    rules.filter((rule) => (allowsEffect(rule) ? matchesMethod(rule, method) : isSure(rule, method)));
  return Object.fromEntries(methods.map((method) => [method, statusesThatMean('retry', deciding(method))]));
}

function isSure(rule: Rule, method: string): boolean {
  return rule.then !== 'follow' && coversServerError(rule, method);
}

/** A `follow` rule without a status matches only a 2xx. */
function allowsEffect({ then, status }: Rule): boolean {
  return then === 'success' || then === 'hold' || (then === 'follow' && status !== undefined);
}

function statusesThatMean(then: Rule['then'], rules: readonly Rule[]): number[] {
  return serverErrors.filter((status) => rules.find((rule) => matchesStatus(rule.status, status))?.then === then);
}

import t from 'tap';
import { findRetriedErrors } from '../../../../../../src/engine/decisions/outcome/doubts/rule-facts.ts';
import { findFollowRule, findRuling, forMethod } from '../../../../../../src/engine/decisions/outcome/rules.ts';
import { drawRules } from '../../../../../support/drawn-rules.ts';
import { response } from '../../../../../support/packed-jobs.ts';

const isSure = (rules) => findRetriedErrors(rules).POST.includes(500);

t.test('a status is surely retried only if the worker finds no effect in any such response', async (t) => {
  const responses = [[], [{}, { 'x-busy': '1' }], [{ busy: true }], ['locked']].map((rest) => response(500, ...rest));
  const sure = (await drawRules(2_000)).filter(isSure);
  const wrong = sure.filter((list) => {
    const { rules } = forMethod({ rules: list }, 'POST');
    return responses.some(({ answer }) => {
      const meaning = findFollowRule(rules, answer, 500) === null ? findRuling(rules, answer)?.meaning : 'follow';
      return [undefined, 'success', 'hold', 'follow'].includes(meaning);
    });
  });
  t.ok(sure.length > 100);
  t.strictSame(wrong.slice(0, 3), []);
});

t.test('an earlier rule that cannot allow an effect spoils no proof', async (t) => {
  const retry = { status: 500, then: 'retry', retry_after: 1 };
  t.ok(isSure([{ contains: 'a', then: 'follow' }, { contains: 'a', then: 'fail' }, retry]));
  t.notOk(isSure([{ contains: 'a', then: 'hold' }, retry]));
});

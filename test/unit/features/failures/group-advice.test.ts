import t from 'tap';
import { groupAdvice } from '../../../../src/features/failures/group-advice.ts';

t.test('only the advice for a held replacement says that a receipt leaves the record uncorrected', async (t) => {
  const adviceFor = (reason) => groupAdvice({ state: 'held', reason, status: null }, null);
  t.match(adviceFor('replaced_outcome_unknown'), /A receipt does not send the correction/);
  t.notMatch(adviceFor('outcome_unknown'), /correction/);
});

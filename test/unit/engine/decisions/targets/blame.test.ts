/** Which failures point to the API, and which can be a job's own. */
import t from 'tap';
import { findsApiDown, isUnavailable } from '../../../../../src/engine/decisions/targets/blame.ts';

t.test("a gateway's timeout shows an unavailable API, but may be a job that takes too long", async (t) => {
  const refusals = [500, 501, 502, 503, 504, 505, 524].map((status) => ({ status, wasSent: true }));
  const statusesOf = (test: typeof isUnavailable) => refusals.filter(test).map(({ status }) => status);
  t.strictSame(statusesOf(isUnavailable), [502, 503, 504, 524]);
  t.strictSame(statusesOf(findsApiDown), [502, 503]);
});

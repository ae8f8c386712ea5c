/** The cause that a caller gets when the wait of its live call is over. */
import t from 'tap';
import type { Database } from '../../../../../src/db/database.ts';
import { Tickets } from '../../../../../src/engine/io/live/tickets.ts';
import { deadlines } from '../../../../../src/system/deadlines.ts';
import { expectError, testLogger } from '../../../../support/log.ts';
import { SteppedClock } from '../../../../support/stepped-clock.ts';

expectError(t, /tickets of live calls could not be written/);

const waitMs = 6 * deadlines.ticketsMs;

/** The ticket is stored, and its renewals end as `renew` does. */
async function waitInVain(renew: () => Promise<unknown>): Promise<string> {
  let posts = 0;
  const clock = new SteppedClock();
  const query = async (_text: string, _values: unknown, name: string) => {
    if (name !== 'post-tickets') return [];
    posts += 1;
    if (posts > 1) await renew();
    return [{ value: [] }];
  };
  const tickets = new Tickets({
    database: { query } as unknown as Database,
    clock,
    logger: testLogger(),
    onPosted() {},
  });
  const end = tickets.run({
    ...{ tenant: 'default', queue: 'default', upstream: 'api', partitionKey: null, cost: 1, costs: null, waitMs },
    signal: new AbortController().signal,
    attempt: () => Promise.reject(new Error('no claim takes this ticket')),
  });
  const cause = end.then(
    ({ kind }) => kind,
    ({ name }: Error) => name,
  );
  await clock.pass(waitMs, waitMs / 100);
  return cause;
}

t.test('a wait that ends while PostgreSQL fails or hangs is not blamed on the quota', async (t) => {
  const renewals = [async () => {}, () => Promise.reject(new Error('down')), () => new Promise(() => {})];
  t.same(await Promise.all(renewals.map(waitInVain)), ['late', 'DatabaseUnavailableError', 'DatabaseUnavailableError']);
});

/** What the errors of PostgreSQL and its poolers mean. */
// cspell:ignore EMAXCONNSESSION ECHECKOUTTIMEOUT EAUTHQUERY
import t from 'tap';
import { meaningOf } from '../../../src/db/error-meaning.ts';
import { asUnavailable } from '../../../src/db/unavailable.ts';

t.test("a pooler's words count before its code, and only a full or passing state is worth a wait", async (t) => {
  for (const [meaning, code, message] of [
    ['full', '53300', 'in any language'],
    ['passing', '57P03', 'in any language'],
    ['lasting', '28P01', 'in any language'],
    ['full', '08P01', 'client connections exceeded (max_db_client_connections)'],
    ['passing', '08P01', 'query_wait_timeout'],
    ['lasting', '08P01', 'no such database: jobs'],
    ['full', 'XX000', '(EMAXCONNSESSION) max clients reached in session mode'],
    ['full', 'XX000', 'MaxClientsInSessionMode: max clients reached'],
    ['passing', 'XX000', '(ECHECKOUTTIMEOUT) unable to check out connection from the pool'],
    ['passing', 'XX000', '(EAUTHQUERY) auth_query connection failed'],
    [undefined, 'XX000', '(EAUTHQUERY) user not found in the database'],
    [undefined, 'XX000', '(ENOTFOUND) tenant/user a.b not found'],
    ['full', 'XX000', 'Too many connections to this endpoint. Please try again later.'],
    ['passing', 'XX000', "Couldn't connect to compute node"],
    ['passing', 'XX000', 'Control plane request failed'],
    ['lasting', 'XX000', 'Control plane request failed: endpoint is disabled'],
    ['lasting', 'XX000', "password authentication failed for user 'me'"],
    // The codes of RDS Proxy are not documented, so these are the most misleading ones.
    ['full', '28000', 'The IAM authentication failed because of too many competing requests.'],
    ['full', '08000', 'The maximum number of client connections to the proxy exceeded 10.'],
    ['lasting', '08000', 'Request returned an error: database "jobs" does not exist'],
  ] as const) {
    const error = new Error('a query failed', { cause: Object.assign(new Error(message), { code }) });
    t.equal(meaningOf(error), meaning, `${code} ${message}`);
    t.equal(asUnavailable(error) !== undefined, meaning === 'full' || meaning === 'passing');
  }
});

t.test('the same words mean nothing in an error of PostgreSQL or of Sluice', async (t) => {
  for (const fields of [{ code: 'P0001', routine: 'exec_stmt_raise' }, { code: 'conflict' }, {}]) {
    t.equal(meaningOf(Object.assign(new Error('Too many connections'), fields)), undefined);
  }
});

/**
 * Chooses among the pages with forms. They load together, on demand.
 * Users share these addresses, so they must stay: `#/new/upstream`, `#/new/limit`, `#/limits/NAME?edit`, and `#/upstreams/NAME`
 * with `?edit`, `?troubled`, `?renew`, `?account=NAME` (empty: a new account) or `?account=NAME&renew`.
 */
import type { Route } from '../route.ts';
import { Account } from './accounts.tsx';
import { ApiKeys } from './api-keys.tsx';
import { FirstRun } from './first-run.tsx';
import { EditLimit, NewLimit } from './limit.tsx';
import { Renew } from './renew.tsx';
import { NewUpstream } from './upstream.tsx';
import { Upstream } from './upstream-page.tsx';

export function FormPage({ page, id, query }: Route) {
  if (page === 'keys') return <ApiKeys />;
  if (page === 'start') return <FirstRun />;
  if (page === 'new' && id === 'upstream') return <NewUpstream />;
  if (page === 'new' && id === 'limit') return <NewLimit upstream={query.upstream} />;
  if (page === 'limits' && id) return <EditLimit name={id} />;
  if (page !== 'upstreams' || !id) return <p class="empty">There is no such page.</p>;
  const { account } = query;
  const view = 'edit' in query || 'renew' in query ? 'edit' : 'troubled' in query ? 'troubled' : 'activity';
  const whole = account === undefined ? <Upstream name={id} view={view} /> : <Account upstream={id} name={account} />;
  return 'renew' in query && account !== '' ? <Renew upstream={id} account={account} settings={whole} /> : whole;
}

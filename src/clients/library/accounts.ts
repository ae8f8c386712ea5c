/** Methods for accounts. Operators and applications have the same ones, under `/admin` and under `/v1`. */
import type {
  Account,
  AccountDefinitionInput,
  AccountPatchInput,
  ListAccountsParams,
  ListedAccount,
} from './generated/api-types.ts';
import { itemsOf } from './pages.ts';
import type { CallOptions, Transport } from './transport.ts';

/** Selects and orders accounts. */
export type AccountListOptions = CallOptions & Pick<ListAccountsParams, 'trouble' | 'order'>;

/** Without `tenant`, an operator gets the accounts of all tenants. */
export type AdminAccountListOptions = AccountListOptions & Pick<ListAccountsParams, 'tenant'>;

/** The accounts of upstreams, by partition key. No method returns the values of credentials. */
export interface Accounts<ListOptions = AccountListOptions> {
  list(upstream: string, options?: ListOptions): AsyncGenerator<ListedAccount>;
  get(upstream: string, partitionKey: string, options?: CallOptions): Promise<Account>;
  /** Creates or replaces an account. Without `credentials`, the stored ones stay; null removes them. */
  put(upstream: string, partitionKey: string, account: AccountDefinitionInput, options?: CallOptions): Promise<Account>;
  /** Changes only the members that `patch` names, also inside `credentials`. null removes a member. */
  patch(upstream: string, partitionKey: string, patch: AccountPatchInput, options?: CallOptions): Promise<Account>;
  delete(upstream: string, partitionKey: string, options?: CallOptions): Promise<void>;
}

export function accounts(transport: Transport, root: '/admin' | '/v1'): Accounts<AdminAccountListOptions> {
  const path = (upstream: string) => `${root}/upstreams/${encodeURIComponent(upstream)}/accounts`;
  const at = (upstream: string, partitionKey: string) => {
    // A URL drops such a segment, and the request would reach another route.
    if (partitionKey === '.' || partitionKey === '..') {
      throw new TypeError(`a URL cannot name the account "${partitionKey}"; define it in the config file`);
    }
    return `${path(upstream)}/${encodeURIComponent(partitionKey)}`;
  };
  return {
    list: (upstream, { trouble, order, tenant, ...options } = {}) =>
      itemsOf<ListedAccount>(transport, path(upstream), { trouble, order, tenant }, options),
    get: async (upstream, key, options) => transport.call('GET', at(upstream, key), options),
    put: async (upstream, key, body, options) => transport.call('PUT', at(upstream, key), { ...options, body }),
    patch: async (upstream, key, body, options) => transport.call('PATCH', at(upstream, key), { ...options, body }),
    delete: async (upstream, key, options) => {
      await transport.call('DELETE', at(upstream, key), options);
    },
  };
}

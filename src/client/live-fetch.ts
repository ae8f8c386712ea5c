/** A `fetch` that sends every request through the gateway, for SDKs whose base URL cannot have a path. It repeats nothing. */
import { checkNames } from './known-options.ts';
import { headerBytes } from './request-key.ts';
import type { Transport } from './transport.ts';

/** They apply to every call. A `Sluice-*` header of a request takes precedence. */
export interface LiveFetchOptions {
  /** A label for counting quota, or the name of an account. */
  readonly partitionKey?: string | undefined;
  readonly queue?: string | undefined;
  readonly cost?: number | undefined;
  /** How long a call may wait for its start, up to 240. Default: 30. */
  readonly waitSeconds?: number | undefined;
}

export function liveFetch(transport: Transport, upstream: string, options: LiveFetchOptions): typeof fetch {
  checkNames('fetch', options, { partitionKey: true, queue: true, cost: true, waitSeconds: true });
  const { partitionKey, queue, cost, waitSeconds } = options;
  const defaults = Object.entries({ 'partition-key': partitionKey, queue, cost, wait: waitSeconds });
  const gateway = `${transport.baseUrl}/gateway/${encodeURIComponent(upstream)}`;
  const gatewayPath = new URL(gateway).pathname;
  return async (input, init) => {
    const request = input instanceof Request ? input : undefined;
    const { protocol, pathname, search } = new URL(request?.url ?? String(input), transport.baseUrl);
    // The SDKs of OpenAI and Anthropic fetch `data:,` to find the class of responses.
    if (protocol !== 'http:' && protocol !== 'https:') return fetch(input, init);
    const headers = new Headers(init?.headers ?? request?.headers);
    for (const [name, value] of defaults) {
      if (value !== undefined && !headers.has(`sluice-${name}`)) headers.set(`sluice-${name}`, headerBytes(`${value}`));
    }
    // The link to a next page leads to the gateway already.
    const path = `${pathname}/`.startsWith(`${gatewayPath}/`) ? pathname.slice(gatewayPath.length) : pathname;
    const url = `${gateway}${path}${search}`;
    return transport.fetchWithKey(request === undefined ? url : new Request(url, request), { ...init, headers });
  };
}

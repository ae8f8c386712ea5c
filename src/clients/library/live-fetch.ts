/**
 * A `fetch` that sends every request through the gateway, for SDKs whose base URL cannot have a path. It repeats nothing.
 *
 * It serves one upstream. Slack's `filesUploadV2` also calls `https://files.slack.com`, which needs a second upstream with the
 * `Authorization` header. Give that SDK no key, but a function that chooses the `fetch` for each host.
 */
import { checkNames } from './known-options.ts';
import { headerBytes } from './request-key.ts';
import type { Transport } from './transport.ts';

/** They apply to every call. A `Sluice-*` header of a request takes precedence. */
export interface LiveFetchOptions {
  /** The upstream's `base_url`. It is removed from each URL. A URL outside it and outside the gateway throws a `TypeError`. */
  readonly baseUrl?: string | undefined;
  /** A label for counting quota, or the name of an account. */
  readonly partitionKey?: string | undefined;
  readonly queue?: string | undefined;
  readonly cost?: number | undefined;
  /** How long a call may wait for its start, up to 240. Default: 30. */
  readonly waitSeconds?: number | undefined;
}

export function liveFetch(transport: Transport, upstream: string, options: LiveFetchOptions): typeof fetch {
  checkNames('fetch', options, { baseUrl: true, partitionKey: true, queue: true, cost: true, waitSeconds: true });
  const { partitionKey, queue, cost, waitSeconds } = options;
  const defaults = Object.entries({ 'partition-key': partitionKey, queue, cost, wait: waitSeconds });
  const gateway = `${transport.baseUrl}/gateway/${encodeURIComponent(upstream)}`;
  const gatewayUrl = new URL(gateway);
  const base = options.baseUrl === undefined ? undefined : new URL(options.baseUrl);
  return async (input, init) => {
    const request = input instanceof Request ? input : undefined;
    const called = new URL(request?.url ?? String(input), transport.baseUrl);
    // The SDKs of OpenAI and Anthropic fetch `data:,` to find the class of responses.
    if (called.protocol !== 'http:' && called.protocol !== 'https:') return fetch(input, init);
    const headers = new Headers(init?.headers ?? request?.headers);
    for (const [name, value] of defaults) {
      if (value !== undefined && !headers.has(`sluice-${name}`)) headers.set(`sluice-${name}`, headerBytes(`${value}`));
    }
    const url = `${gateway}${pathAtUpstream(called, gatewayUrl, base)}${called.search}`;
    return transport.fetchWithKey(request === undefined ? url : new Request(url, request), { ...init, headers });
  };
}

/** The link to a next page leads to the gateway already. */
function pathAtUpstream(called: URL, gateway: URL, base: URL | undefined): string {
  if (base === undefined) return pathUnder(gateway, called) ?? called.pathname;
  for (const prefix of [gateway, base]) {
    const path = pathUnder(prefix, called);
    if (path !== undefined && prefix.origin === called.origin) return path;
  }
  // The path and the query may have a secret.
  throw new TypeError(`a URL at ${called.origin} is not under the baseUrl of this fetch; use another upstream for it`);
}

function pathUnder(prefix: URL, { pathname }: URL): string | undefined {
  const start = prefix.pathname.replace(/\/+$/, '');
  return `${pathname}/`.startsWith(`${start}/`) ? pathname.slice(start.length) : undefined;
}

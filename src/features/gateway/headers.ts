/**
 * Which headers pass the gateway, in each direction. The sender adds the upstream's headers and credentials.
 *
 * Beyond the differences in docs/reference/live-calls.md, the URL is normalised as `fetch` does it, header names are in lower
 * case, and repeated request headers are joined. `Accept-Encoding` becomes `identity`, and a missing `User-Agent` is added.
 * The response gains `Date`, `Vary`, and headers for browsers and proxies.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { LiveResponse } from '../../engine/io/live/exchange.ts';
import { harmlessDownload } from '../../http/harmless-download.ts';
import { type KeyPlace, sdkKeyHeaders } from '../../http/sdk-keys.ts';
import { unbuffered } from '../../http/send-stream.ts';
import { tenantHeader } from '../../http/tenant-header.ts';
import { isConnectionHeader } from '../../system/request/request-rules.ts';

type Headers = LiveResponse['headers'];

/** Some servers take the host or the path of a request from the headers of proxies. */
const notForUpstream = /^(cookie2?|sluice-.*|forwarded|x-forwarded-.*|x-real-ip|x-(original|rewrite)-url)$/;
/** A client or a proxy would apply these to Sluice's own address. */
const notForCaller = [
  /^(set-cookie2?|set-login|clear-site-data|access-control-.*|timing-allow-origin|service-worker-allowed)$/,
  /^(alt-svc|strict-transport-security|public-key-pins.*|expect-ct|(accept|critical)-ch)$/,
  /^(nel|report-to|reporting-endpoints|x-accel-(redirect|expires)|x-sendfile|sluice-error)$/,
];

export function headersForUpstream(headers: IncomingHttpHeaders): Record<string, string> {
  const passing = endToEnd(headers).filter(([name]) => !notForUpstream.test(name) && !sdkKeyHeaders.includes(name));
  return Object.fromEntries(passing.map(([name, values]) => [name, values.join(', ')]));
}

/** The response cannot run as a page. A browser applies the upstream's own policy in addition. */
export function headersForCaller(headers: Headers, key: KeyPlace | null): Headers {
  const passing = new Map(endToEnd(headers).filter(([name]) => !notForCaller.some((names) => names.test(name))));
  const policy = 'content-security-policy';
  return {
    ...Object.fromEntries(passing),
    'content-length': headers['content-length'],
    [policy]: [harmlessDownload[policy], ...(passing.get(policy) ?? [])],
    vary: varyByAccount(passing.get('vary') ?? [], key),
    'x-content-type-options': 'nosniff',
    ...(mayStream(headers) && unbuffered),
  };
}

/** APIs also stream lines of JSON, arrays and plain text. */
function mayStream(headers: Headers): boolean {
  return headers['content-length'] === undefined || /^text\/event-stream/i.test(String(headers['content-type']));
}

/** The API varies by credentials that the caller never sees. The caller selects them with its key, tenant and partition key. */
function varyByAccount(ofApi: readonly string[], key: KeyPlace | null): string {
  const names = ofApi.join().match(/[^\s,]+/g) ?? [];
  const known = new Set(names.map((name) => name.toLowerCase()));
  const selectors = new Set([
    'sluice-partition-key',
    tenantHeader,
    ...sdkKeyHeaders,
    ...(key?.in === 'header' ? [key.name] : []),
  ]);
  return known.has('*') ? '*' : [...names, ...[...selectors].filter((name) => !known.has(name))].join(', ');
}

/** Without the headers of one connection, including those that `Connection` names (RFC 9110, 7.6.1). */
function endToEnd(headers: Headers): [name: string, values: string[]][] {
  const named = String(headers.connection ?? '').split(',');
  const ofConnection = new Set(named.map((name) => name.trim().toLowerCase()));
  return Object.entries(headers).flatMap(([name, value]) =>
    value === undefined || isConnectionHeader(name) || ofConnection.has(name) ? [] : [[name, [value].flat()]],
  );
}

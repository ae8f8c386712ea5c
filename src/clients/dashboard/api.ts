/**
 * Calls to the API with the visitor's key, which stays in this tab (`sessionStorage`). Calls are not repeated: pages load their
 * data at intervals, and a person decides whether to repeat an action.
 */
import { signal } from '@preact/signals';
import { systemClock } from '../../system/clock.ts';
import { SluiceError } from '../library/errors.ts';
import { errorOf, type Query, Transport } from '../library/transport.ts';

const storageName = 'sluice-api-key';
/** Longer than any read except an export. Without a time limit, a broken network would look like a quiet service. */
const longestAnswerMs = 15_000;
/** One request can change thousands of jobs. */
const longestActionMs = 120_000;

export const keysAreOn = 'needsKey' in document.documentElement.dataset;
export const apiKey = signal(sessionStorage.getItem(storageName) ?? undefined);
/** The service needs a key, or refused the current one. */
export const needsKey = signal(apiKey.value === undefined && keysAreOn);
/** Why the current key was refused. */
export const keyRefusal = signal<string | undefined>(undefined);
/** The difference between the service's clock and this machine's clock, in milliseconds, to a second. */
export const clockAheadMs = signal(0);

/** The service may be behind a proxy that adds a path. */
export const baseUrl = `${location.origin}${location.pathname}`;
/** The tenant in the address, as in `/?tenant=acme#/jobs`. undefined: the key's own. */
export const chosenTenant = new URLSearchParams(location.search).get('tenant') || undefined;

function transportFor(tenant: string | undefined): Transport {
  return new Transport({ baseUrl, apiKey: apiKey.value, tenant, attempts: 1, fetch: (...call) => fetch(...call) });
}

// The Back button can revive another tenant's page, with a key that the visitor has replaced since.
addEventListener('pageshow', ({ persisted }) => {
  if (persisted && sessionStorage.getItem(storageName) !== (apiKey.value ?? null)) location.reload();
});

export function storeKey(key: string): void {
  sessionStorage.setItem(storageName, key);
}

export function askForKey(refusal: string): void {
  if (apiKey.value !== undefined) keyRefusal.value = refusal;
  needsKey.value = true;
}

export interface Request {
  /** The tenant to act for. Default: the chosen one. null: the key's own. */
  readonly tenant?: string | null;
  readonly query?: Query;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

export async function call<T>(method: string, path: string, options: Request = {}): Promise<T> {
  const { signal, tenant = chosenTenant, ...request } = options;
  const signals = [
    AbortSignal.timeout(method === 'POST' ? longestActionMs : longestAnswerMs),
    ...(signal ? [signal] : []),
  ];
  try {
    const { status, headers, body } = await transportFor(tenant ?? undefined).send<T>(method, path, {
      ...request,
      signal: AbortSignal.any(signals),
    });
    const date = Date.parse(headers.get('date') ?? '');
    if (date > 0) clockAheadMs.value = date - systemClock.wallMs();
    if (status < 300) return body;
    throw errorOf(`${method} ${path}`, status, headers, body);
  } catch (error) {
    if (error instanceof SluiceError && error.status === 401) askForKey(error.problem.detail);
    throw error;
  }
}

/** Saves a response as a file. A plain link could not send the key. */
export async function download(path: string, name: string, accept: string): Promise<void> {
  save(await (await read(path, accept)).blob(), name);
}

/** A response whose body is not parsed. */
export async function read(path: string, accept: string): Promise<Response> {
  const transport = transportFor(chosenTenant);
  const response = await transport.once('GET', path, { headers: { accept } });
  await transport.checked('GET', path, response);
  return response;
}

export function save(content: Blob, name: string): void {
  const url = URL.createObjectURL(content);
  Object.assign(document.createElement('a'), { href: url, download: name }).click();
  // By then, the browser has read the data.
  void systemClock.sleep(longestAnswerMs).then(() => URL.revokeObjectURL(url));
}

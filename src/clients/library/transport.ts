/**
 * Sends one call to the service with fetch. It repeats a call only if that cannot apply anything twice (`repeatable`), or if the
 * service refused it with a 429. The number of attempts is limited.
 *
 * It also recognises a server that is not Sluice. Suppose that another program listens on port 3000, and answers each
 * request with 200 and `{"status":"ok"}`. The client of a command asks for `/v1/me` after its first success, finds no
 * `keys_enabled` there, and throws. So no command works with that program's responses.
 */
import { asProblem, bodyLimitAdvice, pageStart, SluiceConnectionError, SluiceError } from './errors.ts';
import { jsonText } from './json-text.ts';
import { pause, retryAfterMs, waitMs } from './retries.ts';

export interface ClientOptions {
  /** The address of the service, including the path of a proxy. Default: `http://127.0.0.1:3000`. */
  readonly baseUrl?: string | URL;
  /** Sent as `Authorization: Bearer …`. */
  readonly apiKey?: string | undefined;
  /** The tenant to act for. Default: the key's own. Another tenant needs the scope `admin`. */
  readonly tenant?: string | undefined;
  /** The number of attempts for one call. 1: never repeat it. Default: 5. */
  readonly attempts?: number;
  /** If Retry-After is longer than this time, in milliseconds, the call fails instead of waiting. Default: 60,000. */
  readonly longestWaitMs?: number;
  /** Replaces the global fetch, for example to use a proxy. */
  readonly fetch?: typeof fetch;
}

/** The key of an option that only the commands set: the client makes sure that its server is Sluice. */
export const checksServer = Symbol('checks the server');

/** Options of every call. */
export interface CallOptions {
  /** Aborts the call, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** Query parameters. Undefined ones are omitted, and a list repeats its parameter. */
export type Query = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;

export interface ApiRequest extends CallOptions {
  /** Sent as JSON. A text or a Blob is sent unchanged. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly query?: Query | undefined;
  /** Whether repeating the call is safe. Default: false for POST, otherwise true. */
  readonly repeatable?: boolean;
}

interface CheckedRequest extends ApiRequest {
  /** Sluice's response has this member. Without it, the call throws a SluiceError with the code `not_sluice`. */
  readonly member?: string;
}

export interface ApiAnswer<T> {
  readonly status: number;
  readonly headers: Headers;
  readonly body: T;
}

/** A body that is sent while it is made. */
export interface RequestStream {
  pieces(): AsyncIterable<Uint8Array>;
  readonly sentBytes: number;
}

/** nginx's default limit on bodies. */
const usualBodyLimit = 1_048_576;
/** The response that has caused the check of the server waits for its result. */
const checkMs = 5_000;
const defaultUrl = 'http://127.0.0.1:3000';
/** Sluice writes these responses itself. Live calls and answers come from an API. */
const ownPath = /^\/(?:v1|admin)\/(?!jobs\/[^/]+\/answer\b)/;
/** Statuses of temporary failures: 429 and 503 from the service, the others from a proxy. */
export const passingStatuses: ReadonlySet<number> = new Set([429, 502, 503, 504, 524]);

export class Transport {
  /** Without a slash at the end. */
  readonly baseUrl: string;
  readonly attempts: number;
  readonly longestWaitMs: number;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #fetch: typeof fetch;
  #mustCheckServer: boolean;

  constructor(options: ClientOptions) {
    const { baseUrl = defaultUrl, apiKey, tenant, attempts = 5, longestWaitMs = 60_000 } = options;
    this.baseUrl = checkBaseUrl(baseUrl);
    if (!Number.isInteger(attempts) || attempts < 1) throw new RangeError('attempts must be an integer from 1');
    this.attempts = attempts;
    this.longestWaitMs = longestWaitMs;
    this.#headers = {
      ...(apiKey !== undefined && { authorization: `Bearer ${apiKey}` }),
      // Encoding changes no valid name. It lets the service explain an invalid one, where fetch would throw.
      ...(tenant !== undefined && { 'sluice-tenant': encodeURIComponent(tenant) }),
    };
    this.#fetch = options.fetch ?? globalThis.fetch;
    this.#mustCheckServer = checksServer in options;
  }

  /**
   * Sends the call, repeats it if necessary, and passes the response to `read`, whatever its status. Rejects with a
   * SluiceConnectionError if there is no response or if it is cut off.
   */
  async tries<T>(
    method: string,
    path: string,
    request: ApiRequest,
    read: (response: Response) => T | Promise<T>,
  ): Promise<T> {
    const repeatable = request.repeatable ?? method !== 'POST';
    for (let tries = 1; ; tries += 1) {
      let wantedMs: number | undefined;
      try {
        const response = await this.once(method, path, request);
        const again = response.status === 429 || (repeatable && passingStatuses.has(response.status));
        wantedMs = retryAfterMs(response.headers.get('retry-after'));
        if (!again || tries >= this.attempts || (wantedMs ?? 0) > this.longestWaitMs) return await read(response);
        await response.body?.cancel();
      } catch (error) {
        if (!(error instanceof SluiceConnectionError) || !repeatable || tries >= this.attempts) throw error;
      }
      await pause(waitMs(tries, wantedMs), request.signal);
    }
  }

  /** Sends the call once. `stream`: the body is sent while the response is read. */
  async once(
    method: string,
    path: string,
    request: CheckedRequest & { readonly stream?: RequestStream },
  ): Promise<Response> {
    const { body, query, signal, stream } = request;
    signal?.throwIfAborted();
    const headers: Record<string, string> = { accept: 'application/json', ...this.#headers };
    if (body !== undefined) headers['content-type'] = 'application/json';
    // fetch would join two spellings of one name.
    for (const [name, value] of Object.entries(request.headers ?? {})) headers[name.toLowerCase()] = value;
    const init = {
      method,
      headers,
      // Following a redirect would turn a POST into a GET, or lose its body.
      redirect: 'manual',
      // In every other mode, fetch keeps a copy of the whole stream for a redirect.
      ...(stream !== undefined ? { body: stream.pieces(), duplex: 'half', redirect: 'error', window: null } : {}),
      ...(body !== undefined ? { body: typeof body === 'string' || body instanceof Blob ? body : jsonText(body) } : {}),
      ...(signal == null ? {} : { signal }),
    } as RequestInit;
    let response: Response;
    try {
      response = await this.#fetch(`${this.baseUrl}${path}${queryText(query)}`, init);
    } catch (error) {
      signal?.throwIfAborted();
      // This error has no status, so a GET asks for the redirect again.
      if (reasonOf(error) === 'unexpected redirect' && stream !== undefined) {
        const response = await this.once('GET', path, { signal });
        if (response.status >= 300 && response.status < 400) return response;
        await response.body?.cancel();
      }
      const broken = this.connectionError(`${method} ${path}`, error);
      // A proxy may close the connection before its 413 can be read.
      const size = stream?.sentBytes ?? (init.body instanceof Blob ? init.body.size : String(init.body).length);
      if (size > usualBodyLimit && /ECONNRESET|EPIPE|other side closed/.test(reasonOf(error))) {
        broken.message += `. If a proxy is in front of Sluice, the request may be too large for it. ${bodyLimitAdvice}`;
      }
      throw broken;
    }
    if (this.#mustCheckServer && response.ok && ownPath.test(path) && request.member === undefined) {
      await this.#checkServer(response, signal);
    }
    return response;
  }

  /**
   * Throws a SluiceError if the server of this success is not Sluice. A question that fails proves nothing. Neither does
   * a web page, which a proxy may show for each path that it does not forward.
   */
  async #checkServer(success: Response, signal: AbortSignal | undefined): Promise<void> {
    const limited = AbortSignal.any([AbortSignal.timeout(checkMs), signal ?? []].flat());
    const request = { member: 'keys_enabled', repeatable: false, signal: limited };
    await this.call('GET', '/v1/me', request).catch((error: unknown) => {
      if (!(error instanceof SluiceError && error.code === 'not_sluice')) return;
      success.body?.cancel().catch(() => undefined);
      throw error;
    });
    this.#mustCheckServer = false;
  }

  /** Adds the key and the tenant to `init.headers`, and leaves the rest of the request and the response to the caller. */
  fetchWithKey(input: string | Request, init: RequestInit & { readonly headers: Headers }): Promise<Response> {
    for (const [name, value] of Object.entries(this.#headers)) init.headers.set(name, value);
    return this.#fetch.call(undefined, input, init);
  }

  async send<T>(method: string, path: string, request: ApiRequest = {}): Promise<ApiAnswer<T>> {
    return this.tries(method, path, request, async (response) => {
      const { status, headers } = response;
      return { status, headers, body: (await this.readBody(method, path, response, request.signal)) as T };
    });
  }

  async call<T>(method: string, path: string, request: CheckedRequest = {}): Promise<T> {
    const { status, headers, body } = await this.send<T>(method, path, request);
    const isPage = typeof body === 'string' && ownPath.test(path) && pageStart.test(body);
    if (status < 200 || status > 299 || isPage) throw errorOf(`${method} ${path}`, status, headers, body);
    if (request.member === undefined || request.member in Object(body)) return body;
    const problem = { code: 'not_sluice', detail: `the server at ${this.baseUrl} is not Sluice` };
    throw errorOf(`${method} ${path}`, status, headers, problem);
  }

  /** Checks a response that is read in pieces. Throws a SluiceError if it is not a success. */
  async checked(method: string, path: string, response: Response, signal?: AbortSignal): Promise<Response> {
    if (response.ok) return response;
    const body = await this.readBody(method, path, response, signal);
    throw errorOf(`${method} ${path}`, response.status, response.headers, body);
  }

  async readBody(method: string, path: string, response: Response, signal?: AbortSignal): Promise<unknown> {
    try {
      const text = await response.text();
      // Sluice writes only valid JSON, so anything else under that type was cut off.
      const isJson = response.ok && response.headers.get('content-type')?.startsWith('application/json');
      return isJson && text !== '' && ownPath.test(path) ? JSON.parse(text) : parsed(text);
    } catch (error) {
      signal?.throwIfAborted();
      throw this.connectionError(`${method} ${path}`, error);
    }
  }

  connectionError(request: string, cause: unknown): SluiceConnectionError {
    if (cause instanceof SluiceConnectionError) return cause;
    const text = `${request}: no answer from ${this.baseUrl} (${reasonOf(cause)})`;
    return new SluiceConnectionError(text, { cause });
  }
}

export function errorOf(request: string, status: number, headers: Headers, body: unknown): SluiceError {
  return new SluiceError(request, asProblem(status, body), retryAfterMs(headers.get('retry-after')));
}

/** fetch says only "fetch failed". The cause has the reason, or one reason for each address. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { cause } = error;
  if (cause instanceof AggregateError && cause.errors.length > 0) return reasonOf(cause.errors[0]);
  if (cause instanceof Error && cause.message !== '') return cause.message;
  return error.message;
}

function checkBaseUrl(baseUrl: string | URL): string {
  let url: URL;
  try {
    url = new URL(baseUrl);
  } catch {
    throw new TypeError(`the base URL ${JSON.stringify(String(baseUrl))} is not a URL like http://127.0.0.1:3000`);
  }
  const { protocol, username, password, search, hash } = url;
  if (protocol !== 'http:' && protocol !== 'https:') {
    throw new TypeError(`the base URL must be http or https, not ${protocol}`);
  }
  if (username !== '' || password !== '') throw new TypeError('the base URL must have no credentials; give an apiKey');
  if (search !== '' || hash !== '') throw new TypeError('the base URL must have no query and no fragment');
  return url.href.replace(/\/+$/, '');
}

function queryText(query: Query = {}): string {
  const parameters = new URLSearchParams();
  for (const [name, values] of Object.entries(query)) {
    for (const value of [values].flat()) if (value !== undefined) parameters.append(name, String(value));
  }
  const text = parameters.toString();
  return text === '' ? '' : `?${text}`;
}

/** Parses JSON. Returns other texts unchanged, and null for an empty body. */
function parsed(text: string): unknown {
  if (text === '') return null;
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

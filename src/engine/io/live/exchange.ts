/**
 * The types between the gateway's HTTP route and the code that calls the upstream for it (`attempt.ts`).
 *
 * An application sends a request to `/gateway/{upstream}/{path}`, and waits. The route opens an *exchange* with that
 * live call and a `Respond` function. The upstream's response then streams to the application through `Respond`. If no
 * response comes, as after a timeout, the route gets a `LiveFailure` and answers with its own error.
 */
import type { LiveRequest } from '../../decisions/requests/build-request.ts';
import type { LiveCall } from './ticket.ts';

export type { LiveRequest };

export interface LiveResponse {
  readonly status: number;
  /** Names in lower case, secrets redacted. `content-length` and `content-encoding` are present only if they describe `body`. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** Decoded and redacted. Throws after its last piece if the response breaks off. */
  readonly body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

/** The error of a body that Sluice has ended, and not the upstream. */
export class ResponseCut extends Error {
  /** null: no setting changes the limit. */
  readonly setting: string | null;

  constructor(reason: string, setting: string | null) {
    super(reason);
    this.setting = setting;
  }
}

/** Passes a response to the caller at the caller's pace. Stops reading if the caller leaves. Never rejects. */
export type Respond = (response: LiveResponse) => Promise<void>;

/** Why the caller gets no response of the upstream. `error` has no secrets. */
export interface LiveFailure {
  /** `lost` and `timeout`: the request has left. */
  readonly kind: 'not_sent' | 'unknown_account' | 'tenant_not_allowed' | 'invalid_request' | 'lost' | 'timeout';
  readonly error: string;
}

/** The attempts of one live call. They call `Respond` at most once. */
export interface LiveExchange {
  readonly attempt: LiveCall['attempt'];
  /** Called after the last attempt. Passes on a response that was withheld. null: the caller has its response. */
  finish(): Promise<LiveFailure | null>;
}

export type OpenExchange = (request: LiveRequest, respond: Respond) => LiveExchange;

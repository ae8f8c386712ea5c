/** A request that is ready to be sent. `build-request.ts` makes it, and `send-request.ts` sends it. */
import type { Upstream } from '../../model/definitions/definitions.ts';

export interface OutboundRequest {
  readonly url: URL;
  readonly method: string;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /** No item, upstream or account has stated the `accept` header, so it says nothing about the expected response. */
  readonly hasDefaultAccept?: boolean;
  /** A text is sent as UTF-8; null: no body. */
  readonly body: string | Buffer | null;
  /** The credentials have set fields in the body. */
  readonly hasFields?: true;
  /** For the whole call, until the end of the body. */
  readonly timeoutMs: number;
  /** The longest time between two bytes of the response; null: only `timeoutMs` applies. */
  readonly idleTimeoutMs: number | null;
  readonly connectTimeoutMs: number;
  /** How much of the response's body is kept. */
  readonly keepBytes: number;
  /** Rules or `settle_from` read so many bytes of the body, also beyond `keepBytes`. */
  readonly ruleBytes?: number;
  readonly allowPrivateAddresses: boolean;
  /** PEM texts, with their secrets filled in; null: public authorities, and no client certificate. */
  readonly tls: Upstream['tls'];
  /** The call may go through a proxy. */
  readonly proxy: boolean;
  /** Values to redact in the response. */
  readonly secrets: readonly string[];
}

/** What decides which connections a call can use, and how they open. */
export type RouteSettings = Pick<
  OutboundRequest,
  'url' | 'allowPrivateAddresses' | 'proxy' | 'tls' | 'connectTimeoutMs'
>;

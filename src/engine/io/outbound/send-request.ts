/**
 * Makes one HTTP call and returns how it ended. `src/engine/decisions/outcome/settle.ts` interprets the result. It
 * never throws, never retries, and never follows a redirect.
 *
 * The call's permit is checked just before the first byte is written, and nothing is sent if it has expired. A request
 * is written at most once. Every call ends by its deadline, and releases or closes its socket.
 */

import { type FaultPoints, noFaultPoints } from '../../../system/fault-points.ts';
import { fitsHeader } from '../../../system/request/header-secret.ts';
import { isConnectionHeader } from '../../../system/request/request-rules.ts';
import { storedPhrases } from '../../../system/stored-phrases.ts';
import type { OutboundRequest, RouteSettings } from '../../decisions/requests/outbound-request.ts';
import { invalidTlsCode } from '../../model/jobs/connection-failure.ts';
import { type CallResult, cancelledCode } from '../../model/jobs/outcome.ts';
import { Call, type CallContext, givenUpText, type SendOptions } from './call.ts';
import { CallWatch } from './call-watch.ts';
import { NameWaits } from './name-waits.ts';
import { type RouteOptions, Routes } from './routes.ts';
import type { SpareConnections } from './spare-connections.ts';

export type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
export type { SendOptions } from './call.ts';

export interface Sender {
  send(request: OutboundRequest, options: SendOptions): Promise<CallResult>;
  /** The connections that are opened ahead of calls with these settings. undefined: no connection can be opened. */
  sparesOf(settings: RouteSettings): SpareConnections | undefined;
  /** Aborts the calls in flight, as their signals would, and closes every socket. */
  close(): Promise<void>;
}

export interface SenderOptions extends RouteOptions {
  readonly faultPoints?: FaultPoints;
  /** How many calls its user can have at once. Default: any number. */
  readonly slots?: number;
}

export function createSender({
  faultPoints = noFaultPoints,
  slots = Infinity,
  ...routeOptions
}: SenderOptions): Sender {
  const { clock } = routeOptions;
  const watch = new CallWatch(clock);
  const routes = new Routes(routeOptions);
  const closing = new AbortController();
  const context: CallContext = { clock, watch, closing: closing.signal, faultPoints, nameWaits: new NameWaits(slots) };

  return {
    send(request, options) {
      return new Promise((resolve) => {
        const refuse = (code: string, error: string) =>
          new Call(request, options, context, resolve).endUnsent(code, error);
        const issue = unsendableHeader(request);
        if (issue !== null) return refuse('invalid_header', issue);
        if (closing.signal.aborted || options.signal.aborted) return refuse(cancelledCode, givenUpText);
        const route = routes.of(request);
        if (typeof route === 'string') return refuse(invalidTlsCode, route);
        options.onRoute?.(route.spares);
        const begin = (routed: OutboundRequest, end: (result: CallResult) => void) => {
          const call = new Call(routed, options, context, end, route);
          watch.add(call);
          return call;
        };
        route.send(request, begin, resolve);
      });
    },
    sparesOf(settings) {
      const route = closing.signal.aborted ? undefined : routes.of(settings);
      return typeof route === 'object' ? route.spares : undefined;
    },
    async close() {
      closing.abort();
      watch.checkAll();
      await routes.destroy();
    },
  };
}

/**
 * Finds headers that undici would refuse, because its pool would then treat the client as busy for ever. Items' headers
 * were checked at submission; these are the operator's, with secrets filled in.
 */
function unsendableHeader({ headers }: OutboundRequest): string | null {
  for (const name of Object.keys(headers)) {
    if (!sendableNames.has(name)) {
      if (name !== 'host' && isConnectionHeader(name)) return `header ${name} belongs to the connection; remove it`;
      if (!/^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/.test(name)) return `${JSON.stringify(name)} is not a header name`;
      if (sendableNames.size < maxNames) sendableNames.add(name);
    }
    if (!fitsHeader(headers[name]!)) return `header ${name} ${storedPhrases.unsendableValue}`;
  }
  return null;
}

/** Header names that have passed the check. Nearly all calls use the same few, so each is checked only once. */
const sendableNames = new Set<string>();
const maxNames = 1000;

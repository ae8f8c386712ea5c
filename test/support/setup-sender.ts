/** A sender that is closed when its test ends, and calls in which a test names only what matters to it. */
import type { Test } from 'tap';
import {
  createSender,
  type OutboundRequest,
  type Sender,
  type SenderOptions,
  type SendOptions,
} from '../../src/engine/io/outbound/send-request.ts';
import type { CallResult } from '../../src/engine/model/jobs/outcome.ts';
import { systemClock } from '../../src/system/clock.ts';
import { type Lookup, Resolver } from '../../src/system/names/resolver.ts';
import { SteppedClock } from './stepped-clock.ts';

export type Call = Partial<OutboundRequest> & Partial<SendOptions> & { readonly url: URL };

export interface TestSender {
  readonly sender: Sender;
  /** The sender's clock, unless the test gave its own. */
  readonly clock: SteppedClock;
  send(call: Call): Promise<CallResult>;
}

/** @param lookup takes the place of `dns.lookup` */
export function setupSender(
  t: Test,
  { lookup, ...options }: Partial<SenderOptions> & { readonly lookup?: Lookup } = {},
): TestSender {
  const clock = senderClock();
  const sender = createSender({ clock, names: new Resolver(options.clock ?? clock, lookup), ...options });
  t.teardown(() => sender.close());
  return {
    sender,
    clock,
    send({ mayStillSend, startedAtMs, signal, onRoute, mayGrow = () => true, ...request }) {
      return sender.send(
        {
          method: 'POST',
          headers: {},
          body: null,
          timeoutMs: 600_000,
          idleTimeoutMs: null,
          keepBytes: 64 * 1024,
          connectTimeoutMs: 600_000,
          allowPrivateAddresses: true,
          tls: null,
          proxy: true,
          secrets: [],
          ...request,
        },
        {
          mayStillSend: mayStillSend ?? (() => true),
          mayGrow,
          onRoute,
          startedAtMs: startedAtMs ?? (options.clock ?? clock).monotonicMs(),
          signal: signal ?? new AbortController().signal,
        },
      );
    },
  };
}

/** Time stands still until the test moves it. Only the short sleeps of the watch over calls are real, so that it sees an abort. */
function senderClock(): SteppedClock {
  const clock = new SteppedClock();
  const { sleep } = clock;
  clock.sleep = (ms, signal) => (ms < 100 ? systemClock.sleep(1, signal) : sleep(ms, signal));
  return clock;
}

/** The answer, or a test that fails with what came instead. */
export function answered(result: CallResult): Extract<CallResult, { kind: 'answered' }> {
  if (result.kind !== 'answered') throw new Error(`not answered: ${JSON.stringify(result)}`);
  return result;
}

/**
 * Connects to the first address of a host that accepts (Happy Eyeballs, RFC 8305). Node's own version gives up on an address
 * after 250 ms, so it never reaches a distant host whose last address is unreachable. Here the next address starts after this
 * time too, but the earlier ones go on.
 */
import { isIPv6, type Socket } from 'node:net';
import type { Clock } from '../../../system/clock.ts';

/** The head start of each address (RFC 8305, 5). */
const headStartMs = 250;

export interface RaceOptions {
  readonly clock: Clock;
  /** The time that `open` gives to each address. */
  readonly timeoutMs: number;
  readonly open: (address: string) => Promise<Socket>;
}

/** Closes the sockets that open later. Throws if no address accepts. */
export async function firstSocket(addresses: readonly string[], options: RaceOptions): Promise<Socket> {
  const { clock, timeoutMs, open } = options;
  let first: Socket | undefined;
  const attempts: Array<Promise<Socket>> = [];
  const keepFirst = (socket: Socket) => {
    first ??= socket;
    if (socket !== first) socket.destroy();
    return first;
  };
  let waiting = new AbortController();
  for (const address of alternatingFamilies(addresses)) {
    if (attempts.length > 0) await clock.sleep(Math.min(headStartMs, timeoutMs / 2), waiting.signal);
    if (first !== undefined) break;
    waiting = new AbortController();
    const attempt = open(address).then(keepFirst);
    const stopWaiting = () => waiting.abort();
    attempt.then(stopWaiting, stopWaiting);
    attempts.push(attempt);
  }
  return Promise.any(attempts).catch(({ errors }: AggregateError) => {
    throw errors.length === 1 ? errors[0] : Object.assign(new AggregateError(errors), { code: errors[0].code });
  });
}

/** Often a whole family is unreachable. Begins with the address that the resolver prefers. */
function alternatingFamilies(addresses: readonly string[]): string[] {
  const preferred = addresses.filter((address) => isIPv6(address) === isIPv6(addresses[0]!));
  const others = addresses.filter((address) => !preferred.includes(address));
  return addresses.flatMap((_, n) => [preferred[n], others[n]]).filter((address) => address !== undefined);
}

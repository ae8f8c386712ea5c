/**
 * Resolves the host of a call, and refuses one that would lead anywhere but to the public Internet. The check is made on the
 * very addresses that the socket then connects to, so a DNS answer that changes between two look-ups does not help; a host
 * that resolves to public and private addresses together is refused as a whole.
 * Which addresses are public is decided in `src/engine/decisions/requests/ip-address.ts`.
 */
import net from 'node:net';
import type { Names } from '../../../system/names/resolver.ts';
import { isPublicAddress } from '../../decisions/requests/ip-address.ts';

export interface GuardOptions {
  readonly allowPrivateAddresses: boolean;
  readonly names: Names;
}

/** No socket was opened: the host is not on the public Internet. */
export class AddressRefusedError extends Error {
  readonly code = 'address_refused';

  constructor(hostname: string, address: string) {
    const which = hostname === address ? address : `${hostname} (${address})`;
    super(`${which} is not a public address, and allow_private_addresses of the upstream is off`);
    this.name = 'AddressRefusedError';
  }
}

/** One or more addresses that a socket may connect to. Throws an AddressRefusedError, or the error of the resolver. */
export async function allowedAddresses(hostname: string, options: GuardOptions): Promise<readonly string[]> {
  const addresses = net.isIP(hostname) === 0 ? await options.names.resolve(hostname) : [hostname];
  const refused = options.allowPrivateAddresses ? undefined : addresses.find((address) => !isPublicAddress(address));
  if (refused !== undefined) throw new AddressRefusedError(hostname, refused);
  return addresses;
}

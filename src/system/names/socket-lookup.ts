/** Lets the sockets that libraries open to this process's own servers, such as PostgreSQL, use its resolver. */
import { isIP, type LookupFunction } from 'node:net';
import { systemResolver } from './resolver.ts';

/** The option `lookup` of a socket or an HTTP agent. */
export const socketLookup: LookupFunction = (hostname, { all }, callback) => {
  systemResolver.keep(hostname);
  systemResolver.resolve(hostname).then(
    (addresses) => {
      const found = addresses.map((address) => ({ address, family: isIP(address) }));
      if (all) callback(null, found);
      else callback(null, found[0]!.address, found[0]!.family);
    },
    (error: Error) => callback(error, []),
  );
};

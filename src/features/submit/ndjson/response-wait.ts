/**
 * When the response to a stream begins. Once a response has begun, nginx passes on no more of the request, and Caddy and
 * Traefik can drop some lines. So the response waits for the end of the request wherever a proxy may be in between.
 * No timer ends that wait, because the lines after a pause would be lost.
 */

import type { IncomingHttpHeaders } from 'node:http';
import { hasPreference } from '../../../http/prefer.ts';

const proxyHeader = /^(?:via|forwarded|x-real-ip|x-forwarded-.*)$/;

export function waitsForRequest(headers: IncomingHttpHeaders): boolean {
  return (
    // nginx adds no header of its own, but it states the length of a request that it has buffered.
    headers['content-length'] !== undefined ||
    hasPreference(headers.prefer, 'respond-after-request') ||
    Object.keys(headers).some((name) => proxyHeader.test(name))
  );
}

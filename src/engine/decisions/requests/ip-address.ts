/**
 * Which IP addresses are on the public Internet: what a call may reach unless its upstream allows private addresses.
 * IPv4 uses a deny list; IPv6 allows global unicast only and refuses the special blocks inside it. Both follow the IANA
 * special-purpose address registries (RFC 6890, RFC 8190); blocks that are reachable but serve no API (relays, anycast
 * services, tunnels) are refused too, since they lead to places that the address itself does not show. Fails closed: an
 * invalid address is not public.
 */
import { BlockList, isIPv4, isIPv6 } from 'node:net';

/** [network, prefix length] */
type Block = readonly [network: string, bits: number];

const refusedIpv4: readonly Block[] = [
  ['0.0.0.0', 8], // this network; 0.0.0.0 reaches the local host (RFC 791, 3.2; RFC 1122, 3.2.1.3)
  ['10.0.0.0', 8], // private (RFC 1918)
  ['100.64.0.0', 10], // shared by carrier-grade NAT (RFC 6598); a cloud's metadata service is 100.100.100.200
  ['127.0.0.0', 8], // loopback (RFC 1122, 3.2.1.3)
  ['168.63.129.16', 32], // a cloud's platform service, reachable only from inside it, on a public-looking address
  ['169.254.0.0', 16], // link-local (RFC 3927); 169.254.169.254 is the usual metadata service
  ['172.16.0.0', 12], // private (RFC 1918)
  ['192.0.0.0', 24], // IETF protocol assignments (RFC 6890); a cloud's metadata service is 192.0.0.192
  ['192.0.2.0', 24], // documentation (RFC 5737)
  ['192.31.196.0', 24], // AS112 (RFC 7535)
  ['192.52.193.0', 24], // automatic multicast tunnelling (RFC 7450)
  ['192.88.99.0', 24], // 6to4 relay anycast, deprecated (RFC 7526)
  ['192.168.0.0', 16], // private (RFC 1918)
  ['192.175.48.0', 24], // AS112 direct delegation (RFC 7534)
  ['198.18.0.0', 15], // benchmarking (RFC 2544)
  ['198.51.100.0', 24], // documentation (RFC 5737)
  ['203.0.113.0', 24], // documentation (RFC 5737)
  ['224.0.0.0', 4], // multicast (RFC 1112)
  ['240.0.0.0', 4], // reserved (RFC 1112, 4), 255.255.255.255 broadcast (RFC 919) with it
];

/**
 * Global unicast addresses (RFC 4291, 2.4). All others are refused: unspecified ::, loopback ::1, IPv4-compatible ::/96 and
 * IPv4-mapped ::ffff:0:0/96 (RFC 4291, 2.5), discard-only 100::/64 (RFC 6666), segment routing 5f00::/16 (RFC 9602), unique
 * local fc00::/7 (RFC 4193; metadata services are fd00:ec2::254 and fd20:ce::254), link-local fe80::/10, site-local
 * fec0::/10 (RFC 3879), multicast ff00::/8.
 */
const globalUnicast: Block = ['2000::', 3];

const refusedIpv6: readonly Block[] = [
  ['2001::', 23], // IETF protocol assignments (RFC 2928): Teredo (RFC 4380), benchmarking (RFC 5180), ORCHID (RFC 7343), …
  ['2001:db8::', 32], // documentation (RFC 3849)
  ['2002::', 16], // 6to4 (RFC 3056; deprecated, RFC 7526): an IPv4 address in disguise
  ['2620:4f:8000::', 48], // AS112 direct delegation (RFC 7534)
  ['3fff::', 20], // documentation (RFC 9637)
];

/** The well-known prefix of NAT64 (RFC 6052, 2.1). On a network without IPv4, public IPv4 hosts have such addresses. */
const nat64 = blockList('ipv6', [['64:ff9b::', 96]]);
const unicast = blockList('ipv6', [globalUnicast]);
const refused = { 4: blockList('ipv4', refusedIpv4), 6: blockList('ipv6', refusedIpv6) };

function blockList(type: 'ipv4' | 'ipv6', blocks: readonly Block[]): BlockList {
  const list = new BlockList();
  for (const [network, bits] of blocks) list.addSubnet(network, bits, type);
  return list;
}

/** Whether a call to this address goes to the public Internet. An address with a zone is never public. */
export function isPublicAddress(ip: string): boolean {
  if (isIPv4(ip)) return !refused[4].check(ip, 'ipv4');
  if (!isIPv6(ip) || ip.includes('%')) return false;
  if (nat64.check(ip, 'ipv6')) return isPublicAddress(embeddedIpv4(ip));
  return unicast.check(ip, 'ipv6') && !refused[6].check(ip, 'ipv6');
}

/** The last 32 bits of an IPv6 address, as IPv4. */
function embeddedIpv4(ip: string): string {
  const [high = 0, low = 0] = new URL(`http://[${ip}]`).hostname
    .slice(1, -1)
    .split(':')
    .slice(-2)
    .map((group) => Number.parseInt(group || '0', 16));
  return [high >> 8, high & 255, low >> 8, low & 255].join('.');
}

// Decides whether a webhook may go to an IP address. IPv4 addresses and ranges are compared in their IPv4-mapped form, so both
// spellings get the same answer.

import { type BlockList, builtin } from "./builtins.ts";

/** These prefixes of 96 bits precede an IPv4 address. A NAT64 gateway passes the connection on to that address (RFC 6052). */
const MAPPED = "::ffff:";
const NAT64 = "64:ff9b::";

/** Global unicast is 2000::/3. That leaves out loopback, link-local, unique-local and IPv4-compatible addresses. */
const UNICAST = ["2000::/3", `${MAPPED}0.0.0.0/96`, `${NAT64}/96`];

/** The IPv4 and IPv6 ranges that are not globally reachable (IANA's special-purpose registries), and multicast. */
const NOT_PUBLIC = [
  "0.0.0.0/8",
  "10.0.0.0/8",
  "100.64.0.0/10",
  "127.0.0.0/8",
  "169.254.0.0/16",
  "172.16.0.0/12",
  "192.0.0.0/24",
  "192.0.2.0/24",
  "192.88.99.0/24",
  "192.168.0.0/16",
  "198.18.0.0/15",
  "198.51.100.0/24",
  "203.0.113.0/24",
  "224.0.0.0/3",
  // Teredo and 6to4 are tunnels to any IPv4 address.
  "2001::/23",
  "2002::/16",
  "2001:db8::/32",
  "3fff::/20",
];

/**
 * Returns the test for an address: it passes if it is public or in one of the `allowed` ranges. `true` allows all.
 * Throws `TypeError` for a range that is neither an address nor like `10.0.0.0/8`.
 */
export function addressGuard(allowed: boolean | readonly string[]): (address: string) => boolean {
  if (allowed === true) return () => true;
  const exceptions = listOf(allowed || [], MAPPED);
  return (address) => isAddress(address) && (has(exceptions, address) || isPublic(address));
}

/** Whether a host is an IP address without a zone, as `URL` and resolvers spell them. */
export const isAddress = (host: string): boolean =>
  builtin("net").isIP(host) !== 0 && !host.includes("%");

let known: { readonly unicast: BlockList; readonly notPublic: readonly BlockList[] } | undefined;

function isPublic(address: string): boolean {
  known ??= {
    unicast: listOf(UNICAST, MAPPED),
    notPublic: [listOf(NOT_PUBLIC, MAPPED), listOf(NOT_PUBLIC, NAT64)],
  };
  return has(known.unicast, address) && !known.notPublic.some((list) => has(list, address));
}

const has = (list: BlockList, address: string): boolean =>
  list.check(address.includes(":") ? address : MAPPED + address, "ipv6");

/** @param ipv4Prefix Makes an IPv6 range of an IPv4 range. */
function listOf(ranges: readonly string[], ipv4Prefix: string): BlockList {
  const list = new (builtin("net").BlockList)();
  for (const range of ranges) {
    const [, address = "", length] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
    const isIpv6 = address.includes(":");
    const bits = length === undefined ? 128 : Number(length) + (isIpv6 ? 0 : 96);
    if (!isAddress(address) || bits > 128)
      throw new TypeError(`${range} is no address, and no range like 10.0.0.0/8`);
    list.addSubnet(isIpv6 ? address : ipv4Prefix + address, bits, "ipv6");
  }
  return list;
}

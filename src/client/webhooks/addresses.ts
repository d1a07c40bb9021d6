// Decides whether a webhook may go to an IP address. An address is a string of 128 bits here, and a range is its prefix.
// An IPv4 address has the bits of its IPv4-mapped form, so both spellings get the same answer.

const MAPPED = "0".repeat(80) + "1".repeat(16);
const BYTE = /^(0|[1-9]\d{0,2})$/;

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
  const exceptions = (allowed || []).map(prefixOf);
  return (address) => {
    const bits = bitsOf(address);
    return bits !== undefined && (exceptions.some((it) => bits.startsWith(it)) || isPublic(bits));
  };
}

/** Whether a host is an IP address, as `URL` and resolvers spell them. */
export const isAddress = (host: string): boolean => bitsOf(host) !== undefined;

let known: { readonly nat64: string; readonly notPublic: readonly string[] } | undefined;

function isPublic(given: string): boolean {
  known ??= { nat64: prefixOf("64:ff9b::/96"), notPublic: NOT_PUBLIC.map(prefixOf) };
  // A NAT64 gateway passes the connection on to the IPv4 address in the last 32 bits (RFC 6052).
  const bits = given.startsWith(known.nat64) ? MAPPED + given.slice(96) : given;
  // Global unicast is 2000::/3. That leaves out loopback, link-local, unique-local and IPv4-compatible addresses.
  const isUnicast = bits.startsWith(MAPPED) || bits.startsWith("001");
  return isUnicast && !known.notPublic.some((prefix) => bits.startsWith(prefix));
}

function prefixOf(range: string): string {
  const [, address = "", length] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
  const bits = bitsOf(address);
  const count = length === undefined ? 128 : Number(length) + (address.includes(":") ? 0 : 96);
  if (bits === undefined || count > 128)
    throw new TypeError(`${range} is no address, and no range like 10.0.0.0/8`);
  return bits.slice(0, count);
}

const binary = (value: number, width: number): string => value.toString(2).padStart(width, "0");

function bitsOf(address: string): string | undefined {
  if (!address.includes(":")) {
    const bytes = address.split(".");
    const isValid = bytes.length === 4 && bytes.every((it) => BYTE.test(it) && Number(it) < 256);
    return isValid ? MAPPED + bytes.map((byte) => binary(Number(byte), 8)).join("") : undefined;
  }
  if (!/^[\da-f:.]+$/i.test(address) || !URL.canParse(`http://[${address}]`)) return undefined;
  // `URL` rewrites a dotted end as hexadecimal groups.
  const [head = "", tail = ""] = new URL(`http://[${address}]`).hostname
    .split("::")
    .map((half) => (half.match(/\w+/g) ?? []).map((it) => binary(Number(`0x${it}`), 16)).join(""));
  return head.padEnd(128 - tail.length, "0") + tail;
}

// Connections to the peer port that have not completed their handshake. Their number is limited. When there are too many,
// the source address with the most of them loses one, so that a client that opens many harms only itself. Connections from
// the hosts of cluster nodes are closed last.

import { plainAddress } from "../../base/lib/text/loopback.ts";
import type { Link } from "./link.ts";

/** Maximum number of connections to the peer port that have not completed their handshake. */
const STRANGERS_MAX = 64;

/** The connections to a node's peer port that have not completed their handshake, oldest first. */
export class Strangers {
  /** The source address of each connection that has not completed its handshake. */
  readonly #links = new Map<Link, string>();
  readonly #isPeerAddress: (address: string) => boolean;

  /** @param isPeerAddress Whether a node of the cluster has this address. */
  constructor(isPeerAddress: (address: string) => boolean) {
    this.#isPeerAddress = isPeerAddress;
  }

  get size(): number {
    return this.#links.size;
  }

  /** Tracks a new connection until its handshake is complete. When there are too many such connections, closes one of them. */
  add(link: Link, remoteAddress: string): void {
    const address = plainAddress(remoteAddress);
    this.#links.set(link, this.#isPeerAddress(address) ? `peer ${address}` : sourceOf(address));
    if (this.#links.size > STRANGERS_MAX) this.#oldestOfBusiest()?.end({ reason: "too_many" });
  }

  delete(link: Link): void {
    this.#links.delete(link);
  }

  [Symbol.iterator](): IterableIterator<Link> {
    return this.#links.keys();
  }

  #oldestOfBusiest(): Link | undefined {
    const bySource = Map.groupBy(this.#links, ([, source]) => source);
    const sources = [...bySource].sort(
      ([left, ofLeft], [right, ofRight]) =>
        Number(left.startsWith("peer ")) - Number(right.startsWith("peer ")) ||
        ofRight.length - ofLeft.length,
    );
    return sources[0]?.[1][0]?.[0];
  }
}

/**
 * The source under which a remote address is counted for the connection limit: the IPv4 address itself, or the first 64
 * bits of an IPv6 address, since one machine may have all addresses that begin with them.
 */
export function sourceOf(address: string): string {
  if (!address.includes(":")) return address;
  const [head = "", tail] = address.split("::");
  const groups = head === "" ? [] : head.split(":");
  if (tail !== undefined) {
    const behind = tail === "" ? 0 : tail.split(":").length;
    while (groups.length < 8 - behind) groups.push("0");
  }
  return groups.slice(0, 4).join(":");
}

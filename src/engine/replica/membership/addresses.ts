// Finds the addresses of the other nodes. An address in the configured node list overrides the one in the stored membership.

import { addressText, type Member, type Membership } from "../../../base/model/cluster.ts";
import type { PeerAddress } from "../ports.ts";

/** Addresses of all nodes that a node connects to: the cluster members, and configured nodes that are not members yet. */
export function peersOf(
  ownId: string,
  membership: Membership,
  listed: readonly PeerAddress[],
): readonly PeerAddress[] {
  const peers: PeerAddress[] = [];
  for (const { nodeId, address } of membership.members) {
    if (nodeId === ownId) continue;
    const at = listed.find((known) => known.nodeId === nodeId) ?? parseAddress(nodeId, address);
    if (at !== undefined) peers.push(at);
  }
  // Also connect to configured nodes that are not members yet: they need to learn the cluster's id and membership.
  for (const other of listed) {
    if (other.nodeId === ownId) continue;
    if (!peers.some(({ nodeId }) => nodeId === other.nodeId)) peers.push(other);
  }
  return peers;
}

/** Whether the configured node list differs from the cluster's members. If so, the list only supplies addresses. */
export const isOtherThan = (
  listed: readonly PeerAddress[],
  { members }: Pick<Membership, "members">,
): boolean =>
  listed.length > 0 &&
  (listed.length !== members.length ||
    !listed.every((known) => members.some(({ nodeId }) => nodeId === known.nodeId)));

/** The configured address of a member, as `host:port`, if the membership stores another one. */
export function overridingAddress(
  { nodeId, address }: Pick<Member, "nodeId" | "address">,
  listed: readonly PeerAddress[],
): string | undefined {
  const known = listed.find((other) => other.nodeId === nodeId);
  const stored = parseAddress(nodeId, address);
  if (known === undefined || (known.host === stored?.host && known.port === stored.port))
    return undefined;
  return addressText(known);
}

/** Guesses a node's HTTP URL before the first connection to it: one port above its peer port. Empty if the node is not configured. */
export function guessHttpUrl(nodeId: string, listed: readonly PeerAddress[]): string {
  const address = listed.find((known) => known.nodeId === nodeId);
  if (address === undefined) return "";
  const host = address.host.includes(":") ? `[${address.host}]` : address.host;
  return `http://${host}:${address.port + 1}`;
}

/** Parses `host:port`; undefined when it is malformed. */
export function parseAddress(nodeId: string, address: string): PeerAddress | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(address);
  const host = match?.[1] ?? match?.[2];
  return host === undefined ? undefined : { nodeId, host, port: Number(match?.[3]) };
}

// The members of a cluster, as they are stated in the log and in the node's own `state` file.

/** Leadership priority of a node that configures none. */
export const NODE_PRIORITY_DEFAULT = 100;

/** Maximum number of cluster members, learners included: each node saves the membership in a file of limited size. */
export const MEMBERS_MAX = 12;

/** One node of a cluster, as the membership describes it. */
export interface Member {
  readonly nodeId: string;
  /** Where peers reach the member: `host:port`, IPv6 in brackets; empty for a node that never had peers. */
  readonly address: string;
  /** Base URL of the member's HTTP API; empty if it is not known. */
  readonly httpUrl: string;
  /** Leadership priority: among the nodes that could lead, the one with the highest value is preferred. */
  readonly priority: number;
  /** The id of the node's data directory: a new directory has a new id. 32 hexadecimal digits; empty until the node has first connected. */
  readonly incarnation: string;
  /** Whether the member was a voter and lost its data. The leader makes it a voter again once it has caught up. */
  readonly isReturning: boolean;
}

/** The `address` of a member. */
export const addressText = ({
  host,
  port,
}: {
  readonly host: string;
  readonly port: number;
}): string => `${host.includes(":") ? `[${host}]` : host}:${port}`;

/**
 * The voters, the learners and the addresses of a cluster. Both lists of node ids are sorted, and name nodes in
 * `members`.
 */
export interface Membership {
  /** Version number of the cluster membership, which grows with every membership change. */
  readonly epoch: number;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** All members of the cluster, sorted by node id. */
  readonly members: readonly Member[];
}

/** The membership of a single-node cluster. */
export const aloneAs = (nodeId: string, incarnation: string): Membership => ({
  epoch: 1,
  voters: [nodeId],
  learners: [],
  members: [
    {
      nodeId,
      address: "",
      httpUrl: "",
      priority: NODE_PRIORITY_DEFAULT,
      incarnation,
      isReturning: false,
    },
  ],
});

/** Whether this node is the only voter, so that it decides without its peers. */
export const isAlone = (membership: Membership, nodeId: string): boolean =>
  membership.voters.length === 1 && membership.voters[0] === nodeId;

/** Whether a node is a cluster member with its present incarnation (the id of its data directory). */
export const isMember = (
  membership: Membership,
  node: { readonly nodeId: string; readonly incarnation: string },
): boolean =>
  membership.members.some(
    ({ nodeId, incarnation }) => nodeId === node.nodeId && incarnation === node.incarnation,
  );

/** Parses a cluster membership from JSON; undefined if the text is not valid. Never throws. */
export function parseMembership(text: string): Membership | undefined {
  try {
    const value = JSON.parse(text) as Partial<Membership> | null;
    const lists = [value?.voters, value?.learners];
    const isOne =
      lists.every((ids) => Array.isArray(ids) && ids.every((id) => typeof id === "string")) &&
      Array.isArray(value?.members) &&
      value.members.every(isMemberShaped);
    return isOne ? (value as Membership) : undefined;
  } catch {
    return undefined;
  }
}

const isMemberShaped = (member: Partial<Member> | null): boolean =>
  typeof member?.nodeId === "string" &&
  typeof member.address === "string" &&
  typeof member.httpUrl === "string" &&
  typeof member.priority === "number" &&
  typeof member.incarnation === "string";

/** Maximum size in bytes of a cluster membership as JSON: a node stores it on one page of its Raft `state` file, together with its vote. */
const MEMBERSHIP_BYTES_MAX = 3800;
const INCARNATION_CHARS = 32;

/**
 * Whether a cluster membership fits into a node's Raft `state` file, even once the id of every member's data directory is
 * filled in. Long host names and URLs can make it too large.
 */
export function fitsStateFile(membership: Membership): boolean {
  const members = membership.members.map((member) => ({
    ...member,
    incarnation: "0".repeat(INCARNATION_CHARS),
    isReturning: false,
  }));
  const text = JSON.stringify({ ...membership, members });
  return new TextEncoder().encode(text).length <= MEMBERSHIP_BYTES_MAX;
}

/** The longest name of a host (RFC 1035 §2.3.4). */
export const HOST_LENGTH_MAX = 255;

/** The host and port at which Kafka clients reach a node. */
export interface KafkaAddress {
  readonly host: string;
  readonly port: number;
}

/** Stands for the listener of `RF_KAFKA_ADDR`. No named listener can have it as its name. */
export const UNNAMED_LISTENER = "";

/** The address of a named listener. */
export interface NamedAddress extends KafkaAddress {
  readonly name: string;
}

/** All addresses of a node. `host` and `port` are those of the unnamed listener; an empty host: it has none. */
export interface KafkaAddresses extends KafkaAddress {
  readonly listeners?: readonly NamedAddress[] | undefined;
}

/** What replication knows about the HTTP server of another node. */
export interface HttpWay {
  /** The IP address at which it reaches the server's host now. */
  readonly address?: string | undefined;
  /** Whether it cannot reach that host now. Whoever has the host's address then is not known to be the node. */
  readonly isCutOff?: boolean;
  /** The SHA-256 fingerprint of the server's certificate, which the node has named in its handshake. */
  readonly certificate?: string | undefined;
}

// `ayder status`: shows the nodes of the cluster, as their leader sees them.

import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { Connection } from "../connection.ts";
import { ageText, type Cell } from "../terminal.ts";
import { type Plan, printRows, type Session, sendForJson } from "./plan.ts";

type Row = Wire.ClusterMember & {
  readonly is_leader: boolean;
  readonly role: "leader" | "follower" | "learner";
};

const REQUEST = { act: "show the cluster", path: "/ha/membership" };
/** The leader's view is not worth a longer wait. */
const LEADER_MS_MAX = 5000;

/** A command that lists the members. @param columns The cell of each column of the table, by its heading. */
export const showMembers = (columns: Readonly<Record<string, (node: Row) => Cell>>): Plan => ({
  request: REQUEST,
  run: async (session) => {
    const { leader_id: leaderId, nodes } = await membershipOf(session);
    const rows = nodes.map((node): Row => {
      const isLeader = node.node_id === leaderId;
      const role = isLeader ? "leader" : node.is_voter ? "follower" : "learner";
      return { ...node, is_leader: isLeader, role };
    });
    printRows(session, rows, Object.keys(columns), (row) =>
      Object.values(columns).map((cellOf) => cellOf(row)),
    );
    if (leaderId === null)
      session.output.complain("No leader is known: the cluster takes no writes");
  },
});

/** Builds the request of `ayder status`, and the function that runs the command. */
export const status = (): Plan =>
  showMembers({
    NODE: (node) => node.node_id,
    ROLE: (node) => node.role,
    READY: (node) => (node.connected ? (node.ready === false ? "no" : "yes") : "unreachable"),
    BEHIND: (node) => (node.lag_entries === null ? "-" : `${node.lag_entries} entries`),
    "LAST CONTACT": (node) => (node.last_contact_ms === null ? "-" : ageText(node.last_contact_ms)),
    VERSION: (node) => node.version ?? "-",
    ADDRESS: (node) => node.http_addr,
  });

const leaderIn = ({
  nodes,
  leader_id: leaderId,
}: Wire.Membership): Wire.ClusterMember | undefined =>
  nodes.find(({ node_id: id }) => id === leaderId);

/** Whether the leader itself has described the members. */
export const isLeadersView = (membership: Wire.Membership): boolean =>
  typeof leaderIn(membership)?.lag_entries === "number";

/** Fetches the cluster's members, from the leader if it is reachable: only the leader knows the lag of the other nodes. */
export async function membershipOf(session: Session): Promise<Wire.Membership> {
  const { access, connection } = session;
  let best = (await sendForJson<Wire.ClusterReply>(session, REQUEST)).membership;
  const consult = async (through: Connection, query: string, attemptsMax: number | undefined) => {
    if (isLeadersView(best)) return;
    const call = { path: REQUEST.path + query, attemptsMax, timeoutMs: LEADER_MS_MAX };
    const reply = await through.ayder.cluster.json<Wire.ClusterReply>(call).catch(() => undefined);
    const other = reply?.membership;
    if (other !== undefined && other.leader_id !== null) best = other;
  };
  const directly = (url: URL) => consult(new Connection({ ...access, urls: [url] }), "", 1);
  await consult(connection, "?leader=1", connection.promptly.attemptsMax);
  // A node that was removed knows no leader.
  for (const url of access.urls) if (best.leader_id === null) await directly(url);
  const url = safeUrlOf(session, leaderIn(best));
  if (url !== undefined) await directly(url);
  return best;
}

/** The address of a member, unless the token would leave TLS there. */
export function safeUrlOf(
  { access }: Session,
  member: Wire.ClusterMember | undefined,
): URL | undefined {
  const url = URL.parse(member?.http_addr ?? "");
  return url?.protocol === "https:" || url?.protocol === access.urls[0].protocol ? url : undefined;
}

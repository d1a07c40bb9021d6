// `ayder status`: shows the nodes of the cluster.

import { Connection } from "../connection.ts";
import { ageText } from "../terminal.ts";
import { type Fields, type Plan, printRows, type Session, sendForJson } from "./plan.ts";

/** A cluster member, as the HTTP API returns it. */
interface Member extends Fields {
  readonly node_id: string;
  readonly http_addr: string;
  readonly is_voter: boolean;
  readonly version: string | null;
  readonly ready: boolean | null;
  readonly connected: boolean;
  readonly lag_entries: number | null;
  readonly last_contact_ms: number | null;
}

interface Membership {
  readonly leader_id: string | null;
  readonly nodes: readonly Member[];
}

const REQUEST = { act: "show the cluster", path: "/ha/membership" };

/** Builds the request of `ayder status`, and the function that runs the command. */
export const status = (): Plan => ({
  request: REQUEST,
  run: async (session) => {
    const { leader_id: leaderId, nodes } = await membershipOf(session);
    const rows = nodes.map((node) => ({ ...node, is_leader: node.node_id === leaderId }));
    const head = ["NODE", "ROLE", "READY", "BEHIND", "LAST CONTACT", "VERSION", "ADDRESS"];
    printRows(session, rows, head, (row) => {
      const node = row as Member;
      return [
        node.node_id,
        row["is_leader"] === true ? "leader" : node.is_voter ? "follower" : "learner",
        node.connected ? (node.ready === false ? "no" : "yes") : "unreachable",
        node.lag_entries === null ? "-" : `${node.lag_entries} entries`,
        node.last_contact_ms === null ? "-" : ageText(node.last_contact_ms),
        node.version ?? "-",
        node.http_addr,
      ];
    });
    if (leaderId === null)
      session.voice.complain("No leader is known: the cluster takes no writes");
  },
});

/** Fetches the cluster's members, from the leader if it is reachable: only the leader knows the lag of the other nodes. */
async function membershipOf(session: Session): Promise<Membership> {
  const { membership } = (await sendForJson(session, REQUEST)) as {
    readonly membership: Membership;
  };
  const leader = membership.nodes.find(({ node_id: id }) => id === membership.leader_id);
  const url = URL.parse(leader?.http_addr ?? "");
  if (url === null || leader?.lag_entries !== null) return membership;
  try {
    const connection = new Connection({ ...session.access, urls: [url] });
    const request = { path: REQUEST.path, attemptsMax: 1 };
    const reply = await connection.ayder.cluster.json<Fields>(request);
    return reply["membership"] as Membership;
  } catch {
    return membership;
  }
}

// The nodes of a cluster. Parses `RF_HA_NODES`: entries of `id:host:raft_port:priority`, separated by commas. The priority is optional.

import { fail, type Result, succeed } from "../lib/result.ts";
import { NODE_PRIORITY_DEFAULT } from "../model/cluster.ts";
import { CLUSTER_NODES_MAX, NODE_PRIORITY_MAX } from "./limits.ts";

/** A cluster member, as listed in `RF_HA_NODES`. */
export interface ClusterNode {
  readonly nodeId: string;
  /** The host name or IP address of a cluster member; IPv6 without brackets. */
  readonly host: string;
  readonly port: number;
  /** Election priority: of the nodes that could lead, the node with the highest priority becomes leader. */
  readonly priority: number;
}

/** How many nodes must have a write on disk before the client gets a reply. */
export type WriteConcern = number | "majority" | "all";

/** The form of a node id: it is used as a TLS name, as a metric label and in messages. */
export const NODE_ID = /^[A-Za-z0-9._-]{1,120}$/;

const ENTRY = /^([^:]*):(?:\[([0-9A-Fa-f:.%]+)\]|([^\s:[\]]+)):(\d{1,5})(?::(\d{1,5}))?$/;

/**
 * Parses `RF_HA_NODES`.
 * @returns the nodes in the given order, or an error message with the position of the invalid entry.
 */
export function parseNodes(text: string): Result<readonly ClusterNode[], string> {
  const nodes: ClusterNode[] = [];
  for (const [i, entry] of text.split(",").entries()) {
    const place = `node ${i + 1}`;
    const match = ENTRY.exec(entry.trim());
    if (match === null) return fail(`${place} is not id:host:raft_port:priority`);
    const [, nodeId = "", address, name, portText, priorityText] = match;
    const host = address ?? name ?? "";
    const port = Number(portText);
    const priority = priorityText === undefined ? NODE_PRIORITY_DEFAULT : Number(priorityText);
    if (!NODE_ID.test(nodeId)) return fail(`${place} has an id that is not ${NODE_ID_RANGE}`);
    if (port < 1 || port > 65_535) return fail(`${place} has a port outside 1 to 65535`);
    if (priority > NODE_PRIORITY_MAX)
      return fail(`${place} has a priority above ${NODE_PRIORITY_MAX}`);
    if (nodes.some((node) => node.nodeId === nodeId))
      return fail(`${place} has the same id as another node`);
    if (nodes.some((node) => node.host === host && node.port === port))
      return fail(`${place} has the same address as another node`);
    nodes.push({ nodeId, host, port, priority });
  }
  return nodes.length > CLUSTER_NODES_MAX
    ? fail(`${nodes.length} nodes are more than the limit of ${CLUSTER_NODES_MAX}`)
    : succeed(nodes);
}

/** The valid form of a node id (`NODE_ID`) in words, for error messages. */
export const NODE_ID_RANGE = "1 to 120 of A-Z a-z 0-9 . _ -";

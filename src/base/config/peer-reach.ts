// Notices a member that listens where its peers cannot reach it. Debian and Ubuntu map the own host name to 127.0.1.1.

import { lookup } from "node:dns/promises";
import { isLoopback } from "../lib/text/loopback.ts";
import type { ClusterConfig } from "./cluster.ts";
import type { ConfigNotice } from "./findings.ts";

async function loopbackOf(host: string): Promise<string | undefined> {
  const found = await lookup(host, { all: true }).catch(() => []);
  return found.map(({ address }) => address).find(isLoopback);
}

/** Only a warning, because a sidecar or a tunnel may bring the peers to loopback. */
export async function reachNotice(
  cluster: ClusterConfig | undefined,
): Promise<ConfigNotice | undefined> {
  const address = cluster && (await loopbackOf(cluster.bindHost));
  if (cluster === undefined || address === undefined) return undefined;
  const { bindHost, nodeId, nodes } = cluster;
  const peers = nodes.filter((node) => node.nodeId !== nodeId);
  if ((await Promise.all(peers.map(({ host }) => loopbackOf(host)))).every(Boolean))
    return undefined;
  const why = bindHost === address ? "" : `, as ${bindHost} resolves to that here`;
  const message = `This node listens for peers on ${address}${why}, where other machines cannot reach it: set RF_HA_BIND to its network address, or to 0.0.0.0`;
  return { level: "warn", event: "peer_port_on_loopback", fields: { message, address } };
}

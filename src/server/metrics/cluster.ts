// The Prometheus series of `/metrics_ha`: the cluster as one node sees it. Names that begin with `ramforge_` belong to the published
// interface and must not change. The reference lists all series with their help texts.

import { type Metric, Registry } from "prom-client";
import type { NodeProbe } from "../../engine/broker/mod.ts";
import type { Metrics } from "./registry.ts";
import { counters, gauge, gauges, type Sample } from "./series.ts";

/** The statistics of the cluster, as one node sees them. */
export type ClusterNumbers = ReturnType<NodeProbe["cluster"]>;
type PeerNumbers = ClusterNumbers["peers"][number];

/** The values of the metric `ramforge_ha_role`, which are part of the published interface. */
const ROLES = { leader: 0, follower: 1, candidate: 2, learner: 3 } as const;

const PEER_STATES = ["probe", "replicate", "snapshot", "unknown"] as const;

/** Creates the metrics of the cluster. */
export function createHaMetrics(node: () => Pick<NodeProbe, "cluster">): Metrics {
  const registry = new Registry();
  // The cluster's state is read once per scrape, so that all series show the same moment.
  let seen: ClusterNumbers | undefined;
  const read = (): ClusterNumbers => {
    seen ??= node().cluster();
    return seen;
  };
  for (const metric of [...nodeMetrics(read), ...peerMetrics(read)])
    registry.registerMetric(metric);
  return {
    async *parts() {
      seen = undefined;
      yield await registry.metrics();
    },
  };
}

const flag = (is: boolean): number => (is ? 1 : 0);

const nodeMetrics = (read: () => ClusterNumbers): readonly Metric[] => [
  gauge(
    "ramforge_ha_role",
    "Role of this node: 0 leader, 1 follower, 2 candidate, 3 learner.",
    () => ROLES[read().role],
  ),
  gauge(
    "ramforge_ha_state",
    "1 while this node is ready: it knows a leader's commit index and answers reads. Otherwise 0.",
    () => flag(read().isReady && !read().isStale),
  ),
  gauge("ramforge_ha_term", "Current term.", () => read().term),
  gauge(
    "ramforge_ha_epoch",
    "Version of the membership: it increases with every change.",
    () => read().epoch,
  ),
  gauge(
    "ramforge_ha_joint_active",
    "1 while a membership change needs majorities of both the old and the new voters.",
    () => flag(read().isChanging),
  ),
  gauge(
    "ramforge_ha_fresh_quorum",
    "1 while this node has contact with a majority, or with a leader that has.",
    () => flag(read().hasFreshQuorum),
  ),
  gauges("ayder_ha_info", "Ids of this node and of its leader; always 1.", () => {
    const { nodeId, role, leaderId, leaderUrl } = read();
    const labels = { node_id: nodeId, role, leader_id: leaderId, leader_url: leaderUrl };
    return [{ value: 1, labels }];
  }),
  gauge("ayder_ha_ready", "1 while this node answers reads.", () =>
    flag(read().isReady && !read().isStale),
  ),
  gauge("ayder_ha_has_leader", "1 while this node knows a leader.", () =>
    flag(read().leaderId !== ""),
  ),
  gauge("ayder_ha_term", "Current term.", () => read().term),
  gauge(
    "ayder_ha_commit_index",
    "Index of the newest entry that is known to be committed.",
    () => read().commitIndex,
  ),
  gauge("ayder_ha_applied_index", "Index of the newest applied entry.", () => read().appliedIndex),
  gauge("ayder_ha_last_index", "Index of the newest entry.", () => read().lastIndex),
  gauge(
    "ayder_ha_damaged_segments",
    "Sealed segments that were found damaged and are not repaired yet.",
    () => read().damagedSegments,
  ),
  gauge(
    "ayder_ha_node_list_differs",
    "1 while RF_HA_NODES differs from the members of the cluster.",
    () => flag(read().isListOther),
  ),
  counters("ayder_ha_elections_total", "Elections this node has won.", () => [
    { value: read().elections, labels: {} },
  ]),
  counters(
    "ayder_ha_repaired_entries_total",
    "Entries that were damaged on this node and fetched from another.",
    () => [{ value: read().damagedEntriesRepaired, labels: {} }],
  ),
];

/** Builds the samples of a metric that has one value per peer node. */
const perPeer =
  (
    read: () => ClusterNumbers,
    value: (peer: PeerNumbers) => number,
    isShown: (peer: PeerNumbers) => boolean = () => true,
  ): (() => Iterable<Sample>) =>
  () =>
    read()
      .peers.filter(isShown)
      .map((peer) => ({ value: value(peer), labels: { peer: peer.nodeId } }));

/** Only the leader knows the replication progress of its peers. Other nodes do not export these series. */
const isKnown = (peer: PeerNumbers): boolean => peer.state !== "unknown";

const wasHeard = (peer: PeerNumbers): boolean =>
  Number.isFinite(peer.lastContactMs) && peer.lastContactMs >= 0;

const peerMetrics = (read: () => ClusterNumbers): readonly Metric[] => [
  gauges(
    "ayder_ha_peer_voter",
    "1 for a node that votes, 0 for a learner.",
    perPeer(read, (peer) => flag(peer.isVoter)),
  ),
  gauges(
    "ayder_ha_peer_connected",
    "1 while there is a connection to the node.",
    perPeer(read, (peer) => flag(peer.isConnected)),
  ),
  gauges(
    "ayder_ha_peer_state",
    "1 for the state in which the leader replicates to the node: probe, replicate or snapshot (files).",
    () =>
      read().peers.flatMap((peer) =>
        PEER_STATES.map((state) => ({
          value: flag(peer.state === state),
          labels: { peer: peer.nodeId, state },
        })),
      ),
  ),
  gauges(
    "ayder_ha_peer_match_index",
    "Index up to which the node is known to have synced the log; on the leader.",
    perPeer(read, (peer) => peer.matchIndex, isKnown),
  ),
  gauges(
    "ayder_ha_peer_lag_entries",
    "Entries that the node is behind; on the leader.",
    perPeer(read, (peer) => peer.lagEntries, isKnown),
  ),
  gauges(
    "ayder_ha_peer_lag_bytes",
    "Bytes of the log that the node is behind; on the leader.",
    perPeer(read, (peer) => peer.lagBytes, isKnown),
  ),
  gauges(
    "ayder_ha_peer_last_contact_seconds",
    "Time since the last message from the node.",
    perPeer(read, (peer) => peer.lastContactMs / 1000, wasHeard),
  ),
  counters(
    "ayder_ha_peer_sent_bytes_total",
    "Bytes sent to the node.",
    perPeer(read, (peer) => peer.bytesSent),
  ),
  counters(
    "ayder_ha_peer_received_bytes_total",
    "Bytes received from the node.",
    perPeer(read, (peer) => peer.bytesReceived),
  ),
];

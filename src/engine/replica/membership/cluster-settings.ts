// The changes that the leader proposes without a client request: its settings, and a higher feature level (newer log
// commands) once all members support it.

import { FEATURE_LEVEL_MIN } from "../../../base/model/features.ts";
import { dataFormat } from "../../log/mod.ts";
import { mayChangeConfiguration } from "../../raft/mod.ts";
import type { TopicsState } from "../../topics/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Writes } from "../entries/writes.ts";
import type { ReplicaOptions } from "../options.ts";

/** Proposes and tracks the cluster-wide settings and the feature level, on one node. */
export class ClusterSettings {
  /** The feature level at the last call of `saveFormat`; undefined before the first. */
  savedLevel: number | undefined;
  readonly #consensus: Consensus;
  readonly #state: TopicsState;
  readonly #writes: Writes;
  readonly wanted: ReplicaOptions["settings"];
  /** Version of the data format that `meta.json` states. */
  #format: number;
  /** The entry of this term that raises the feature level. It must be applied before the level is raised again. */
  raisedIndex = 0;

  /** @param wanted Settings that this node proposes when it becomes the leader. */
  constructor(
    consensus: Consensus,
    state: TopicsState,
    writes: Writes,
    wanted: ReplicaOptions["settings"],
  ) {
    this.#consensus = consensus;
    this.#state = state;
    this.#writes = writes;
    this.wanted = wanted;
    this.#format = consensus.identity.meta.format;
  }

  /** The highest feature level that a cluster member supports; undefined while the member is not connected. */
  levelOf(nodeId: string): number | undefined {
    const { self, transport } = this.#consensus;
    if (nodeId === self.nodeId) return self.featureLevel;
    const { isConnected, hello } = transport.link(nodeId);
    return isConnected ? hello?.featureLevel : undefined;
  }

  /** On the leader: tells the followers that are behind what lies ahead of them. */
  tellOutlook(): void {
    const { log, raft, self } = this.#consensus;
    if (raft.role !== "leader") return;
    const [level, bytes] = [this.#state.featureLevel, log.segmentBytes];
    for (const [nodeId, { matchIndex }] of raft.progress) {
      if (nodeId !== self.nodeId && matchIndex < raft.commitIndex)
        this.#consensus.sendControl(nodeId, {
          kind: "outlook",
          level,
          bytes,
          index: log.firstIndex,
        });
    }
  }

  /** Proposes this node's settings for the whole cluster, after the node has become the leader. */
  propose(): void {
    const { idempotencyKeysMax, idempotencyTtlMs } = this.#state;
    const wanted = this.wanted;
    this.raisedIndex = 0;
    if (
      idempotencyTtlMs !== wanted.idempotencyTtlMs ||
      idempotencyKeysMax !== wanted.idempotencyKeysMax
    )
      this.#writes.propose([{ kind: "settings", ...wanted }]);
  }

  /**
   * Raises the feature level as far as every member supports it. From then on, nodes of older versions cannot join. The leader
   * must have applied the first entry of its term, so that it knows the level of its log.
   */
  raiseLevel(appliedIndex: number): void {
    const { isSavingMembership, logger, membership, raft, self } = this.#consensus;
    const { featureLevel } = this.#state;
    if (featureLevel >= self.featureLevel || this.raisedIndex > appliedIndex) return;
    // During a membership change, a node that is being added may run an older version.
    const isSettled = mayChangeConfiguration(raft) && !isSavingMembership;
    const levels = membership.members.map(({ nodeId }) => this.levelOf(nodeId) ?? 0);
    // An absent member needs no asking for the lowest level: the handshake refuses a node without it.
    const level = Math.max(FEATURE_LEVEL_MIN, isSettled ? Math.min(...levels) : 0);
    if (level <= featureLevel) return;
    logger.info("feature_level_raised", { from: featureLevel, to: level });
    this.raisedIndex = this.#writes.propose([{ kind: "featureLevel", level }]);
  }

  /** Updates the format version in `meta.json` once the feature level means that older versions of Ayder can no longer read the log. */
  saveFormat(): void {
    this.savedLevel = this.#state.featureLevel;
    const format = dataFormat(this.savedLevel);
    if (format <= this.#format) return;
    this.#format = format;
    this.#consensus.log.saveMeta({ ...this.#consensus.identity.meta, format });
  }
}

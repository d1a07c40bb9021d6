// The changes that the leader proposes without a client request: its settings, and a higher feature level (newer log
// commands) once all members support it.

import type { ControlCommand } from "../../base/model/command-codec.ts";
import { FEATURE } from "../../base/model/features.ts";
import { dataFormat } from "../log/mod.ts";
import { mayChangeConfiguration } from "../raft/mod.ts";
import type { TopicsState } from "../topics/mod.ts";
import type { Consensus } from "./consensus.ts";
import type { ReplicaOptions } from "./options.ts";
import type { Writes } from "./writes.ts";

/** Proposes and tracks the cluster-wide settings and the feature level, on one node. */
export class ClusterSettings {
  /** The feature level at the last call of `saveFormat`; undefined before the first. */
  savedLevel: number | undefined;
  /** The feature level that a leader has applied, as it has told this node. */
  toldLevel = 0;
  readonly #consensus: Consensus;
  readonly #state: TopicsState;
  readonly #writes: Writes;
  readonly wanted: ReplicaOptions["settings"];
  /** Version of the data format that `meta.json` states. */
  #format: number;
  /** Log entries up to this index may raise the feature level, and must be applied before it is raised again. */
  #proposedIndex = 0;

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

  /** The cluster's feature level, which a node that catches up has not applied yet. Never for deciding what an entry means. */
  get clusterLevel(): number {
    const { membership, raft, self } = this.#consensus;
    const known = Math.max(this.#state.featureLevel, Math.min(this.toldLevel, self.featureLevel));
    if (known >= FEATURE.compressedFiles || self.featureLevel < FEATURE.compressedFiles)
      return known;
    const shared = Math.min(this.levelOf(raft.leaderId ?? self.nodeId) ?? 0, self.featureLevel);
    if (shared !== FEATURE.compressedFiles) return known;
    // At level 4 a leader does not tell, but it raises the level as soon as all members know it.
    const knows = (nodeId: string): boolean =>
      (this.levelOf(nodeId) ?? 0) >= FEATURE.compressedFiles;
    return membership.members.every(({ nodeId }) => knows(nodeId))
      ? FEATURE.compressedFiles
      : known;
  }

  /** The forms that this node's files may have. One that catches up compresses early, because it may lack the room otherwise. */
  get fileForms(): Readonly<Record<"compressed" | "sorted" | "inTime", boolean>> {
    return {
      compressed: this.clusterLevel >= FEATURE.compressedFiles,
      sorted: this.#state.featureLevel >= FEATURE.sortedArchives,
      inTime: this.#state.featureLevel >= FEATURE.timeArchives,
    };
  }

  /** On the leader: tells the followers that are behind what lies ahead of them. */
  tellOutlook(): void {
    const { log, raft, self } = this.#consensus;
    if (raft.role !== "leader" || self.featureLevel < FEATURE.storedTransfers) return;
    const [level, bytes] = [this.#state.featureLevel, log.segmentBytes];
    for (const [nodeId, { matchIndex }] of raft.progress) {
      const isBehind = nodeId !== self.nodeId && matchIndex < raft.commitIndex;
      if (isBehind && (this.levelOf(nodeId) ?? 0) >= FEATURE.storedTransfers)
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
    const { membership, raft, self } = this.#consensus;
    const { featureLevel, idempotencyKeysMax, idempotencyTtlMs } = this.#state;
    const wanted = this.wanted;
    const changes: ControlCommand[] = [];
    if (
      idempotencyTtlMs !== wanted.idempotencyTtlMs ||
      idempotencyKeysMax !== wanted.idempotencyKeysMax
    )
      changes.push({ kind: "settings", ...wanted });
    // Raise the feature level at once only if this node is the sole member: even a learner may run an older version.
    if (membership.members.length === 1 && self.featureLevel > featureLevel)
      changes.push({ kind: "featureLevel", level: self.featureLevel });
    if (changes.length > 0) this.#writes.propose(changes);
    this.#proposedIndex = raft.lastIndex;
  }

  /** Raises the feature level as far as every member supports it. From then on, nodes of older versions cannot join. */
  raiseLevel(appliedIndex: number): void {
    const { isSavingMembership, logger, membership, raft, self } = this.#consensus;
    const { featureLevel } = this.#state;
    if (featureLevel >= self.featureLevel || this.#proposedIndex > appliedIndex) return;
    // Do not raise the feature level during a membership change: a node that is being added may run an older version.
    if (!mayChangeConfiguration(raft) || isSavingMembership) return;
    const level = Math.min(...membership.members.map(({ nodeId }) => this.levelOf(nodeId) ?? 0));
    if (level <= featureLevel) return;
    logger.info("feature_level_raised", { from: featureLevel, to: level });
    this.#proposedIndex = this.#writes.propose([{ kind: "featureLevel", level }]);
  }

  /** Updates the format version in `meta.json` once the feature level means that older versions of Ayder can no longer read the log. */
  saveFormat(): void {
    this.savedLevel = this.#state.featureLevel;
    this.#writes.batcher.guardsBatches = this.savedLevel >= FEATURE.sortedArchives;
    const format = dataFormat(this.savedLevel);
    if (format <= this.#format) return;
    this.#format = format;
    this.#consensus.log.saveMeta({ ...this.#consensus.identity.meta, format });
  }
}

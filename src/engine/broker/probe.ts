// Statistics of the replica for metrics. They are read when metrics are scraped, so that they cost the hot path nothing.

import { decodeText, encodeText } from "../../base/lib/codecs/bytes.ts";
import type { Histogram } from "../../base/lib/collections/histogram.ts";
import type { HeldBytes } from "../log/mod.ts";
import type { Topic } from "../topics/mod.ts";
import type { Broker } from "./broker.ts";
import { healthOf } from "./member-health.ts";
import { whyStale } from "./readiness.ts";

/** The lag of one consumer group in a topic: the readable records that it has not committed yet. */
export interface GroupLag {
  readonly topic: string;
  readonly group: string;
  readonly lag: number;
  /** The partitions in which it has a commit or a lag. */
  readonly partitions: readonly { readonly partition: number; readonly lag: number }[];
}

/** Reads the statistics of one node. Counters start when the process starts. */
export class NodeProbe {
  readonly #broker: Broker;
  readonly #diskKind: string;
  readonly #syncMicros: Histogram;

  /**
   * @param diskKind How writes reach the disk, such as `uring` or `worker`.
   * @param syncMicros Filled by the disk: time from the submission of a write until it is synced.
   */
  constructor(broker: Broker, diskKind: string, syncMicros: Histogram) {
    this.#broker = broker;
    this.#diskKind = diskKind;
    this.#syncMicros = syncMicros;
  }

  /** Lists all topics with their ids, for the per-topic traffic counters of the HTTP server. */
  topics(): Iterable<{ readonly id: number; readonly name: string }> {
    return this.#broker.replica.state.topics();
  }

  /** The lag of every consumer group. The state may change between two of them. */
  *groups(): Iterable<GroupLag> {
    const { newReaders, replica } = this.#broker;
    const readers = Map.groupBy(newReaders.all(), ({ topicId }) => topicId);
    const ids = new Set([...replica.state.groups.topicIds(), ...readers.keys()]);
    for (const id of [...ids].sort((one, other) => one - other)) {
      const topic = replica.state.byId(id);
      // Only the leader has the records of a rocket topic.
      if (topic === undefined || (topic.mode === "rocket" && !replica.isLeading)) continue;
      const shown = new Set<string>();
      for (const { group } of readers.get(topic.id) ?? []) {
        shown.add(group);
        yield this.#lagOf(topic, group);
      }
      for (let after: Uint8Array | undefined; ; ) {
        const [next] = replica.state.groups.slots(topic.id, after);
        if (next === undefined) break;
        after = next.name.slice();
        const group = decodeText(after);
        if (!shown.has(group)) yield this.#lagOf(topic, group);
      }
    }
  }

  #lagOf({ id, name, partitions: length }: Topic, group: string): GroupLag {
    const slots = this.#broker.replica.state.groups.named(id, encodeText(group));
    const commits = new Map(Array.from(slots, (slot) => [slot.partition, slot.committedOffset]));
    const partitions = Array.from({ length }, (_, partition) => ({
      partition,
      lag: this.#broker.records.count(id, partition, (commits.get(partition) ?? -1) + 1),
    })).filter(({ partition, lag }) => lag > 0 || commits.has(partition));
    const lag = partitions.reduce((sum, one) => sum + one.lag, 0);
    return { topic: name, group, lag, partitions };
  }

  /** Statistics of all work queues. Only the leader has these statistics. */
  queues() {
    return this.#broker.queues.statuses();
  }

  /** The longest iteration of the replica's event loop since the last call, in milliseconds. */
  takeWorstTurnMs(): number {
    return this.#broker.replica.turns.takeWorst();
  }

  /** The number of schedules, and what this node has fired as the leader. */
  schedules() {
    const { firings, replica } = this.#broker;
    return { size: replica.state.schedules.size, ...firings.counts };
  }

  /** The node's memory usage in bytes, by component. */
  memory(): Readonly<Record<string, number>> {
    const { disk, log } = this.#broker.replica;
    return {
      ...Object.fromEntries(this.#broker.shares.pool.owners()),
      tail_buffer: log.tail.bytes,
      read_buffers: log.reader.buffers.bytes + log.reader.opened.bytes + disk.memoryBytes,
      key_map: log.keys.mapBytes,
      indexes: log.indexBytes,
      rewrite: log.rewriter.memoryBytes,
    };
  }

  /** Statistics of Kafka's transactions. Only the leader has open ones. */
  kafkaTransactions() {
    return this.#broker.kafkaTransactions.counts();
  }

  /** Milliseconds since the start of the oldest open transaction that holds readers back; 0 without one. */
  transactionHoldMs(): number {
    const { state, time } = this.#broker.replica;
    let longestMs = 0;
    for (const { head, partitions } of state.transactions.open())
      if (partitions.size > 0) longestMs = Math.max(longestMs, time.now() - head.startMs);
    return longestMs;
  }

  /** Statistics of consumer groups. A group counts once for each partition that it reads. */
  groupCounts() {
    const { groups, groupRows, groupStarts } = this.#broker.replica.state;
    const kafka = this.#broker.kafkaGroups.counts();
    return {
      groups: groups.size,
      members: this.#broker.groupMembers.size,
      memoryBytes:
        groups.memoryBytes + groupRows.memoryBytes + groupStarts.memoryBytes + kafka.bytes,
      kafka,
      /** Number of consumer groups that this node has deleted because they were idle. */
      expired: this.#broker.groupRounds.expired,
    };
  }

  /** Statistics of the key-value store. */
  keys() {
    const { kv } = this.#broker.replica;
    return {
      keys: kv.liveCount,
      bytes: kv.liveBytes,
      /** Memory of the key-value store in bytes, including the free space in its pages. */
      memoryBytes: kv.memoryBytes,
      tombstones: kv.tombstoneCount,
      namespaces: kv.namespaceCount,
      expired: kv.expiredCount,
      isOverBudget: this.#broker.keyValues.budget.isOver,
    };
  }

  /** The largest hold on the log of each holder. */
  holds(): HeldBytes[] {
    const largest = new Map<string, HeldBytes>();
    for (const hold of this.#broker.replica.log.holds.all()) {
      const name = `${hold.holder} ${hold.nodeId}`;
      if (hold.bytes >= (largest.get(name)?.bytes ?? 0)) largest.set(name, hold);
    }
    return [...largest.values()];
  }

  /** Statistics of the log and its disk. */
  log() {
    const { log, batcher, diskWatch, peerRepair, turns } = this.#broker.replica;
    const { freeBytes, ...counts } = log.counts;
    return {
      ...counts,
      disk: this.#diskKind,
      decompressedBlocks: this.#broker.replica.disk.decompressedBlocks,
      /** Bytes that readers of records have requested from the disk. */
      readBytes: log.reader.files.diskBytes,
      /** Number of log files in which damage was found, and that are not repaired yet. */
      damagedSegments: peerRepair.repairs.size,
      /** Number of offsets in the gaps of the log. */
      missingRecords: peerRepair.gaps.count,
      lackingBytes: peerRepair.shortage.lacking.count,
      segmentBytes: log.segmentBytes,
      /** Free bytes on the file system of the log; 0 while they are not known. */
      freeBytes: Number.isFinite(freeBytes) ? freeBytes : 0,
      diskWaitMs: diskWatch.recentMs,
      syncMicros: this.#syncMicros,
      turnMicros: turns.micros,
      /** The longest time for which records stayed readable past their TTL, in milliseconds. */
      overdueMs: this.#broker.retentionPass.overdueMs,
      /** Histogram of the bytes per disk write. */
      writeBytes: log.probe.bytesPerWrite,
      /** Histogram of the records per log entry. */
      entryRecords: log.probe.recordsPerEntry,
      /** Log entries, and their bytes, that are queued behind the current disk write. */
      queuedEntries: batcher.queue.reduce((sum, write) => sum + write.entryCount, 0),
      queuedBytes: batcher.queue.reduce((sum, write) => sum + write.end - write.start, 0),
    };
  }

  /** Counters of this node's backups, for metrics. */
  backups() {
    const { running, finished, failed, bytes } = this.#broker.backups;
    return { running, finished, failed, bytes };
  }

  /** The topics that this node has deleted by their expiry. */
  get expiredTopics(): number {
    return this.#broker.topicExpiry.expiredCount;
  }

  /** Memory usage of rocket (in-memory) topics, and the number of records that were evicted for lack of memory. */
  rocket() {
    return this.#broker.rocket.counts;
  }

  /** Statistics of Raft and of the applied state. */
  raft() {
    const { raft, state, appliedIndex, time } = this.#broker.replica;
    return {
      term: raft.term,
      lastIndex: raft.lastIndex,
      commitIndex: raft.commitIndex,
      appliedIndex,
      isLeader: raft.role === "leader",
      /** Milliseconds by which the log's time is ahead of this leader's clock; 0 on other nodes. */
      clockOffsetMs: time.offsetMs,
      idempotencyKeys: state.keys.size,
      /** Number of idempotency keys that were evicted before they expired, because there were too many. */
      idempotencyEvictions: state.keysDroppedEarly,
      /** Number of idempotency keys that this node has rewritten to protect them from eviction by busier topics. */
      idempotencyRenewals: this.#broker.keyShares.renewed,
      /** Number of pairs of idempotent producer and partition, and of those that this node has forgotten for lack of room. */
      producers: state.producers.size,
      producerEvictions: this.#broker.sequences.evicted,
      differingDuplicates: this.#broker.producer.differing.records,
    };
  }

  /** Statistics of the cluster and its members, as this node sees them. */
  cluster() {
    const { replica } = this.#broker;
    const { raft, membership, transport } = replica.consensus;
    // A node that was removed from the cluster gets no more messages, so the leader that it knows may be out of date: report none.
    const leaderId = replica.isRemoved ? "" : (raft.leaderId ?? "");
    const isLearner = membership.learners.includes(raft.nodeId);
    return {
      role:
        raft.role === "preCandidate"
          ? ("candidate" as const)
          : isLearner
            ? ("learner" as const)
            : raft.role,
      term: raft.term,
      epoch: membership.epoch,
      isChanging: replica.consensus.isChangingMembers,
      /** Whether this node has heard from a majority, or from a leader that has one, within the last election timeout. */
      hasFreshQuorum: replica.isLeading || (raft.leaderId !== undefined && replica.isReady),
      nodeId: raft.nodeId,
      /** Node id of the leader. It is empty when no leader is known, and so is the leader's URL. */
      leaderId,
      leaderUrl: leaderId === "" ? "" : replica.gate.urlOf(leaderId),
      isReady: replica.isReady,
      isStale: whyStale(replica) !== "",
      commitIndex: raft.commitIndex,
      appliedIndex: replica.appliedIndex,
      lastIndex: raft.lastIndex,
      /** Number of log entries that were damaged on this node and fetched again from a peer. */
      damagedEntriesRepaired: replica.peerRepair.repairedEntries,
      /** Number of sealed segments that wait to be repaired. */
      damagedSegments: replica.peerRepair.repairs.size,
      /** Whether the configured node list differs from the members of the cluster. */
      isListOther: replica.isListOther,
      /** Number of elections that this node has won. */
      elections: replica.elections,
      peers: membership.members
        .filter(({ nodeId }) => nodeId !== raft.nodeId)
        .map(({ nodeId }) => {
          const progress = raft.progress.get(nodeId);
          const link = transport.link(nodeId);
          const { isConnected, lagEntries = 0, lastContactMs } = healthOf(replica, nodeId);
          return {
            nodeId,
            isVoter: membership.voters.includes(nodeId),
            isConnected,
            /** How the leader replicates to the peer; `unknown` on every node that is not the leader. */
            state: progress?.state ?? ("unknown" as const),
            /** The peer's Raft match index. Only the leader knows this index and the peer's lag. */
            matchIndex: progress?.matchIndex ?? 0,
            lagEntries,
            lagBytes:
              progress === undefined ? 0 : replica.log.segments.bytesBehind(progress.matchIndex),
            /** Milliseconds since the last message from the peer; negative or infinite: there was none. */
            lastContactMs,
            bytesSent: link.bytesSent ?? 0,
            bytesReceived: link.bytesReceived ?? 0,
          };
        }),
    };
  }
}

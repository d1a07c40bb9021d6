// Decides whether this node answers reads and accepts writes now, and how it refuses them otherwise.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Consensus } from "./consensus.ts";
import type { UnappliedEntries } from "./entries/apply.ts";
import { guessHttpUrl } from "./membership/addresses.ts";
import type { PeerAddress } from "./ports.ts";

/** Bytes that a log write needs besides a request's data: write header, entry header, one batch descriptor, one idempotency key, padding. */
const ENTRY_OVERHEAD_BYTES = 1024;

const NOT_READY = refuse("not_ready", "The node is not ready to take writes");
const STOPPING = refuse("not_ready", "The node is stopping");
const NOT_LEADER = refuse("not_leader", "No leader is known at the moment");
const HANDING_OVER = refuse("not_leader", "Leadership is being handed over");
const NO_QUORUM = refuse(
  "no_quorum",
  "Too many uncommitted bytes wait for a majority of the nodes",
);

/** Admission control: decides whether this node currently accepts reads and writes. */
export class Gate {
  /** Whether this node may answer reads: after its start, it has applied everything that the leader had committed. */
  isReady = false;
  /** Whether new requests are refused because the node is shutting down. */
  isStopping = false;
  /** Whether the log is about to be closed and replaced. */
  isReplaced = false;
  /** Whether this node is the leader, and has applied the first entry of its term. */
  isEstablished = false;
  /** Full voters without which there is no majority. More records would use up their reserve, and then no deletion could commit. */
  fullVoters: readonly string[] = [];
  readonly #consensus: Consensus;
  readonly #unapplied: UnappliedEntries;
  readonly #addresses: readonly PeerAddress[];
  readonly #requestBytesMax: number;
  #wasFull = false;
  #redirect: Refusal | undefined;
  #redirectUrl = "";

  /**
   * @param addresses The nodes in the configured list.
   * @param requestBytesMax Maximum bytes that one request may put into the log, if a log entry can hold as many.
   */
  constructor(
    consensus: Consensus,
    unapplied: UnappliedEntries,
    addresses: readonly PeerAddress[],
    requestBytesMax = Number.POSITIVE_INFINITY,
  ) {
    this.#consensus = consensus;
    this.#unapplied = unapplied;
    this.#addresses = addresses;
    const entryBytesMax = consensus.log.writeBytesMax - ENTRY_OVERHEAD_BYTES;
    this.#requestBytesMax = Math.min(entryBytesMax, requestBytesMax);
  }

  /** Whether this node accepts writes. */
  get isLeading(): boolean {
    return this.isEstablished && !this.isStopping;
  }

  /** The error with which this node refuses writes; undefined when it accepts them. */
  get refusal(): Refusal | undefined {
    return this.retryRefusal ?? (this.#consensus.log.space.isOut ? this.diskRefusal : undefined);
  }

  /** Like `refusal`, for a write that may be a retry. That needs no space, and `disk_full` would deny that it is stored. */
  get retryRefusal(): Refusal | undefined {
    const { raft, tuning } = this.#consensus;
    if (this.isLeading) {
      // During a leadership transfer no writes are accepted: the next leader must have every entry before it takes over.
      if (raft.transferee !== undefined) return HANDING_OVER;
      return this.#unapplied.bytes > tuning.uncommittedBytesMax ? NO_QUORUM : undefined;
    }
    if (this.isStopping) return STOPPING;
    const { leaderId, nodeId } = raft;
    if (leaderId === nodeId) return NOT_READY;
    if (leaderId === undefined) return this.isReady ? NOT_LEADER : NOT_READY;
    const leader_url = this.urlOf(leaderId);
    if (leader_url === "") return NOT_LEADER;
    if (this.#redirectUrl !== leader_url) {
      this.#redirectUrl = leader_url;
      this.#redirect = refuse("redirect_to_leader", "Writes go to the leader", { leader_url });
    }
    return this.#redirect;
  }

  /** The error with which a node that is no longer the leader refuses a request that only the leader can answer. */
  get refusalOfOthers(): Refusal {
    return this.refusal ?? NOT_LEADER;
  }

  /** The error with which new records are refused while the disk is full; undefined while the disk has space. */
  get diskRefusal(): Refusal | undefined {
    const { log } = this.#consensus;
    if (!log.isFull && this.fullVoters.length === 0) return undefined;
    const { freeBytes: free_bytes, reserveBytes: reserve_bytes } = log.counts;
    const message = !log.isFull
      ? `Disk is full on ${this.fullVoters.join(" and ")}, so no majority can store records. The cluster serves reads only`
      : `Disk is full: ${free_bytes} bytes are free, and the node keeps ${reserve_bytes} in reserve. It serves reads only`;
    return refuse("disk_full", message, { free_bytes, reserve_bytes });
  }

  /** Logs when the disk is full and records are refused, and when they are accepted again. */
  logFullDisk(): void {
    const { log, logger } = this.#consensus;
    const { isFull } = log;
    if (isFull === this.#wasFull) return;
    const { counts } = log;
    this.#wasFull = isFull;
    const fields = { free_bytes: counts.freeBytes, reserve_bytes: counts.reserveBytes };
    if (isFull) logger.warn("disk_full", fields);
    else logger.info("disk_has_space", fields);
  }

  /** The error for a request that is too large because it takes this many bytes of a log entry; undefined when the request fits. */
  sizeRefusal(bytes: number): Refusal | undefined {
    const max_bytes = this.#requestBytesMax;
    if (bytes <= max_bytes) return undefined;
    const message = `Cannot store ${bytes} bytes in one entry: the limit is ${max_bytes}. The key and headers of a batch are stored with each of its records`;
    return refuse("payload_too_large", message, { max_bytes, got_bytes: bytes });
  }

  /** Base URL of a member's HTTP API; empty when it is not known. */
  urlOf(nodeId: string): string {
    const { membership, self, transport } = this.#consensus;
    if (nodeId === self.nodeId) return self.httpUrl;
    const said = transport.link(nodeId).hello?.httpUrl;
    if (said !== undefined && said !== "") return said;
    const member = membership.members.find((known) => known.nodeId === nodeId);
    if (member !== undefined && member.httpUrl !== "") return member.httpUrl;
    return guessHttpUrl(nodeId, this.#addresses);
  }
}

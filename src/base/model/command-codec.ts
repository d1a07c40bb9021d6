// Commands as bytes: the instructions that log entries carry, and the items of saved state (snapshots, deltas). Every command
// states a result that the leader has decided, not a request, so any node can apply, verify or skip it. Drawn in
// docs/design/format.md.
//
//   kind u8 | body length u24 | body

import { assert } from "../lib/assert.ts";
import {
  asIndex,
  ByteWriter,
  decodeText,
  encodeText,
  getU64,
  viewOf,
} from "../lib/codecs/bytes.ts";
import { type Membership, parseMembership } from "./cluster.ts";
import {
  KEYED_FIXED_BYTES,
  type KeyedCommand,
  keyedAddressOf,
  keyedValueOf,
  putKeyedBody,
} from "./keyed-commands.ts";
import { parseQueue, type QueuePosition, type QueueSettings } from "./queue.ts";

/** Kinds of log command. The numbers are part of the file format, and define the order of items in a state snapshot or delta. */
export const COMMAND = {
  settings: 1,
  topicCreated: 2,
  topicDeleted: 3,
  retentionSet: 4,
  /** A command that states the next offset of a partition. It occurs only in state snapshots, never in log entries. */
  progressed: 5,
  floorRaised: 6,
  groupCommitted: 7,
  /** Sets the cluster membership from this log entry on. An entry with this command has no other command. */
  configured: 8,
  /**
   * Reserves the offsets that the leader may assign in a rocket (in-memory) partition. After a restart or a change of
   * leader, new records begin above the reserved offsets.
   */
  rocketReserved: 9,
  /** Creates a namespace in the key-value store and assigns its id. */
  namespaceCreated: 10,
  /** Expires a namespace's tombstones up to a `cas` version. The `cas` of the namespace's new keys begins above that version. */
  namespaceFloor: 11,
  /** Sets a key to a value. `kv-codec.ts` decodes this command and `kvDeleted`. */
  kvPut: 12,
  kvDeleted: 13,
  /** Removes a namespace that has no keys, with its tombstones. */
  namespaceRemoved: 14,
  /** Describes a batch of records of one partition. The records themselves are in the data section of the log entry. */
  chunk: 16,
  /** Stores an idempotency key with the outcome of its request. */
  remembered: 17,
  /** Raises the feature level (`features.ts`): from this log entry on, commands of that level may follow. */
  featureLevel: 18,
  /** Deletes a consumer group's committed offset in a partition. */
  groupDeleted: 19,
  /**
   * Sets a consumer group's committed offset, even to a lower one: older commits do not count. In
   * full and incremental state snapshots it also stands for a group that was deleted and has committed again since.
   */
  groupReset: 20,
  /** Like `groupReset`, but the offset may lie past the partition's end, and has a note. */
  groupPositioned: 21,
  /** Creates or configures a work queue (`queue.ts`). Queues and topics share one sequence of ids. */
  queueSet: 24,
  queueDeleted: 25,
  /** A work queue's next unread offset in a partition, and the number of messages there that failed for good. */
  queueAdvanced: 26,
  /** `messageHeld`: a queue message was leased or deferred. `messageSettled`: the queue has finished with a message. */
  messageHeld: 27,
  messageSettled: 28,
  /** Set and remove the value of a key in one of the tables of `keyed-commands.ts`. */
  keyedSet: 32,
  keyedRemoved: 33,
} as const;

/** Size in bytes of the header (kind and length) before the body of each log command. */
export const COMMAND_HEADER_BYTES = 4;
/** Size of the body of a `chunk` command, which describes a batch of records of one partition. */
export const CHUNK_BODY_BYTES = 28;
/** Size in bytes of a `chunk` command, which describes a record batch, including its header. */
export const CHUNK_COMMAND_BYTES = COMMAND_HEADER_BYTES + CHUNK_BODY_BYTES;
/** Size of the field that the `chunk` command of a whole batch adds: the bytes of its opened records. */
export const BATCH_FIELD_BYTES = 4;
/** Added to that field. The checksum is then inverted, so that the offline tools of 0.5.0 report the batch as damaged. */
export const BATCH_GUARD = 2 ** 31;
/** Size of the fields before the metadata in the body of a `groupPositioned` command. */
export const POSITIONED_FIXED_BYTES = 22;
/** Size of the fields before the idempotency key in the body of a `remembered` command. */
const REMEMBERED_FIXED_BYTES = 40;
/** Size of the fixed fields before the key in the bodies of the `kvPut` and `kvDeleted` commands. */
export const KV_PUT_FIXED_BYTES = 24;
export const KV_DELETED_FIXED_BYTES = 16;

/** Wildcards in a `retentionSet` command: the topic id for all topics, and the partition number for all partitions. */
export const RETENTION_ALL_TOPICS = 0;
export const RETENTION_ALL_PARTITIONS = 0xff_ff;

/** The rare log commands, decoded to objects. Those for records, keys, groups and idempotency keys are read in place. */
export type ControlCommand =
  | KeyedCommand
  | {
      readonly kind: "settings";
      readonly idempotencyTtlMs: number;
      readonly idempotencyKeysMax: number;
    }
  /** Creates a topic. For an existing topic, raises its number of partitions. */
  | {
      readonly kind: "topicCreated";
      readonly topicId: number;
      readonly partitions: number;
      readonly mode: number;
      readonly createdMs: number;
      readonly name: string;
    }
  | { readonly kind: "topicDeleted"; readonly topicId: number }
  | {
      readonly kind: "retentionSet";
      readonly topicId: number;
      readonly partition: number;
      readonly ttlMs: number;
      readonly maxBytes: number;
    }
  | {
      readonly kind: "progressed";
      readonly topicId: number;
      readonly partition: number;
      readonly nextOffset: number;
      /** Stored bytes that were added to the partition by the log entries which this full or incremental snapshot covers. */
      readonly bytesAdded: number;
    }
  | {
      readonly kind: "floorRaised";
      readonly topicId: number;
      readonly partition: number;
      readonly startOffset: number;
      /** Stored bytes of all records that were ever below the partition's start offset. */
      readonly bytesBelow: number;
    }
  | { readonly kind: "configured"; readonly membership: Membership }
  | {
      readonly kind: "rocketReserved";
      readonly topicId: number;
      readonly partition: number;
      readonly reservedEnd: number;
    }
  | { readonly kind: "namespaceCreated"; readonly namespaceId: number; readonly name: string }
  | { readonly kind: "namespaceRemoved"; readonly namespaceId: number; readonly name: string }
  | { readonly kind: "namespaceFloor"; readonly namespaceId: number; readonly floor: number }
  | { readonly kind: "featureLevel"; readonly level: number }
  | {
      readonly kind: "queueSet";
      readonly queueId: number;
      readonly topicId: number;
      readonly group: string;
      readonly settings: QueueSettings;
    }
  | { readonly kind: "queueDeleted"; readonly queueId: number }
  | ({
      readonly kind: "queueAdvanced";
      readonly queueId: number;
      readonly partition: number;
    } & QueuePosition);

/** Encodes one control command, such as a topic's creation, and appends it to `writer`. */
export function putCommand(writer: ByteWriter, command: ControlCommand): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  switch (command.kind) {
    case "settings":
      writer.u64(command.idempotencyTtlMs).u64(command.idempotencyKeysMax);
      break;
    case "topicCreated":
      writer
        .u32(command.topicId)
        .u16(command.partitions)
        .u8(command.mode)
        .u8(0)
        .u64(command.createdMs);
      writer.raw(encodeText(command.name));
      break;
    case "topicDeleted":
      writer.u32(command.topicId);
      break;
    case "retentionSet":
      writer
        .u32(command.topicId)
        .u16(command.partition)
        .u16(0)
        .u64(command.ttlMs)
        .u64(command.maxBytes);
      break;
    case "progressed":
      writer
        .u32(command.topicId)
        .u16(command.partition)
        .u16(0)
        .u64(command.nextOffset)
        .u64(command.bytesAdded);
      break;
    case "floorRaised":
      writer
        .u32(command.topicId)
        .u16(command.partition)
        .u16(0)
        .u64(command.startOffset)
        .u64(command.bytesBelow);
      break;
    case "configured":
      writer.raw(encodeText(JSON.stringify(command.membership)));
      break;
    case "namespaceCreated":
    case "namespaceRemoved":
      writer.u32(command.namespaceId).raw(encodeText(command.name));
      break;
    case "namespaceFloor":
      writer.u32(command.namespaceId).u32(0).u64(command.floor);
      break;
    case "rocketReserved":
      writer.u32(command.topicId).u16(command.partition).u16(0).u64(command.reservedEnd);
      break;
    case "featureLevel":
      writer.u32(command.level);
      break;
    case "queueSet": {
      const { queueId, topicId, group, settings } = command;
      writer
        .u32(queueId)
        .u32(topicId)
        .raw(encodeText(JSON.stringify({ group, settings })));
      break;
    }
    case "keyedSet":
    case "keyedRemoved":
      putKeyedBody(writer, command);
      break;
    case "queueDeleted":
      writer.u32(command.queueId);
      break;
    case "queueAdvanced":
      writer
        .u32(command.queueId)
        .u16(command.partition)
        .u16(0)
        .u64(command.nextOffset)
        .u64(command.deadCount);
      // Both are 0 below feature level 3, whose command ends here.
      if (command.redrivenCount + command.lostCount > 0)
        writer.u64(command.redrivenCount).u64(command.lostCount);
      break;
  }
  finishCommand(writer, at, COMMAND[command.kind]);
}

/** The bytes of a command, as `putCommand` writes them. */
export function encodeCommand(command: ControlCommand): Uint8Array {
  const writer = new ByteWriter();
  putCommand(writer, command);
  return writer.written();
}

/** Whether a kind of command states what happened to a message of a work queue. */
export const isMessage = (kind: number): boolean =>
  kind === COMMAND.messageHeld || kind === COMMAND.messageSettled;

/** Whether a kind of command sets or removes a value in a table of `keyed-commands.ts`. */
export const isKeyed = (kind: number): boolean =>
  kind === COMMAND.keyedSet || kind === COMMAND.keyedRemoved;

/** The stored outcome of a request with an idempotency key. Read and written in place. */
export interface Remembered {
  topicId: number;
  partition: number;
  count: number;
  firstOffset: number;
  timestampMs: number;
  fingerprintLow: number;
  fingerprintHigh: number;
  /** Further bytes of an idempotent request's stored outcome, beyond its offsets and counts. Valid until their source buffer changes. */
  detail: Uint8Array;
}

const NO_DETAIL = new Uint8Array(0);

/** Returns a blank outcome of an idempotent request, for the decoder to fill. */
export const newRemembered = (): Remembered => ({
  topicId: 0,
  partition: 0,
  count: 0,
  firstOffset: 0,
  timestampMs: 0,
  fingerprintLow: 0,
  fingerprintHigh: 0,
  detail: NO_DETAIL,
});

/** Appends a `remembered` command to `writer`: an idempotency key with the outcome of its request. */
export function putRemembered(writer: ByteWriter, outcome: Remembered, key: Uint8Array): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  writer.u32(outcome.topicId).u16(outcome.partition).u16(0).u32(outcome.count);
  writer.u32(outcome.detail.length).u64(outcome.firstOffset).u64(outcome.timestampMs);
  writer.u32(outcome.fingerprintLow).u32(outcome.fingerprintHigh).raw(key).raw(outcome.detail);
  finishCommand(writer, at, COMMAND.remembered);
}

/** Fills in the header of the command that began at `at`, once its body is written. */
export function finishCommand(writer: ByteWriter, at: number, kind: number): void {
  const length = writer.length - at - COMMAND_HEADER_BYTES;
  assert(length < 1 << 24, "A command body of %s bytes does not fit its length field", length);
  writer.patchU32(at, (kind | (length << 8)) >>> 0);
}

/**
 * Iterates over encoded log commands in place, without an object per command. `next` returns false at the end, and when the bytes are
 * not a valid command (`isBroken`). Fields of the body are read by the methods that belong to `kind`.
 */
export class CommandCursor {
  bytes: Uint8Array = new Uint8Array(0);
  view: DataView = viewOf(this.bytes);
  kind = 0;
  /** Position in the buffer at which the current command begins, including its header. */
  start = 0;
  bodyStart = 0;
  bodyEnd = 0;
  isBroken = false;
  #next = 0;
  #end = 0;

  /** Points the cursor at the commands in `bytes[start, end)`. `view` is a view of `bytes`. */
  reset(bytes: Uint8Array, view: DataView, start: number, end: number): this {
    this.bytes = bytes;
    this.view = view;
    this.#next = asIndex(start);
    this.#end = asIndex(end);
    this.isBroken = false;
    return this;
  }

  /** Moves the cursor to the next command. Returns false at the end, or at an invalid command. */
  next(): boolean {
    if (this.#next >= this.#end) return false;
    if (this.#next + COMMAND_HEADER_BYTES > this.#end) return this.#broken();
    const header = this.view.getUint32(this.#next, true);
    this.kind = header & 0xff;
    this.start = this.#next;
    this.bodyStart = this.#next + COMMAND_HEADER_BYTES;
    this.bodyEnd = this.bodyStart + (header >>> 8);
    if (this.bodyEnd > this.#end) return this.#broken();
    this.#next = this.bodyEnd;
    const bytes = this.bodyEnd - this.bodyStart;
    return bytes >= bodyBytesMin(this.kind) ? true : this.#broken();
  }

  /** The topic id of the current command, if its kind begins with one. For key and queue commands, the id of the namespace or queue. */
  get topicId(): number {
    return this.view.getUint32(this.bodyStart, true);
  }

  /** The partition of the current command, for command kinds that have one. */
  get partition(): number {
    return this.view.getUint16(this.bodyStart + 4, true);
  }

  get chunkBaseOffset(): number {
    return getU64(this.view, this.bodyStart + 8);
  }

  get chunkCount(): number {
    return this.view.getUint32(this.bodyStart + 16, true);
  }

  get chunkDataBytes(): number {
    return this.view.getUint32(this.bodyStart + 20, true);
  }

  /** The size of the opened records if the chunk is a whole batch, and otherwise 0. */
  get chunkBatchBytes(): number {
    return this.#batchField & (BATCH_GUARD - 1);
  }

  get #batchField(): number {
    const at = this.bodyStart + CHUNK_BODY_BYTES;
    return at + BATCH_FIELD_BYTES > this.bodyEnd ? 0 : this.view.getUint32(at, true);
  }

  /** The size of the chunk as records. */
  get chunkPlainBytes(): number {
    return this.chunkBatchBytes || this.chunkDataBytes;
  }

  get chunkChecksum(): number {
    const stored = this.view.getUint32(this.bodyStart + 24, true);
    return this.#batchField < BATCH_GUARD ? stored : ~stored >>> 0;
  }

  /** The consumer group's committed offset in the current command; -1 if the group has committed none. */
  get committedOffset(): number {
    return getU64(this.view, this.bodyStart + 8);
  }

  /** The hour of a consumer group's last commit, as a wrapping 16-bit counter; 0 if it is not known. */
  get committedHour(): number {
    return this.view.getUint16(this.bodyStart + 6, true);
  }

  get groupStart(): number {
    if (this.kind !== COMMAND.groupPositioned) return this.bodyStart + 16;
    const metadataBytes = this.view.getUint16(this.bodyStart + 20, true);
    return Math.min(this.bodyStart + POSITIONED_FIXED_BYTES + metadataBytes, this.bodyEnd);
  }

  /** Decodes the command that stores an idempotent request's result into `outcome`. Its key is `bytes[rememberedKeyStart, rememberedKeyEnd)`. */
  remembered(outcome: Remembered): void {
    const at = this.bodyStart;
    outcome.topicId = this.view.getUint32(at, true);
    outcome.partition = this.view.getUint16(at + 4, true);
    outcome.count = this.view.getUint32(at + 8, true);
    outcome.firstOffset = getU64(this.view, at + 16);
    outcome.timestampMs = getU64(this.view, at + 24);
    outcome.fingerprintLow = this.view.getUint32(at + 32, true);
    outcome.fingerprintHigh = this.view.getUint32(at + 36, true);
    outcome.detail = this.bytes.subarray(this.rememberedKeyEnd, this.bodyEnd);
  }

  get rememberedKeyEnd(): number {
    const detailBytes = this.view.getUint32(this.bodyStart + 12, true);
    return Math.max(this.rememberedKeyStart, this.bodyEnd - detailBytes);
  }

  get rememberedKeyStart(): number {
    return this.bodyStart + REMEMBERED_FIXED_BYTES;
  }

  /** Decodes the current command to an object; undefined for command kinds that are read in place, and for unknown kinds. */
  control(): ControlCommand | undefined {
    const { view, bodyStart: at } = this;
    switch (this.kind) {
      case COMMAND.settings:
        return {
          kind: "settings",
          idempotencyTtlMs: getU64(view, at),
          idempotencyKeysMax: getU64(view, at + 8),
        };
      case COMMAND.topicCreated:
        return {
          kind: "topicCreated",
          topicId: this.topicId,
          partitions: this.partition,
          mode: view.getUint8(at + 6),
          createdMs: getU64(view, at + 8),
          name: decodeText(this.bytes.subarray(at + 16, this.bodyEnd)),
        };
      case COMMAND.topicDeleted:
        return { kind: "topicDeleted", topicId: this.topicId };
      case COMMAND.retentionSet: {
        const { topicId, partition } = this;
        return {
          kind: "retentionSet",
          topicId,
          partition,
          ttlMs: getU64(view, at + 8),
          maxBytes: getU64(view, at + 16),
        };
      }
      case COMMAND.progressed: {
        const { topicId, partition } = this;
        return {
          kind: "progressed",
          topicId,
          partition,
          nextOffset: getU64(view, at + 8),
          bytesAdded: getU64(view, at + 16),
        };
      }
      case COMMAND.floorRaised: {
        const { topicId, partition } = this;
        return {
          kind: "floorRaised",
          topicId,
          partition,
          startOffset: getU64(view, at + 8),
          bytesBelow: getU64(view, at + 16),
        };
      }
      case COMMAND.configured: {
        const membership = parseMembership(
          decodeText(this.bytes.subarray(this.bodyStart, this.bodyEnd)),
        );
        return membership && { kind: "configured", membership };
      }
      case COMMAND.rocketReserved: {
        const { topicId, partition } = this;
        return { kind: "rocketReserved", topicId, partition, reservedEnd: getU64(view, at + 8) };
      }
      case COMMAND.namespaceCreated:
      case COMMAND.namespaceRemoved: {
        const kind =
          this.kind === COMMAND.namespaceCreated ? "namespaceCreated" : "namespaceRemoved";
        const name = decodeText(this.bytes.subarray(at + 4, this.bodyEnd));
        return { kind, namespaceId: this.topicId, name };
      }
      case COMMAND.namespaceFloor:
        return {
          kind: "namespaceFloor",
          namespaceId: this.topicId,
          floor: getU64(view, at + 8),
        };
      case COMMAND.featureLevel:
        return { kind: "featureLevel", level: view.getUint32(at, true) };
      case COMMAND.queueSet: {
        const queue = parseQueue(decodeText(this.bytes.subarray(at + 8, this.bodyEnd)));
        const topicId = view.getUint32(at + 4, true);
        return queue && { kind: "queueSet", queueId: this.topicId, topicId, ...queue };
      }
      case COMMAND.keyedSet:
        return { kind: "keyedSet", ...keyedAddressOf(this), value: keyedValueOf(this) };
      case COMMAND.keyedRemoved:
        return { kind: "keyedRemoved", ...keyedAddressOf(this) };
      case COMMAND.queueDeleted:
        return { kind: "queueDeleted", queueId: this.topicId };
      case COMMAND.queueAdvanced:
        return {
          kind: "queueAdvanced",
          queueId: this.topicId,
          partition: this.partition,
          nextOffset: getU64(view, at + 8),
          deadCount: getU64(view, at + 16),
          redrivenCount: at + 40 > this.bodyEnd ? 0 : getU64(view, at + 24),
          lostCount: at + 40 > this.bodyEnd ? 0 : getU64(view, at + 32),
        };
      default:
        return undefined;
    }
  }

  #broken(): false {
    this.isBroken = true;
    this.#next = this.#end;
    return false;
  }
}

/** The minimum body size of each command kind. A command with a shorter body is damaged. */
function bodyBytesMin(kind: number): number {
  switch (kind) {
    case COMMAND.topicDeleted:
    case COMMAND.featureLevel:
    case COMMAND.queueDeleted:
      return 4;
    case COMMAND.settings:
    case COMMAND.topicCreated:
    case COMMAND.groupCommitted:
    case COMMAND.groupDeleted:
    case COMMAND.groupReset:
    case COMMAND.rocketReserved:
      return 16;
    case COMMAND.retentionSet:
    case COMMAND.progressed:
    case COMMAND.floorRaised:
    case COMMAND.queueAdvanced:
    case COMMAND.messageSettled:
      return 24;
    case COMMAND.groupPositioned:
      return POSITIONED_FIXED_BYTES;
    case COMMAND.messageHeld:
      return 40;
    case COMMAND.queueSet:
      return 10;
    case COMMAND.keyedSet:
    case COMMAND.keyedRemoved:
      return KEYED_FIXED_BYTES;
    case COMMAND.chunk:
      return CHUNK_BODY_BYTES;
    case COMMAND.remembered:
      return REMEMBERED_FIXED_BYTES;
    case COMMAND.configured:
      return 2;
    case COMMAND.namespaceCreated:
    case COMMAND.namespaceRemoved:
      return 5;
    case COMMAND.namespaceFloor:
      return 16;
    case COMMAND.kvPut:
      return KV_PUT_FIXED_BYTES;
    case COMMAND.kvDeleted:
      return KV_DELETED_FIXED_BYTES;
    default:
      return 0;
  }
}

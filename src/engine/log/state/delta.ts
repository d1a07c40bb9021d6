// Builds the delta of a segment: a file with the segment's last change to each topic, group, key and other state object.

import { ByteWriter, viewOf } from "../../../base/lib/codecs/bytes.ts";
import {
  COMMAND,
  CommandCursor,
  isKeyed,
  isMessage,
  putCommand,
} from "../../../base/model/command-codec.ts";
import { isOfGroup } from "../../../base/model/group-commands.ts";
import { keyedValueStart } from "../../../base/model/keyed-commands.ts";
import { kvKeyEnd, kvKeyStart } from "../../../base/model/kv-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { Files } from "../disk.ts";
import { partitionKey } from "../format/offset-index.ts";
import type { ChainEnd } from "../format/segment.ts";
import { KeyItems } from "./key-items.ts";
import { MessageItems } from "./message-items.ts";
import { type KeyKind, type KeyMemory, RangedItems } from "./ranged-items.ts";
import { isWindowItem, keyFixedBytes, keyKind, replaces, StateFileWriter } from "./state-file.ts";

/** Builds a segment's file of state changes (delta) by collecting the last change of each topic, group, key and so on. */
export class DeltaBuilder {
  /** Whether a command concerns a watch of keys. */
  hasKeys = false;
  /** The changes of topics, partitions, queues and so on, by their `keyKind`. */
  readonly #objects = new Map<number, RangedItems>();
  readonly #memory: KeyMemory | undefined;
  readonly #groups: RangedItems;
  readonly #keys: RangedItems;
  readonly #keyedValues: RangedItems;
  readonly #messages: RangedItems;
  /** Undefined once the idempotency keys have outgrown their memory. They then take a pass of their own. */
  #window: ByteWriter | undefined = new ByteWriter(1 << 16);
  readonly #cursor = new CommandCursor();
  readonly #scratch = new ByteWriter();
  #topicIdMax = 0;

  /** @param memory The limit for each kind of which there can be millions. */
  constructor(memory?: KeyMemory) {
    this.#memory = memory;
    this.#groups = new RangedItems(new KeyItems(GROUPS, mergeOffsets), memory);
    this.#keys = new RangedItems(new KeyItems(KEYS), memory);
    this.#keyedValues = new RangedItems(new KeyItems(KEYED_VALUES), memory);
    this.#messages = new RangedItems(new MessageItems(), memory);
  }

  addCommands(bytes: Uint8Array, view: DataView, start: number, end: number): void {
    const cursor = this.#cursor.reset(bytes, view, start, end);
    while (cursor.next()) {
      if (cursor.kind === COMMAND.chunk) continue;
      this.hasKeys ||= isKey(cursor.kind) || isOfNamespace(cursor.kind);
      if (cursor.kind === COMMAND.topicCreated || cursor.kind === COMMAND.queueSet)
        this.#topicIdMax = Math.max(this.#topicIdMax, cursor.topicId);
      if (isWindowItem(cursor.kind))
        this.#window?.raw(bytes.subarray(cursor.start, cursor.bodyEnd));
      else if (isOfGroup(cursor.kind)) this.#groups.add(cursor);
      else if (isKey(cursor.kind)) this.#keys.add(cursor);
      else if (isKeyed(cursor.kind)) this.#keyedValues.add(cursor);
      else if (isMessage(cursor.kind)) this.#messages.add(cursor);
      else this.#keep(cursor);
    }
    if (2 * (this.#window?.length ?? 0) > (this.#memory?.bytesMax ?? Infinity))
      this.#window = undefined;
  }

  #keep(item: CommandCursor): void {
    const kind = keyKind(item.kind);
    let items = this.#objects.get(kind);
    if (items === undefined) {
      // Progress is in no entry, so it cannot be read again.
      const memory = kind === COMMAND.progressed ? undefined : this.#memory;
      items = new RangedItems(new KeyItems(objectsOf(kind), mergeObjects), memory);
      this.#objects.set(kind, items);
    }
    items.add(item);
  }

  addProgress(key: number, nextOffset: number, bytesAdded: number): void {
    putCommand(this.#scratch.clear(), {
      kind: "progressed",
      topicId: Math.floor(key / PARTITIONS_PER_TOPIC_MAX),
      partition: key % PARTITIONS_PER_TOPIC_MAX,
      nextOffset,
      bytesAdded,
    });
    const { bytes, length } = this.#scratch;
    this.#cursor.reset(bytes, viewOf(bytes), 0, length).next();
    this.#keep(this.#cursor);
  }

  write(files: Files, name: string, sequence: number, clusterId: string, chain: ChainEnd): void {
    const objects = [...this.#objects].sort(([one], [other]) => one - other);
    const writer = new StateFileWriter(files, name);
    const put = ({ bytes, start, bodyEnd }: CommandCursor): void =>
      writer.item(bytes, start, bodyEnd);
    const putKinds = (from: number, to: number): void => {
      for (const [kind, items] of objects) if (kind >= from && kind < to) items.write(writer);
    };
    // State changes are written in the order of their command kinds.
    putKinds(0, COMMAND.groupCommitted);
    this.#groups.write(writer);
    putKinds(COMMAND.groupCommitted, COMMAND.kvPut);
    this.#keys.write(writer);
    putKinds(COMMAND.kvPut, Infinity);
    this.#messages.write(writer);
    this.#keyedValues.write(writer);
    writer.beginWindow();
    const window = this.#window;
    if (window === undefined)
      this.#memory?.readAgain((item) => isWindowItem(item.kind) && put(item));
    else {
      const cursor = this.#cursor.reset(window.bytes, viewOf(window.bytes), 0, window.length);
      while (cursor.next()) put(cursor);
    }
    writer.finish({ sequence, clusterId, chain, topicIdMax: this.#topicIdMax });
  }
}

const isKey = (kind: number): boolean => kind === COMMAND.kvPut || kind === COMMAND.kvDeleted;

const id = ({ topicId }: CommandCursor): number => topicId;

const KEYS: KeyKind = { has: isKey, id, keyStart: kvKeyStart, keyEnd: kvKeyEnd };
const KEYED_VALUES: KeyKind = {
  has: isKeyed,
  id,
  keyStart: ({ bodyStart }) => bodyStart,
  keyEnd: keyedValueStart,
};
const GROUPS: KeyKind = {
  has: isOfGroup,
  id: ({ topicId, partition }) => partitionKey(topicId, partition),
  keyStart: ({ groupStart }) => groupStart,
  keyEnd: ({ bodyEnd }) => bodyEnd,
};

/** A commit after a deletion or a reset is stored as a reset, so that it overrides a higher offset in older files. */
function mergeOffsets(later: CommandCursor, earlier: CommandCursor): number | undefined {
  if (!replaces(later, earlier)) return undefined;
  const isNewBegin = later.kind === COMMAND.groupCommitted && earlier.kind !== later.kind;
  return isNewBegin ? COMMAND.groupReset : later.kind;
}

const isOfNamespace = (kind: number): boolean =>
  kind === COMMAND.namespaceCreated || kind === COMMAND.namespaceRemoved;

/** The objects of one `keyKind`, which have no name. Their ids have the order of `compareItems`. */
function objectsOf(kind: number): KeyKind {
  const isSingle = kind === COMMAND.configured || kind === keyKind(COMMAND.featureLevel);
  const hasPartition = keyFixedBytes(kind) === 6;
  return {
    has: (other) => keyKind(other) === kind,
    // The factor exceeds every partition field, and is odd, so that a hash of the low 32 bits gets all of the topic's id.
    id: (item) => (isSingle ? 0 : item.topicId * 0x1_00_01 + (hasPartition ? item.partition : 0)),
    keyStart: ({ bodyStart }) => bodyStart,
    keyEnd: ({ bodyStart }) => bodyStart,
  };
}

const mergeObjects = (later: CommandCursor, earlier: CommandCursor): number | undefined =>
  replaces(later, earlier) ? later.kind : undefined;

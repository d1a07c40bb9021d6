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
import {
  compareItems,
  copyItem,
  isWindowItem,
  keyKind,
  replaces,
  StateFileWriter,
} from "./state-file.ts";

/** Builds a segment's file of state changes (delta) by collecting the last change of each topic, group, key and so on. */
export class DeltaBuilder {
  /** Whether a command concerns a watch of keys. */
  hasKeys = false;
  readonly #keyed = new Map<string, Uint8Array>();
  readonly #memory: KeyMemory | undefined;
  readonly #groups: RangedItems;
  readonly #keys: RangedItems;
  readonly #keyedValues: RangedItems;
  readonly #messages: RangedItems;
  /** Undefined once the idempotency keys have outgrown their memory. They then take a pass of their own. */
  #window: ByteWriter | undefined = new ByteWriter(1 << 16);
  readonly #cursor = new CommandCursor();
  readonly #earlier = new CommandCursor();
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
    const key = keyText(item);
    const known = this.#keyed.get(key);
    if (known !== undefined) {
      const earlier = this.#earlier.reset(known, viewOf(known), 0, known.length);
      earlier.next();
      if (!replaces(item, earlier)) return;
    }
    this.#keyed.set(key, copyItem(item));
  }

  addProgress(key: number, nextOffset: number, bytesAdded: number): void {
    putCommand(this.#scratch.clear(), {
      kind: "progressed",
      topicId: Math.floor(key / PARTITIONS_PER_TOPIC_MAX),
      partition: key % PARTITIONS_PER_TOPIC_MAX,
      nextOffset,
      bytesAdded,
    });
    const item = this.#scratch.written().slice();
    this.#keyed.set(`progress ${key}`, item);
  }

  write(files: Files, name: string, sequence: number, clusterId: string, chain: ChainEnd): void {
    const items = [...this.#keyed.values()].map((bytes) => {
      const cursor = new CommandCursor().reset(bytes, viewOf(bytes), 0, bytes.length);
      cursor.next();
      return cursor;
    });
    items.sort(compareItems);
    const writer = new StateFileWriter(files, name);
    const put = ({ bytes, start, bodyEnd }: CommandCursor): void =>
      writer.item(bytes, start, bodyEnd);
    const putKinds = (from: number, to: number): void => {
      for (const item of items)
        if (keyKind(item.kind) >= from && keyKind(item.kind) < to) put(item);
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

/** A map key for the object (topic, group, ...) that a command changes. Keys are equal exactly when `compareItems` is 0. */
function keyText(item: CommandCursor): string {
  switch (item.kind) {
    case COMMAND.topicCreated:
    case COMMAND.topicDeleted:
      return `topic ${item.topicId}`;
    case COMMAND.queueSet:
    case COMMAND.queueDeleted:
      return `queue ${item.topicId}`;
    case COMMAND.configured:
    case COMMAND.featureLevel:
      return `${item.kind}`;
    case COMMAND.namespaceCreated:
    case COMMAND.namespaceRemoved:
      return `namespace ${item.topicId}`;
    case COMMAND.namespaceFloor:
      return `${item.kind} ${item.topicId}`;
    default:
      return `${item.kind} ${item.topicId} ${item.partition}`;
  }
}

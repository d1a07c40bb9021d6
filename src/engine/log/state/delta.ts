// Builds the delta of a segment: a file with the segment's last change to each topic, group, key and other state object.

import { ByteWriter, viewOf } from "../../../base/lib/bytes.ts";
import {
  COMMAND,
  CommandCursor,
  isKeyed,
  isMessage,
  putCommand,
} from "../../../base/model/command-codec.ts";
import { keyedValueStart } from "../../../base/model/keyed-commands.ts";
import { kvKeyEnd, kvKeyStart } from "../../../base/model/kv-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { Files } from "../disk.ts";
import type { ChainEnd } from "../format/segment.ts";
import { KeyItems, type KeyKind, type KeyMemory } from "./key-items.ts";
import { MessageItems } from "./message-items.ts";
import { compareItems, copyItem, isWindowItem, replaces, StateFileWriter } from "./state-file.ts";

/** Builds a segment's file of state changes (delta) by collecting the last change of each topic, group, key and so on. */
export class DeltaBuilder {
  /** Whether a command concerns a watch of keys. */
  hasKeys = false;
  readonly #keyed = new Map<string, Uint8Array>();
  readonly #keys: KeyItems;
  readonly #keyedValues: KeyItems;
  readonly #messages = new MessageItems();
  readonly #window = new ByteWriter(1 << 16);
  readonly #cursor = new CommandCursor();
  readonly #earlier = new CommandCursor();
  readonly #scratch = new ByteWriter();
  #topicIdMax = 0;

  /** @param memory The limit for key-value changes, and again for keyed commands. */
  constructor(memory?: KeyMemory) {
    this.#keys = new KeyItems(KEYS, memory);
    this.#keyedValues = new KeyItems(KEYED_VALUES, memory);
  }

  addCommands(bytes: Uint8Array, view: DataView, start: number, end: number): void {
    const cursor = this.#cursor.reset(bytes, view, start, end);
    while (cursor.next()) {
      if (cursor.kind === COMMAND.chunk) continue;
      this.hasKeys ||= isKey(cursor.kind) || isOfNamespace(cursor.kind);
      if (cursor.kind === COMMAND.topicCreated || cursor.kind === COMMAND.queueSet)
        this.#topicIdMax = Math.max(this.#topicIdMax, cursor.topicId);
      if (isWindowItem(cursor.kind)) this.#window.raw(bytes.subarray(cursor.start, cursor.bodyEnd));
      else if (isKey(cursor.kind)) this.#keys.add(cursor);
      else if (isKeyed(cursor.kind)) this.#keyedValues.add(cursor);
      else if (isMessage(cursor.kind)) this.#messages.add(cursor);
      else this.#keep(cursor);
    }
  }

  #keep(item: CommandCursor): void {
    const key = keyText(item);
    const known = this.#keyed.get(key);
    if (known !== undefined) {
      const earlier = this.#earlier.reset(known, viewOf(known), 0, known.length);
      earlier.next();
      if (!replaces(item, earlier)) return;
      if (item.kind === COMMAND.groupCommitted && earlier.kind !== COMMAND.groupCommitted) {
        // The consumer group commits after a deletion or reset. Store the commit as `groupReset`, so that it overrides a
        // higher offset in older snapshots.
        const begun = copyItem(item);
        begun[0] = COMMAND.groupReset;
        this.#keyed.set(key, begun);
        return;
      }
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
    // State changes are written in the order of their command kinds: key-value keys, work queues, queue messages and keyed commands.
    for (const item of items) if (item.kind < COMMAND.queueSet) put(item);
    this.#keys.write(writer);
    for (const item of items) if (item.kind >= COMMAND.queueSet) put(item);
    this.#messages.write(writer);
    this.#keyedValues.write(writer);
    writer.beginWindow();
    const window = this.#window.written();
    const cursor = new CommandCursor().reset(window, viewOf(window), 0, window.length);
    while (cursor.next()) writer.item(window, cursor.start, cursor.bodyEnd);
    writer.finish({ sequence, clusterId, chain, topicIdMax: this.#topicIdMax });
  }
}

const isKey = (kind: number): boolean => kind === COMMAND.kvPut || kind === COMMAND.kvDeleted;

const KEYS: KeyKind = { has: isKey, keyStart: kvKeyStart, keyEnd: kvKeyEnd };
const KEYED_VALUES: KeyKind = {
  has: isKeyed,
  keyStart: ({ bodyStart }) => bodyStart,
  keyEnd: keyedValueStart,
};

const isOfNamespace = (kind: number): boolean =>
  kind === COMMAND.namespaceCreated || kind === COMMAND.namespaceRemoved;

/** A map key for the object (topic, group, ...) that a command changes. Keys are equal exactly when `compareItems` is 0. */
function keyText(item: CommandCursor): string {
  switch (item.kind) {
    case COMMAND.topicCreated:
    case COMMAND.topicDeleted:
      return `topic ${item.topicId}`;
    case COMMAND.groupCommitted:
    case COMMAND.groupDeleted:
    case COMMAND.groupReset:
    case COMMAND.groupPositioned:
      return `group ${item.topicId} ${item.partition} ${item.bytes.subarray(item.groupStart, item.bodyEnd).toHex()}`;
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

// What the intact commands behind the cut of a repair say: of topics, of their committed records, and of keys.

import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
} from "../../../base/model/command-codec.ts";
import { KEYED_TABLE } from "../../../base/model/keyed-commands.ts";
import { KvReader } from "../../../base/model/kv-codec.ts";
import { Salvage, type SalvageableFiles } from "./salvage.ts";

/** The last change of a key. */
export interface KeyChange {
  readonly namespaceId: number;
  /** Undefined if the command that created it is lost. */
  readonly namespace: string | undefined;
  readonly key: Uint8Array;
  /** Undefined if the key was deleted. */
  readonly value: Uint8Array | undefined;
  /** 0: never. */
  readonly expiresMs: number;
}

type Of<Kind> = Extract<ControlCommand, { kind: Kind }>;

/** What has happened to a topic. */
interface TopicChanges {
  /** The partitions that its commands name. */
  partitions: number;
  created?: Of<"topicCreated">;
  configured?: { readonly text: Uint8Array; readonly index: number };
  isDeleted?: true;
  /** The raised start offsets, by partition. */
  readonly starts: Map<number, number>;
}

/** The part of a log after an index. */
export class BehindCut {
  /** By topic id. */
  readonly topics = new Map<number, TopicChanges>();
  /** Its records include earlier ones. */
  readonly salvage: Salvage;
  readonly #namespaces = new Map<number, string>();
  readonly #keys = new Map<string, Omit<KeyChange, "namespace"> & { readonly index: number }>();
  readonly #kv = new KvReader();

  /** Reads all commands. Throws `FileError`. */
  constructor(files: SalvageableFiles, cutIndex: number) {
    const onCommand = (item: CommandCursor, index: number): void => {
      if (item.kind === COMMAND.chunk) {
        if (index > cutIndex) this.#widen(item.topicId, item.partition + 1);
        return;
      }
      if (this.#kv.read(item)) {
        if (index > cutIndex) this.#noteKey(index);
        return;
      }
      const command = item.control();
      if (command?.kind === "namespaceCreated" || command?.kind === "namespaceRemoved")
        this.#namespaces.set(command.namespaceId, command.name);
      else if (command !== undefined && index > cutIndex) this.#noteTopic(command, index);
    };
    this.salvage = new Salvage(files, { onCommand });
    this.salvage.look();
  }

  #widen(topicId: number, partitions: number): TopicChanges {
    const topic = this.topics.getOrInsertComputed(topicId, () => ({
      partitions,
      starts: new Map(),
    }));
    topic.partitions = Math.max(topic.partitions, partitions);
    return topic;
  }

  /** The commands come in no certain order. */
  #noteTopic(command: ControlCommand, index: number): void {
    if (!("topicId" in command)) return;
    const named = command.kind === "progressed" ? command.partition + 1 : 0;
    const topic = this.#widen(
      command.topicId,
      "partitions" in command ? command.partitions : named,
    );
    if (command.kind === "topicDeleted") topic.isDeleted = true;
    else if (command.kind === "topicCreated") topic.created = command;
    else if (command.kind === "floorRaised") {
      const { partition, startOffset } = command;
      topic.starts.set(partition, Math.max(startOffset, topic.starts.get(partition) ?? 0));
    } else if (command.kind === "keyedSet" && command.table === KEYED_TABLE.topicConfigured)
      if (index >= (topic.configured?.index ?? 0))
        topic.configured = { text: command.value.slice(), index };
  }

  #noteKey(index: number): void {
    const { namespaceId, bytes, deadlineMs: expiresMs, ...kv } = this.#kv;
    const key = bytes.slice(kv.keyStart, kv.keyEnd);
    const value = kv.isPut ? bytes.slice(kv.valueStart, kv.valueEnd) : undefined;
    const name = `${namespaceId} ${key.toHex()}`;
    if (index >= (this.#keys.get(name)?.index ?? 0))
      this.#keys.set(name, { namespaceId, key, value, expiresMs, index });
  }

  /** The last change of each key, in log order: a namespace that was removed and made again has two ids. */
  keys(): KeyChange[] {
    return [...this.#keys.values()]
      .sort((left, right) => left.index - right.index)
      .map((change) => ({ ...change, namespace: this.#namespaces.get(change.namespaceId) }));
  }
}

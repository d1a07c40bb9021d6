// What the intact commands behind the cut of a repair say: of topics, their settings, queues, schedules and committed records, and of keys.

import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
} from "../../../base/model/command-codec.ts";
import { KEYED_TABLE } from "../../../base/model/keyed-commands.ts";
import { KvReader } from "../../../base/model/kv-codec.ts";
import { type QueueSettings, REDRIVEN_QUEUE } from "../../../base/model/queue.ts";
import { decodeTopicEnd } from "../../../base/model/topic-end.ts";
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
  isClosed?: true;
  isDeleted?: true;
  /** The raised start offsets, by partition. */
  readonly starts: Map<number, number>;
  /** By partition, the offset after the last record that a command names. */
  readonly ends: Map<number, number>;
  /** The last retention rule by partition, the last settings by queue id, and the last row by schedule. */
  readonly rules: Newest<number, Of<"retentionSet">>;
  readonly queues: Newest<
    number,
    { readonly id: number; readonly group: string; readonly settings: QueueSettings }
  >;
  readonly schedules: Newest<
    string,
    { readonly key: Uint8Array; readonly row: Uint8Array | undefined }
  >;
}

/** Values with the index of their entry. */
type Newest<Key, Value> = Map<Key, Value & { readonly index: number }>;

function keepNewest<Key, Value>(
  values: Newest<Key, Value>,
  key: Key,
  value: NoInfer<Value>,
  index: number,
): void {
  if (index >= (values.get(key)?.index ?? 0)) values.set(key, { ...value, index });
}

/** The part of a log after an index. */
export class BehindCut {
  /** By topic id. */
  readonly topics = new Map<number, TopicChanges>();
  readonly deletedQueues = new Set<number>();
  /** Its records include earlier ones. */
  readonly salvage: Salvage;
  readonly #namespaces = new Map<number, string>();
  readonly #keys: Newest<string, Omit<KeyChange, "namespace">> = new Map();
  readonly #kv = new KvReader();

  /** Reads all commands. Throws `FileError`. */
  constructor(files: SalvageableFiles, cutIndex: number) {
    const onCommand = (item: CommandCursor, index: number): void => {
      if (item.kind === COMMAND.chunk) {
        if (index > cutIndex)
          this.#noteEnd(item.topicId, item.partition, item.chunkBaseOffset + item.chunkCount);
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
    this.salvage.scan();
  }

  /** A topic was deleted if a later one has its name, even if that command is lost. @param idOf Finds a topic of before the cut. */
  inferDeletions(idOf: (name: string) => number | undefined): void {
    for (const [topicId, { created }] of [...this.topics]) {
      const earlier = created && idOf(created.name);
      if (earlier !== undefined && earlier !== topicId) this.#widen(earlier, 0).isDeleted = true;
    }
  }

  #widen(topicId: number, partitions: number): TopicChanges {
    const topic = this.topics.getOrInsertComputed(topicId, () => ({
      partitions,
      starts: new Map(),
      ends: new Map(),
      rules: new Map(),
      queues: new Map(),
      schedules: new Map(),
    }));
    topic.partitions = Math.max(topic.partitions, partitions);
    return topic;
  }

  #noteEnd(topicId: number, partition: number, nextOffset: number): void {
    const { ends } = this.#widen(topicId, partition + 1);
    ends.set(partition, Math.max(nextOffset, ends.get(partition) ?? 0));
  }

  /** The commands come in no certain order. */
  #noteTopic(command: ControlCommand, index: number): void {
    if (command.kind === "queueDeleted") this.deletedQueues.add(command.queueId);
    if (!("topicId" in command)) return;
    const topic = this.#widen(command.topicId, "partitions" in command ? command.partitions : 0);
    noteSetting(topic, command, index);
    if (command.kind === "topicDeleted") topic.isDeleted = true;
    else if (command.kind === "progressed")
      this.#noteEnd(command.topicId, command.partition, command.nextOffset);
    else if (command.kind === "topicCreated") topic.created = command;
    else if (command.kind === "floorRaised") {
      const { partition, startOffset } = command;
      topic.starts.set(partition, Math.max(startOffset, topic.starts.get(partition) ?? 0));
    }
  }

  #noteKey(index: number): void {
    const { namespaceId, bytes, deadlineMs: expiresMs, ...kv } = this.#kv;
    const key = bytes.slice(kv.keyStart, kv.keyEnd);
    const value = kv.isPut ? bytes.slice(kv.valueStart, kv.valueEnd) : undefined;
    const name = `${namespaceId} ${key.toHex()}`;
    keepNewest(this.#keys, name, { namespaceId, key, value, expiresMs }, index);
  }

  /** The last change of each key, in log order: a namespace that was removed and made again has two ids. */
  keys(): KeyChange[] {
    return [...this.#keys.values()]
      .sort((left, right) => left.index - right.index)
      .map((change) => ({ ...change, namespace: this.#namespaces.get(change.namespaceId) }));
  }
}

function noteSetting(topic: TopicChanges, command: ControlCommand, index: number): void {
  if (command.kind === "retentionSet") keepNewest(topic.rules, command.partition, command, index);
  if (command.kind === "queueSet" && command.group !== REDRIVEN_QUEUE)
    keepNewest(topic.queues, command.queueId, { ...command, id: command.queueId }, index);
  if (command.kind !== "keyedSet" && command.kind !== "keyedRemoved") return;
  const value = command.kind === "keyedSet" ? command.value.slice() : undefined;
  if (command.table === KEYED_TABLE.topicEnd && value && decodeTopicEnd(value).isClosed)
    topic.isClosed = true;
  if (command.table === KEYED_TABLE.schedule)
    keepNewest(
      topic.schedules,
      command.key.toHex(),
      { key: command.key.slice(), row: value },
      index,
    );
  if (
    command.table === KEYED_TABLE.topicConfigured &&
    value &&
    index >= (topic.configured?.index ?? 0)
  )
    topic.configured = { text: value, index };
}

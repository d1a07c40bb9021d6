// Tracks the topics, partitions and namespaces in a log, as far as a repair needs them. If commands are lost, later ones
// may refer to a topic or namespace that was never created. `take` returns the missing command, so that the state can be
// loaded.

import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
} from "../../../base/model/command-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import { partitionKey } from "../format/offset-index.ts";
import { PackedTally } from "./packed-tally.ts";

/** The mode number of a rocket (in-memory) topic in its `topicCreated` command. */
const ROCKET = 1;

/** What a repair needs to know about an existing topic. */
export interface OutlinedTopic {
  readonly name: string;
  readonly partitions: number;
  /** Whether the topic's records are only in memory. The log reserves their offsets. */
  readonly isRocket: boolean;
}

/** Tracks which topics, partitions and namespaces exist. Must get all commands of saved state and log, in log order. */
export class StateOutline {
  readonly topics = new Map<number, OutlinedTopic>();
  /** The start offset (first offset that was not deleted) of each partition. */
  readonly floors = new Map<number, number>();
  /** Stored bytes of all records that were ever below the start offset, by partition. */
  readonly bytesBelow = new Map<number, number>();
  /** The next offset of each partition; for a rocket (in-memory) topic, the end of its reserved offsets. */
  readonly ends = new Map<number, number>();
  /** Topic names by id, read from a damaged part of a file. The names may be wrong. */
  readonly likelyNames = new Map<number, string>();
  readonly packed = new PackedTally();
  readonly #ids = new Map<string, number>();
  readonly #deleted = new Set<number>();
  readonly #namespaces = new Set<number>();
  readonly #namespaceIds = new Map<string, number>();

  /** Processes the next command of the log under repair. If it depends on a lost command, returns a replacement for the lost one. */
  take(item: CommandCursor): ControlCommand | undefined {
    switch (item.kind) {
      case COMMAND.chunk:
        raise(this.ends, keyOf(item), item.chunkBaseOffset + item.chunkCount);
        return this.topicOf(item);
      case COMMAND.kvPut:
      case COMMAND.kvDeleted:
      case COMMAND.namespaceFloor:
        return this.#namespaceOf(item.topicId);
      case COMMAND.keyedSet:
        this.packed.take(item);
        return undefined;
      case COMMAND.topicCreated:
      case COMMAND.topicDeleted:
      case COMMAND.progressed:
      case COMMAND.floorRaised:
      case COMMAND.rocketReserved:
      case COMMAND.namespaceCreated:
      case COMMAND.namespaceRemoved:
        return this.#control(item);
      default:
        return undefined;
    }
  }

  #control(item: CommandCursor): ControlCommand | undefined {
    const command = item.control();
    switch (command?.kind) {
      case "topicCreated": {
        const { topicId, name, partitions, mode } = command;
        const holder = this.#ids.get(name) ?? topicId;
        this.#ids.set(name, Math.max(holder, topicId));
        this.topics.set(topicId, { name, partitions, isRocket: mode === ROCKET });
        // Topic names are unique and topic ids only grow, so the earlier topic with this name was deleted, and its deletion command is lost.
        if (holder === topicId) return undefined;
        const earlier = Math.min(holder, topicId);
        this.#delete(earlier);
        return { kind: "topicDeleted", topicId: earlier };
      }
      case "topicDeleted":
        if (this.#ids.get(this.topics.get(command.topicId)?.name ?? "") === command.topicId)
          this.#ids.delete(this.topics.get(command.topicId)?.name ?? "");
        this.#delete(command.topicId);
        return undefined;
      case "progressed":
        raise(this.ends, keyOf(item), command.nextOffset);
        return this.topicOf(item);
      case "floorRaised":
        raise(this.floors, keyOf(item), command.startOffset);
        raise(this.bytesBelow, keyOf(item), command.bytesBelow);
        return undefined;
      case "rocketReserved":
        raise(this.ends, keyOf(item), command.reservedEnd);
        return undefined;
      case "namespaceCreated": {
        const { namespaceId, name } = command;
        const holder = this.#namespaceIds.get(name) ?? namespaceId;
        this.#namespaces.add(namespaceId);
        this.#namespaceIds.set(name, namespaceId);
        // As with topics: the removal of the earlier namespace with this name is lost.
        if (holder === namespaceId) return undefined;
        return { kind: "namespaceRemoved", namespaceId: holder, name };
      }
      case "namespaceRemoved":
        this.#namespaces.add(command.namespaceId);
        if (this.#namespaceIds.get(command.name) === command.namespaceId)
          this.#namespaceIds.delete(command.name);
        return undefined;
      default:
        return undefined;
    }
  }

  #delete(topicId: number): void {
    this.topics.delete(topicId);
    this.#deleted.add(topicId);
  }

  /** Notes that a topic and partition must exist, because the log has records of them. If no command created them, returns the missing command. */
  topicOf(place: {
    readonly topicId: number;
    readonly partition: number;
  }): ControlCommand | undefined {
    const { topicId, partition } = place;
    const known = this.topics.get(topicId);
    const partitions = partition + 1;
    if (this.#deleted.has(topicId) || (known !== undefined && known.partitions >= partitions))
      return undefined;
    const likely = this.likelyNames.get(topicId);
    const isFree = likely !== undefined && !this.#ids.has(likely);
    const name = known?.name ?? (isFree ? likely : `recovered-${topicId}`);
    this.#ids.set(name, topicId);
    const isRocket = known?.isRocket ?? false;
    this.topics.set(topicId, { name, partitions, isRocket });
    const mode = isRocket ? ROCKET : 0;
    return { kind: "topicCreated", topicId, partitions, mode, createdMs: 0, name };
  }

  #namespaceOf(namespaceId: number): ControlCommand | undefined {
    if (this.#namespaces.has(namespaceId)) return undefined;
    this.#namespaces.add(namespaceId);
    return { kind: "namespaceCreated", namespaceId, name: `recovered-${namespaceId}` };
  }

  /** Yields every partition of every topic that exists in the log under repair. */
  *partitions(): Generator<{
    readonly topicId: number;
    readonly topic: OutlinedTopic;
    readonly partition: number;
    readonly key: number;
  }> {
    for (const [topicId, topic] of this.topics)
      for (let partition = 0; partition < topic.partitions; partition++)
        yield { topicId, topic, partition, key: partitionKey(topicId, partition) };
  }

  /** Returns the topic to which a partition key belongs; undefined if that topic does not exist. */
  topicAt(key: number): OutlinedTopic | undefined {
    return this.topics.get(Math.floor(key / PARTITIONS_PER_TOPIC_MAX));
  }
}

const keyOf = ({ topicId, partition }: CommandCursor): number => partitionKey(topicId, partition);

function raise(map: Map<number, number>, key: number, value: number): void {
  map.set(key, Math.max(map.get(key) ?? 0, value));
}

// Finds the offsets of groups that a transaction still holds at the end of a damaged log. If only its commit is lost, its
// records count, and so must these.

import { type ByteWriter, decodeText, encodeText } from "../../../base/lib/bytes.ts";
import { COMMAND, type CommandCursor, putCommand } from "../../../base/model/command-codec.ts";
import {
  isOfGroup,
  putGroupDeleted,
  putGroupPositioned,
} from "../../../base/model/group-commands.ts";
import {
  KEYED_TABLE,
  keyedPlaceOf,
  keyedTableOf,
  keyedValueOf,
} from "../../../base/model/keyed-commands.ts";
import {
  decodePosition,
  groupIn,
  numberIn,
  type PartitionPlace,
  type PendingPosition,
  positionRemoved,
} from "../../../base/model/transaction-commands.ts";

interface Held extends PendingPosition {
  readonly number: number;
  /** The log's lost bytes before it. Its commit lies in later ones. */
  readonly lostBytes: number;
  /** Whether its group has moved since that commit. */
  isPassed: boolean;
}

const nameOf = ({ topicId, partition }: PartitionPlace, group: string): string =>
  `${topicId} ${partition} ${group}`;

/** Takes the intact commands of a log, in order. */
export class PositionTally {
  /** By group and partition, and by the number of the transaction. */
  readonly #held = new Map<string, Map<number, Held>>();

  /** @param lostBytes The bytes of the log that are lost before the command. */
  take(item: CommandCursor, lostBytes: number): void {
    if (isOfGroup(item.kind) && this.#held.size > 0) {
      const group = decodeText(item.bytes.subarray(item.groupStart, item.bodyEnd));
      for (const held of this.#held.get(nameOf(item, group))?.values() ?? [])
        held.isPassed ||= held.lostBytes < lostBytes;
    }
    const isSet = item.kind === COMMAND.keyedSet;
    if (!isSet && item.kind !== COMMAND.keyedRemoved) return;
    if (keyedTableOf(item) !== KEYED_TABLE.positionPending) return;
    const place = keyedPlaceOf(item);
    const [name, number] = [nameOf(place, groupIn(place.key)), numberIn(place.key)];
    const holders = this.#held.getOrInsertComputed(name, () => new Map());
    if (isSet) {
      const position = decodePosition(place, keyedValueOf(item));
      holders.set(number, { ...position, number, lostBytes, isPassed: false });
    } else holders.delete(number);
    if (holders.size === 0) this.#held.delete(name);
  }

  /** The offsets that are still held in existing partitions, the oldest first. */
  held(exists: (place: PartitionPlace) => boolean): Held[] {
    const all = [...this.#held.values()].flatMap((holders) => [...holders.values()]);
    return all.filter(exists).sort((left, right) => left.order - right.order);
  }

  /**
   * Writes the commands that move the groups of committed transactions, and drop all held offsets.
   * @param hour The time of those commits, from `hourOf`.
   */
  put(
    writer: ByteWriter,
    hour: number,
    exists: (place: PartitionPlace) => boolean,
    isCommitted: (number: number) => boolean,
  ): void {
    for (const held of this.held(exists)) {
      const { topicId, partition, nextOffset, number } = held;
      putCommand(writer, positionRemoved(number, held));
      if (held.isPassed || !isCommitted(number)) continue;
      const group = encodeText(held.group);
      if (nextOffset < 0) putGroupDeleted(writer, topicId, partition, group);
      else putGroupPositioned(writer, topicId, partition, nextOffset - 1, group, hour, held);
    }
  }
}

// Logs changes to work queues on the leader, and tracks them until they are applied. A message that an unapplied log entry
// changes must not be changed again before that entry is applied. The read positions of queues include unapplied entries.

import { putCommand } from "../../model/command-codec.ts";
import type { HeldMessage } from "../../model/queue.ts";
import { putMessageHeld, putMessageSettled, SETTLED } from "../../model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import { Pending } from "../pending.ts";

/** How far a work queue has read a partition, and how many of its messages were dead-lettered. */
interface Position {
  readonly nextOffset: number;
  readonly deadCount: number;
}

/** Writes changes of queue messages and read positions to the log, and tracks them until they are applied. */
export class QueueChanges {
  readonly #replica: Replica;
  /** Work queue messages with an unapplied change. New messages are not listed: no request can change them before they are applied. */
  readonly #messages = new Pending<true>();
  /** Counts the messages that unapplied log entries add to work queues. */
  readonly #added = new Pending<true>();
  /** Record keys of the messages that unapplied log entries add to work queues that are ordered by key. */
  readonly #keys = new Pending<true>();
  readonly #positions = new Pending<Position>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Forgets the work queue changes that are applied by now. Call it once per event-loop pass, before the other methods. */
  trim(): void {
    this.#messages.trim(this.#replica.appliedIndex);
    this.#added.trim(this.#replica.appliedIndex);
    this.#keys.trim(this.#replica.appliedIndex);
    this.#positions.trim(this.#replica.appliedIndex);
  }

  /**
   * Number of additional unsettled messages that a work queue can hold. All queues share one limit. A queue may hold at
   * most as many messages as remain free
   * under the limit, so that other queues can always hold some. Settlements in flight do not count yet.
   * @param messagesMax Limit of unsettled messages in all queues together.
   */
  roomFor({ messages }: Queue, messagesMax: number): number {
    const held = this.#replica.state.queues.heldCount + this.#added.weight;
    return Math.max(0, Math.ceil((messagesMax - held - messages.size) / 2));
  }

  /** Whether an unapplied log entry changes this message of a work queue. */
  isBusy(queue: Queue, { partition, offset }: Pick<HeldMessage, "partition" | "offset">): boolean {
    return this.#messages.get(nameOf(queue, partition, offset)) !== undefined;
  }

  /** Whether the work queue has an earlier, unsettled message with the same record key. */
  isKeyHeld(queue: Queue, partition: number, keyHash: number): boolean {
    if (keyHash === 0) return false;
    return (
      queue.messages.hasKey(partition, keyHash) ||
      this.#keys.get(nameOf(queue, partition, keyHash)) !== undefined
    );
  }

  positionOf(queue: Queue, partition: number): Position {
    return (
      this.#positions.get(`${queue.id} ${partition}`) ?? {
        nextOffset: queue.nextOf(partition),
        deadCount: queue.deadOf(partition),
      }
    );
  }

  /** Adds the new state of a work queue message to the log entry being built, which must have space for it. */
  hold(queue: Queue, message: HeldMessage, isNew: boolean): void {
    const { batcher, openIndex } = this.#replica.writes;
    const { partition, offset, keyHash } = message;
    batcher.addCommand((writer) => putMessageHeld(writer, queue.id, message, isNew));
    if (!isNew) this.#messages.set(nameOf(queue, partition, offset), true, openIndex);
    else if (keyHash !== 0) this.#keys.set(nameOf(queue, partition, keyHash), true, openIndex);
  }

  /** Counts messages that the log entry being built adds to a queue, towards the limit of unsettled messages. */
  added(count: number): void {
    this.#added.set("", true, this.#replica.writes.openIndex, count);
  }

  /** Settles a work queue message in the log entry being built. @param how One of `SETTLED`. */
  settle(
    queue: Queue,
    message: Pick<HeldMessage, "partition" | "offset" | "tag">,
    how: number,
  ): void {
    const { batcher, openIndex } = this.#replica.writes;
    const { partition, offset } = message;
    batcher.addCommand((writer) => putMessageSettled(writer, queue.id, message, how));
    this.#messages.set(nameOf(queue, partition, offset), true, openIndex);
    if (how !== SETTLED.dead) return;
    const { nextOffset, deadCount } = this.positionOf(queue, partition);
    this.advance(queue, partition, { nextOffset, deadCount: deadCount + 1 });
  }

  /** Advances a work queue's read position in a partition, in the log entry being built. */
  advance(queue: Queue, partition: number, position: Position): void {
    const { batcher, openIndex } = this.#replica.writes;
    const command = { kind: "queueAdvanced", queueId: queue.id, partition, ...position } as const;
    batcher.addCommand((writer) => putCommand(writer, command));
    this.#positions.set(`${queue.id} ${partition}`, position, openIndex);
  }

  /** This node is no longer the leader: drops its unapplied changes to work queues. */
  drop(): void {
    this.#messages.clear();
    this.#added.clear();
    this.#keys.clear();
    this.#positions.clear();
  }
}

const nameOf = ({ id }: Queue, partition: number, number: number): string =>
  `${id} ${partition} ${number}`;

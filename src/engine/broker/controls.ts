// Changes topics, start offsets and retention rules. Requests are evaluated against applied state, so that every refusal is
// based on committed data and every logged command contains the already decided result.
//
// Most requests therefore run alone. The creation or deletion of one topic depends only on its name, so those of different
// names run together, and share entries as writes do.

import { DamagedRecords } from "../../base/lib/fatal.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import {
  type ControlCommand,
  RETENTION_ALL_PARTITIONS,
  RETENTION_ALL_TOPICS,
} from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { ALL_TOPICS, type Scope } from "../../base/model/scopes.ts";
import { type SharedLimit, Shares } from "../../base/model/shares.ts";
import { bytesBetween, type FloorSearch, partitionKey } from "../log/mod.ts";
import type { Replica, Term } from "../replica/mod.ts";
import {
  abortedCountOf,
  noSuchPartition,
  noSuchTopic,
  recordTotalOf,
  removedBytesOf,
  type Topic,
} from "../topics/mod.ts";
import { floorCommands } from "./floors.ts";
import { TOO_MANY } from "./settled.ts";

/** The leader's decision on a request: an immediate answer, or commands to log and the answer to give once they are applied. */
type Evaluated<T> =
  | { readonly answer: Result<T, Refusal> }
  | {
      readonly commands: readonly ControlCommand[];
      /** Called with the index of their entry, before any other request is evaluated. */
      readonly logged?: (index: number) => void;
      readonly outcome: () => Result<T, Refusal>;
    };

/** A request that waits for its turn. */
interface Waiting {
  /** Set if it depends on no other topic. */
  readonly onlyTopic: string | undefined;
  readonly run: () => void;
}

/** Limits that the leader checks before it proposes a change of topics or consumer groups. */
export interface ControlLimits {
  readonly topicsMax: number;
  readonly partitionsMax: number;
  /** Maximum number of consumer groups. A group counts once for each partition that it reads. */
  readonly groupsMax: number;
  /** Milliseconds after which any unused consumer group expires; 0: never. Undefined: only those that nobody can miss. */
  readonly groupIdleMsMax: number | undefined;
  /** Maximum number of waiting requests that change topics, retention rules, start offsets or consumer groups. */
  readonly waitingMax: number;
  /** Maximum memory of all schedules and timers. */
  readonly scheduleBytesMax: number;
  /** Undefined: no token has a scope. */
  readonly shares?: Shares | undefined;
}

/** The port to start offsets that lie in packs. It fails when the bucket does. */
export interface PackedFloors {
  /** Stored bytes of all records that a partition ever had below a packed offset. */
  bytesBelow(topicId: number, partition: number, offset: number): Promise<Result<number, Refusal>>;
  /** Continues a search of retention, at most to the end of the packed records. */
  advance(search: FloorSearch): Promise<Result<undefined, Refusal>>;
}

const noBucket = () =>
  Promise.resolve(fail(refuse("bucket_unavailable", "RF_BUCKET is not set on the leader")));

/** A request to raise the start offset of a partition. */
interface DeleteBefore {
  readonly topic: string;
  readonly partition: number;
  readonly beforeOffset: number;
}

type Deleted = Result<{ readonly deletedCount: number; readonly freedBytes: number }, Refusal>;

const NOTHING_DELETED = { deletedCount: 0, freedBytes: 0 };

/** Handles requests that change topics, start offsets and retention rules. */
export class Controls {
  /** Replaced on a node that has a bucket. */
  packs: PackedFloors = { bytesBelow: noBucket, advance: noBucket };
  readonly #replica: Replica;
  readonly shares: Shares;
  readonly #limit: SharedLimit;
  /** Queued requests by the owner of their topic. The owners take turns. */
  readonly #queues = new Map<Scope, Waiting[]>();
  /** The requests that are queued or running, in all and by owner. */
  #queued = 0;
  readonly #counts = new Map<Scope, number>();
  /** Whether a request runs that must run alone. */
  #isBusy = false;
  /** The topics whose creation or deletion is not applied yet. */
  readonly #changing = new Set<string>();
  #isDraining = false;

  constructor(replica: Replica, limits: ControlLimits) {
    this.#replica = replica;
    this.shares = limits.shares ?? new Shares();
    this.#limit = this.shares.limit({
      name: "waiting_changes",
      max: limits.waitingMax,
      total: () => this.#queued,
      parts: () => this.#counts,
    });
  }

  /**
   * Queues a request to change topics or retention, and evaluates it once all earlier such requests of its scope are applied.
   * @param topic The name whose owner it counts for. Undefined: the node's own request.
   * @param isOwnTopicOnly Whether it neither reads nor changes another topic. It then waits for no other such request.
   */
  submit<T>(
    evaluate: () => Evaluated<T>,
    topic?: string,
    isOwnTopicOnly = false,
  ): Promise<Result<T, Refusal>> {
    const owner = topic === undefined ? ALL_TOPICS : this.shares.ownerOfName(topic);
    if (!this.#limit.fits(owner)) {
      const { fields, sentence } = this.#limit.refused(owner);
      return Promise.resolve(fail(refuse("overloaded", TOO_MANY.message + sentence, fields)));
    }
    const queue = this.#queues.get(owner) ?? [];
    this.#queues.set(owner, queue);
    this.#count(owner, 1);
    const onlyTopic = isOwnTopicOnly ? topic : undefined;
    return new Promise((resolve) => {
      queue.push({ onlyTopic, run: () => this.#run(evaluate, owner, onlyTopic, resolve) });
      this.#next();
    });
  }

  #count(owner: Scope, change: number): void {
    const count = (this.#counts.get(owner) ?? 0) + change;
    if (count === 0) this.#counts.delete(owner);
    else this.#counts.set(owner, count);
    this.#queued += change;
  }

  #run<T>(
    evaluate: () => Evaluated<T>,
    owner: Scope,
    onlyTopic: string | undefined,
    resolve: (outcome: Result<T, Refusal>) => void,
  ): void {
    const replica = this.#replica;
    const gate = replica.gate.refusal;
    const evaluated = gate === undefined ? evaluate() : { answer: fail(gate) };
    const isChanging = onlyTopic !== undefined && "commands" in evaluated;
    if (isChanging) this.#changing.add(onlyTopic);
    this.#isBusy = onlyTopic === undefined;
    const finish = (outcome?: Result<T, Refusal>): void => {
      if (isChanging) this.#changing.delete(onlyTopic);
      if (onlyTopic === undefined) this.#isBusy = false;
      this.#count(owner, -1);
      if (outcome !== undefined) resolve(outcome);
      this.#next();
    };
    if ("answer" in evaluated) {
      const answer = (): void => finish(evaluated.answer);
      if (gate !== undefined) answer();
      else replica.confirm(answer, (refusal) => finish(fail(refusal)));
      return;
    }
    const { commands } = evaluated;
    const index = isChanging ? replica.writes.add(...commands) : replica.writes.propose(commands);
    evaluated.logged?.(index);
    replica.callbacks.answer(
      index,
      () => resolve(evaluated.outcome()),
      (refusal) => resolve(fail(refusal)),
      { needsState: true },
    );
    // The queue does not wait for an outcome that comes after the lead.
    const next = (): void => finish();
    replica.callbacks.add(index, next, next);
  }

  /** Runs the queued topic and retention requests. Uses a loop instead of recursion, because thousands may be answered at once. */
  #next(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    // An owner that is put back at the end is visited again.
    for (const [owner, queue] of this.#queues) {
      const { onlyTopic, run } = queue[0] as Waiting;
      const changing = this.#changing;
      // Nothing passes a request that waits, or one that must run alone would never get its turn.
      if (this.#isBusy || (onlyTopic === undefined ? changing.size > 0 : changing.has(onlyTopic)))
        break;
      queue.shift();
      this.#queues.delete(owner);
      if (queue.length > 0) this.#queues.set(owner, queue);
      run();
    }
    this.#isDraining = false;
  }

  /** Deletes a topic with all its records. A later topic of the same name is not affected. */
  deleteTopic({
    id,
    name,
  }: Pick<Topic, "id" | "name">): Promise<Result<{ readonly deletedRecords: number }, Refusal>> {
    return this.submit(
      () => {
        const topic = this.#replica.state.byId(id);
        if (topic === undefined) return { answer: fail(noSuchTopic(name)) };
        // Refuse new records for this topic from now on: they would follow the topic's deletion in the log.
        topic.isBeingDeleted = true;
        return {
          commands: [{ kind: "topicDeleted", topicId: topic.id }],
          outcome: () =>
            succeed({
              deletedRecords: recordTotalOf(topic),
            }),
        };
      },
      name,
      true,
    );
  }

  /** Raises the start offset of one partition, at most to its stable end. Removes nothing when the topic does not exist. */
  deleteBefore(request: DeleteBefore): Promise<Deleted> {
    const term = this.#replica.leadership.term();
    return term.outcomeOf(this.#deleteBefore(term, request));
  }

  async #deleteBefore(term: Term, request: DeleteBefore): Promise<Deleted> {
    const { gate, state } = this.#replica;
    const { partition, beforeOffset } = request;
    if (gate.refusal !== undefined) return fail(gate.refusal);
    // A follower may have shown the client a topic or an offset that this node has not applied yet.
    if (beforeOffset > (state.byName(request.topic)?.nextOffset[partition] ?? -1))
      await term.settled();
    const topic = state.byName(request.topic);
    if (topic === undefined) return succeed(NOTHING_DELETED);
    if (partition >= topic.partitions) return fail(noSuchPartition(topic, partition));
    if (!Number.isSafeInteger(beforeOffset) || beforeOffset < 0)
      return fail(refuse("invalid_parameter", "before_offset is an integer from 0"));
    // Never raise the start offset past the end of the partition: that would hide records that are written later.
    const startOffset = Math.min(beforeOffset, topic.nextOffset[partition] ?? 0);
    const floors = (): string => `${topic.startOffset[partition]} ${topic.packedEnd[partition]}`;
    while (state.byId(topic.id) === topic) {
      const before = floors();
      const bytes = await term.after(this.#bytesBelow(topic, partition, startOffset));
      if (bytes?.ok) return this.#raise(topic, partition, startOffset, bytes.value);
      // The search fails if its records are deleted or packed meanwhile. Any other gap is permanent damage.
      if (floors() !== before || state.byId(topic.id) !== topic) continue;
      if (bytes !== undefined) return bytes;
      const where = `${topic.name}, partition ${partition}, below offset ${startOffset}`;
      throw new DamagedRecords(`Cannot find all records of ${where}`, false);
    }
    return succeed(NOTHING_DELETED);
  }

  /** The stored bytes of all records that a partition ever had below an offset; undefined if the log lacks some. */
  #bytesBelow(
    topic: Topic,
    partition: number,
    offset: number,
  ): Promise<Result<number, Refusal> | undefined> {
    const start = topic.startOffset[partition] ?? 0;
    const packedEnd = topic.packedEnd[partition] ?? 0;
    if (start < offset && offset < packedEnd)
      return this.packs.bytesBelow(topic.id, partition, offset);
    const floor = Math.max(start, packedEnd);
    const below = (floor === start ? topic.bytesBelow : topic.packedBytes)[partition] ?? 0;
    const { peerRepair, log } = this.#replica;
    const [gap] = peerRepair.gaps.findIn(partitionKey(topic.id, partition));
    if (gap !== undefined && gap.offset < offset) {
      // Nobody knows the size of a gap, so count what stays.
      const [end = 0, total = 0] = [topic.nextOffset[partition], topic.bytesTotal[partition]];
      const kept = total - removedBytesOf(topic, partition);
      return bytesBetween(log, topic.id, partition, offset, end).then((bytes) => {
        if (bytes !== undefined) return succeed(Math.max(below, kept - bytes));
        const last = peerRepair.gaps.findIn(gap.key).at(-1);
        return last && last.endOffset > offset ? fail(beforeGapEnd(last.endOffset)) : undefined;
      });
    }
    return bytesBetween(log, topic.id, partition, floor, offset).then((bytes) =>
      bytes === undefined ? undefined : succeed(below + bytes),
    );
  }

  #raise(
    topic: Topic,
    partition: number,
    startOffset: number,
    bytesBelow: number,
  ): Promise<Deleted> {
    return this.submit(() => {
      if (this.#replica.state.byId(topic.id) === undefined)
        return { answer: succeed(NOTHING_DELETED) };
      const oldStart = topic.startOffset[partition] ?? 0;
      const oldBytes = topic.bytesBelow[partition] ?? 0;
      if (startOffset <= oldStart) return { answer: succeed(NOTHING_DELETED) };
      const aborted = abortedCountOf(topic, partition, oldStart, startOffset);
      const deletedCount = startOffset - oldStart - aborted;
      const floor = { partition, startOffset, bytesBelow };
      return {
        commands: floorCommands(this.#replica.state, topic, floor, 0),
        outcome: () => succeed({ deletedCount, freedBytes: bytesBelow - oldBytes }),
      };
    }, topic.name);
  }

  /** Sets one or both retention limits of a partition, a topic or all topics. A limit that is left out keeps its value. */
  setRetention(request: {
    readonly topic: string;
    readonly partition: number | undefined;
    readonly ttlMs: number | undefined;
    readonly maxBytes: number | undefined;
  }): Promise<
    Result<
      {
        readonly ttlApplied: boolean;
        readonly sizeApplied: boolean;
        readonly sealedBytesAfter: number;
      },
      Refusal
    >
  > {
    const { state, log } = this.#replica;
    const { partition } = request;
    return this.submit(() => {
      const topic = request.topic === "*" ? undefined : state.byName(request.topic);
      if (topic === undefined && request.topic !== "*")
        return { answer: fail(noSuchTopic(request.topic)) };
      if (topic === undefined && partition !== undefined)
        return refused("invalid_parameter", "topic * takes no partition");
      if (topic !== undefined && partition !== undefined && partition >= topic.partitions)
        return { answer: fail(noSuchPartition(topic, partition)) };
      const present = state.ruleAt(topic, partition);
      const ttlMs = request.ttlMs ?? present.ttlMs;
      const maxBytes = request.maxBytes ?? present.maxBytes;
      const topicId = topic?.id ?? RETENTION_ALL_TOPICS;
      return {
        commands: [
          {
            kind: "retentionSet",
            topicId,
            partition: partition ?? RETENTION_ALL_PARTITIONS,
            ttlMs,
            maxBytes,
          },
        ],
        outcome: () =>
          succeed({
            ttlApplied: request.ttlMs !== undefined,
            sizeApplied: request.maxBytes !== undefined,
            sealedBytesAfter: log.segmentBytes,
          }),
      };
    }, request.topic);
  }
}

const refused = (
  code: Refusal["code"],
  message?: string,
): { readonly answer: { readonly ok: false; readonly error: Refusal } } => ({
  answer: fail(refuse(code, message)),
});

const beforeGapEnd = (endOffset: number): Refusal =>
  refuse(
    "records_damaged",
    `Records below offset ${endOffset} are missing from the log: delete up to the first gap, or up to that offset`,
    { next_offset: endOffset },
  );

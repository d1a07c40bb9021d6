// Transactions below `FEATURE.loggedTransactions`, as in a rolling upgrade. Their records and positions wait in the leader's
// memory, and a commit writes them into one log entry. One that is open in the log and missing from memory is *lost*: the
// leader has changed, or it has timed out or passed a limit. It can only be aborted.

import { fail, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type EncodedBatch, emptyRequest } from "../../../base/model/produce.ts";
import { type IdState, NOBODY } from "../../../base/model/transactional-id.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { KafkaGroups, NamedPartition, Position } from "../groups/kafka-groups.ts";
import type { Producer } from "../produce.ts";
import type { BrokerTuning } from "../tuning.ts";
import { ADVANCE_RESERVED_BYTES, type Sequences } from "./sequences.ts";
import { nameOfPosition, Staged, type StagedBatch } from "./staged.ts";
import type { Decision, Endings } from "./transaction-protocol.ts";
import { TransactionalIds } from "./transactional-ids.ts";

interface Dependencies {
  readonly replica: Replica;
  readonly producer: Producer;
  readonly sequences: Sequences;
  readonly groups: Pick<KafkaGroups, "plan">;
  readonly ids: TransactionalIds;
  readonly ended: Endings;
}

/** The open transactions in this leader's memory, by transactional id. */
export class StagedTransactions {
  memoryBytes = 0;
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  readonly #open = new Map<string, Staged>();
  /** The positions of commits whose entries are not applied yet. */
  readonly #committing = new Set<Staged["groups"]>();

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
    deps.replica.leadership.onEnd(() => {
      for (const id of this.#open.keys()) this.release(id, "leader_changed");
    });
  }

  get size(): number {
    return this.#open.size;
  }

  has(id: string): boolean {
    return this.#open.has(id);
  }

  open(id: string, state: IdState): void {
    const deadlineMs = this.#deps.replica.clock.monotonicMs() + state.timeoutMs;
    const fresh = new Staged(deadlineMs, TransactionalIds.bytesOf(id, state));
    this.#open.set(id, fresh);
    this.memoryBytes += fresh.memoryBytes;
    this.#deps.ids.write(id, { ...state, phase: "open", replaced: NOBODY });
  }

  /** Adds a copy of a batch. A lost transaction discards it without an error, since clients repeat a batch after most errors. */
  addBatch(id: string, batch: EncodedBatch, valueBytes: number): Refusal | Decision {
    const { replica, producer, sequences } = this.#deps;
    const staged = this.#open.get(id);
    const verdict = staged?.check(batch);
    if (verdict === "repeat") return succeed(undefined);
    const topic = replica.state.byId(batch.topicId);
    const refusal =
      replica.gate.diskRefusal ??
      (topic && producer.leads.refusal(topic, batch.eventMsMin, batch.eventMsMax));
    if (refusal !== undefined) return refusal;
    if (staged === undefined) return succeed(undefined);
    // A gap before the first batch is no error: a lost transaction leaves one.
    const isLate =
      verdict === "first" && sequences.check(batch) !== "next" && !sequences.isAhead(batch);
    if (verdict === "gap" || isLate) return fail("outOfOrderSequence");
    return this.#grow(id, staged, () => staged.addBatch(batch, valueBytes)) ?? succeed(undefined);
  }

  /** Adds checked positions. Returns false if they are too many. */
  addPositions(id: string, group: string, positions: readonly Position[]): boolean {
    const staged = this.#open.get(id);
    if (staged === undefined) return true;
    const add = (): void => {
      for (const position of positions) staged.addPosition(group, position);
    };
    return this.#grow(id, staged, add) === undefined;
  }

  /** Adds to a transaction. One that passes a limit is lost, so that it cannot be committed without the refused part. */
  #grow(id: string, staged: Staged, add: () => void): Refusal | undefined {
    const { stagedBytesMax } = this.#tuning;
    this.memoryBytes -= staged.memoryBytes;
    add();
    this.memoryBytes += staged.memoryBytes;
    const tooLarge = this.#deps.replica.gate.sizeRefusal(staged.entryBytes);
    if (tooLarge === undefined && this.memoryBytes <= stagedBytesMax) return undefined;
    this.release(id, "refused");
    if (tooLarge === undefined)
      return refuse("limit_exceeded", `Open transactions may hold ${stagedBytesMax} bytes in all`);
    const message = `Transaction has ${staged.entryBytes} bytes: the limit is ${tooLarge.fields?.["max_bytes"]}`;
    return refuse("payload_too_large", message);
  }

  /** Aborts a transaction, and writes `next` as the state of its id. */
  abort(id: string, next: IdState): void {
    const partitions = [...(this.#open.get(id)?.partitions.values() ?? [])];
    const bytes = TransactionalIds.bytesOf(id, next) + partitions.length * ADVANCE_RESERVED_BYTES;
    this.#deps.replica.writes.together(bytes, () => {
      for (const batches of partitions) {
        const last = batches.at(-1) as StagedBatch;
        if (this.#topicOf(last) !== undefined) this.#advance(last, 0);
      }
      this.#deps.ids.set(id, next);
    });
    this.release(id, "aborted");
  }

  /** Commits a transaction, and writes `next` as the state of its id. Returns the batches that it has stored. */
  commit(id: string, next: IdState): Decision<readonly StagedBatch[]> {
    const { replica, producer, groups, ids } = this.#deps;
    const staged = this.#open.get(id);
    if (staged === undefined) return fail("unknownProducerId");
    const all = [...staged.partitions.values()].flat();
    const plans = Array.from(staged.groups, ([name, held]) =>
      groups.plan(name, [...held.values()]),
    );
    const isWhole =
      (all.length === 0 || replica.gate.diskRefusal === undefined) &&
      all.every((batch) => this.#topicOf(batch) !== undefined) &&
      plans.every(({ errors }) => errors.every((error) => error === undefined));
    this.release(id, isWhole ? "committed" : "refused");
    if (!isWhole) return fail("unknownProducerId");
    for (const { topicId, partition, eventMsMax } of all)
      producer.leads.raise(topicId, partition, eventMsMax);
    replica.writes.together(staged.entryBytes, () => {
      const request = { ...emptyRequest(), isEncoded: true };
      for (const batches of staged.partitions.values()) {
        let offset = 0;
        for (const batch of batches) {
          request.body = batch.body;
          request.count = batch.count;
          offset = producer.append(this.#topicOf(batch) as Topic, batch.partition, request);
        }
        this.#advance(batches.at(-1) as StagedBatch, offset);
      }
      for (const { write } of plans) write();
      ids.set(id, next);
    });
    this.#committing.add(staged.groups);
    const applied = (): void => void this.#committing.delete(staged.groups);
    replica.callbacks.add(replica.writes.openIndex, applied, applied);
    return succeed(all);
  }

  /** Logs a transaction's last batch in a partition, so that a late copy of any of its batches cannot join the next one. */
  #advance(last: StagedBatch, firstOffset: number): void {
    this.#deps.sequences.check(last);
    this.#deps.sequences.advance(last, firstOffset);
  }

  #topicOf({ topicId }: StagedBatch): Topic | undefined {
    const topic = this.#deps.replica.state.byId(topicId);
    return topic?.isBeingDeleted === false ? topic : undefined;
  }

  /**
   * Returns a function that tells whether an open or committing transaction has an offset for this
   * group in a partition. Use it in the same turn.
   */
  unstable(group: string): (place: NamedPartition) => boolean {
    const held = [...Array.from(this.#open.values(), ({ groups }) => groups), ...this.#committing];
    const names = new Set(held.flatMap((groups) => [...(groups.get(group)?.keys() ?? [])]));
    // A name that no transaction has may be long, and would be copied for each place.
    return (place) => names.size > 0 && names.has(nameOfPosition(group, place));
  }

  /** Drops the transactions that have timed out. */
  tick(): void {
    const nowMs = this.#deps.replica.clock.monotonicMs();
    for (const [id, { deadlineMs }] of this.#open)
      if (deadlineMs <= nowMs) this.release(id, "timed_out");
  }

  /** Drops a transaction from memory, if it is there. */
  release(id: string, ending: keyof Endings): void {
    const staged = this.#open.get(id);
    if (staged === undefined) return;
    this.#open.delete(id);
    this.memoryBytes -= staged.memoryBytes;
    this.#deps.ended[ending] += 1;
  }
}

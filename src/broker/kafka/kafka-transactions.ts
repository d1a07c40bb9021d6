// Decides Kafka's transactions on the leader. Their records and positions wait in its memory, and a commit writes them into
// one log entry, so the log never has an aborted record.
//
// The log has the phase of each id. A transaction that is open there and missing from memory is *lost*: the leader has
// changed, or it has timed out or passed a limit. It can only be aborted. A quorum confirms every answer, because a deposed
// leader would otherwise accept a batch that the commit at the new leader then lacks.

import { encodeText } from "../../lib/bytes.ts";
import { fail, type Result, succeed } from "../../lib/result.ts";
import { type Refusal, refuse } from "../../model/errors.ts";
import { FEATURE } from "../../model/features.ts";
import { type EncodedBatch, emptyRequest } from "../../model/produce.ts";
import { EPOCH_MAX, SEQUENCE_MAX } from "../../model/producer-codec.ts";
import type { IdState, ProducerEpoch } from "../../model/transactional-id.ts";
import type { Replica } from "../../replica/mod.ts";
import { isKafkaGroupName, type Topic } from "../../topics/mod.ts";
import type { Caller, GroupError } from "../groups/classic-protocol.ts";
import type { KafkaGroups, Place, Position } from "../groups/kafka-groups.ts";
import type { Producer } from "../produce.ts";
import type { BrokerTuning } from "../tuning.ts";
import { batchRefusal } from "./produce-encoded.ts";
import { ADVANCE_RESERVED_BYTES, type Sequences } from "./sequences.ts";
import { nameOfPosition, Staged, type StagedBatch } from "./staged.ts";
import { TransactionalIds } from "./transactional-ids.ts";

const NOBODY: ProducerEpoch = { producerId: -1, epoch: 0 };

/** Why a request of a transaction fails, by the name of Kafka's error. A lost transaction is `unknownProducerId`. */
export type TransactionError =
  | GroupError
  | "invalidRequest"
  | "policyViolation"
  | "outOfOrderSequence"
  | "invalidProducerEpoch"
  | "invalidTransactionState"
  | "invalidProducerIdMapping"
  | "invalidTransactionTimeout"
  | "transactionalIdAuthorizationFailed"
  | "unknownProducerId";

/** The sender of a request. */
export interface Transactor extends ProducerEpoch {
  readonly id: string;
  /** The topics of its token; empty for all topics. */
  readonly scope: string;
}

/** Kafka's transactions, as the listener uses them. */
export type KafkaTransactionApi = Pick<
  KafkaTransactions,
  "init" | "open" | "stage" | "stagePositions" | "end" | "unstable"
>;

type Decision<T> = Result<T, TransactionError>;
type Outcome<T = undefined> = Promise<Decision<T>>;
type Ending = "committed" | "aborted" | "fenced" | "timed_out" | "refused" | "leader_changed";

interface Parts {
  readonly replica: Replica;
  readonly producer: Producer;
  readonly sequences: Sequences;
  readonly groups: Pick<KafkaGroups, "fence" | "plan">;
}

const DONE = succeed(undefined);

/** The coordinator of all transactional ids. */
export class KafkaTransactions {
  readonly #parts: Parts;
  readonly #tuning: BrokerTuning;
  readonly #ids: TransactionalIds;
  readonly #open = new Map<string, Staged>();
  /** The positions of commits whose entries may not be applied yet. */
  readonly #committing = new Set<Staged["groups"]>();
  readonly #ended: Record<Ending, number> = {
    committed: 0,
    aborted: 0,
    fenced: 0,
    timed_out: 0,
    refused: 0,
    leader_changed: 0,
  };
  #memoryBytes = 0;

  constructor(parts: Parts, tuning: BrokerTuning) {
    this.#parts = parts;
    this.#tuning = tuning;
    this.#ids = new TransactionalIds(parts.replica, tuning);
    parts.replica.leadership.onEnd(() => this.#drop());
  }

  /** The known ids, the open transactions with their memory, and how those that this node held have ended. */
  counts(): { ids: number; open: number; bytes: number; ended: Readonly<Record<string, number>> } {
    const [ids, open] = [this.#ids.size, this.#open.size];
    return { ids, open, bytes: this.#memoryBytes, ended: this.#ended };
  }

  /**
   * Gives the sender the next epoch of an id, which aborts the open transaction and fences all earlier producers. A sender with
   * a producer id must still hold the id. @param freshId An unused producer id.
   */
  init(sender: Transactor, timeoutMs: number, freshId: number): Outcome<ProducerEpoch> {
    return this.#decide(() => {
      const { id, scope } = sender;
      if (id === "" || encodeText(id).length > this.#tuning.transactionalIdBytesMax)
        return fail("invalidRequest");
      if (timeoutMs < 1 || timeoutMs > this.#tuning.transactionMsMax)
        return fail("invalidTransactionTimeout");
      const old = this.#ids.get(id);
      if (old === undefined && this.#ids.isFull) return fail("policyViolation");
      if (old !== undefined && !mayUse(sender, old))
        return fail("transactionalIdAuthorizationFailed");
      const isHolder = old !== undefined && sender.producerId >= 0;
      if (isHolder && isSame(sender, old.replaced)) return succeed(old);
      if (isHolder && !isSame(sender, old)) return fail("invalidProducerEpoch");
      const next =
        old === undefined || old.epoch >= EPOCH_MAX - 1
          ? { producerId: freshId, epoch: 0 }
          : { producerId: old.producerId, epoch: old.epoch + 1 };
      const replaced = isHolder ? old : NOBODY;
      this.#release(id, "fenced");
      this.#write(id, { ...next, timeMs: 0, timeoutMs, phase: "none", replaced, scope });
      return succeed(next);
    });
  }

  /** Begins a transaction, unless one is open. */
  open(sender: Transactor): Outcome {
    return this.#asHolder(sender, (state, staged) => {
      if (state.phase === "open") return staged === undefined ? fail("unknownProducerId") : DONE;
      const deadlineMs = this.#parts.replica.clock.monotonicMs() + state.timeoutMs;
      const fresh = new Staged(deadlineMs, TransactionalIds.bytesOf(sender.id, state));
      this.#open.set(sender.id, fresh);
      this.#memoryBytes += fresh.memoryBytes;
      this.#write(sender.id, { ...state, phase: "open", replaced: NOBODY });
      return DONE;
    });
  }

  /**
   * Adds a copy of a batch to the open transaction. A lost transaction discards it without an error, since clients repeat a batch
   * after most errors; its commit fails.
   */
  stage(sender: Transactor, batch: EncodedBatch, valueBytes: number): Refusal | Outcome {
    const { replica, producer } = this.#parts;
    const refusal =
      batchRefusal(replica, batch) ??
      replica.gate.diskRefusal ??
      producer.leads.refusal(batch.eventMsMax);
    if (refusal !== undefined) return refusal;
    let tooMuch: Refusal | undefined;
    const outcome = this.#asHolder(sender, ({ phase }, staged) => {
      if (phase !== "open") return fail("invalidTransactionState");
      const verdict = staged?.check(batch);
      if (staged === undefined || verdict === "repeat") return DONE;
      if (verdict === "gap" || (verdict === "first" && this.#isLate(batch)))
        return fail("outOfOrderSequence");
      tooMuch = this.#grow(sender.id, staged, () => staged.addBatch(batch, valueBytes));
      return DONE;
    });
    return tooMuch ?? outcome;
  }

  /** Whether a batch belongs to a transaction that has ended. A gap is no error here: a lost transaction leaves one. */
  #isLate(batch: EncodedBatch): boolean {
    const { sequences } = this.#parts;
    if (sequences.check(batch) === "next") return false;
    const { epoch, nextSequence } = sequences.known;
    const ahead = (batch.sequence - nextSequence) & SEQUENCE_MAX;
    return epoch === batch.epoch && ahead > SEQUENCE_MAX / 2;
  }

  /** Adds positions of a group to the open transaction. Resolves with the error of each. */
  stagePositions(
    sender: Transactor,
    caller: Caller,
    positions: readonly Position[],
  ): Outcome<readonly (GroupError | undefined)[]> {
    return this.#asHolder(sender, ({ phase }, staged) => {
      const { groups, replica } = this.#parts;
      if (phase !== "open") return fail("invalidTransactionState");
      if (!isKafkaGroupName(caller.group)) return fail("invalidGroupId");
      if (staged === undefined) return succeed([]);
      // Before version 3 the request names no member, and only the transactional id fences.
      const isMember = caller.generation >= 0 || caller.memberId !== "";
      const error = isMember ? groups.fence(caller) : undefined;
      if (error !== undefined) return fail(error);
      const { errors } = groups.plan(caller.group, positions);
      const tooMuch = this.#grow(sender.id, staged, () => {
        for (const [i, position] of positions.entries()) {
          const topicId = replica.state.byName(position.topic)?.id;
          if (errors[i] === undefined) staged.addPosition(caller.group, { ...position, topicId });
        }
      });
      return tooMuch === undefined ? succeed(errors) : fail("invalidCommitOffsetSize");
    });
  }

  /** Adds to a transaction. One that passes a limit is lost, so that it cannot be committed without the refused part. */
  #grow(id: string, staged: Staged, add: () => void): Refusal | undefined {
    const { stagedBytesMax } = this.#tuning;
    this.#memoryBytes -= staged.memoryBytes;
    add();
    this.#memoryBytes += staged.memoryBytes;
    const tooLarge = this.#parts.replica.gate.sizeRefusal(staged.entryBytes);
    if (tooLarge === undefined && this.#memoryBytes <= stagedBytesMax) return undefined;
    this.#release(id, "refused");
    if (tooLarge === undefined)
      return refuse("limit_exceeded", `Open transactions may hold ${stagedBytesMax} bytes in all`);
    const message = `Transaction has ${staged.entryBytes} bytes: the limit is ${tooLarge.fields?.["max_bytes"]}`;
    return refuse("payload_too_large", message);
  }

  /** Commits or aborts the open transaction. Resolves with the batches that this request has stored: none if it is a repetition. */
  end(sender: Transactor, isCommit: boolean): Outcome<readonly StagedBatch[]> {
    let positions: Staged["groups"] | undefined;
    const outcome = this.#asHolder<readonly StagedBatch[]>(sender, (state, staged) => {
      if (state.phase !== "open")
        return isCommit === (state.phase === "committed")
          ? succeed([])
          : fail("invalidTransactionState");
      if (!isCommit) return this.#abort(sender.id, state, staged);
      if (staged === undefined) return fail("unknownProducerId");
      positions = staged.groups;
      this.#committing.add(positions);
      return this.#commit(sender.id, state, staged);
    });
    return outcome.finally(() => positions && this.#committing.delete(positions));
  }

  #abort(id: string, state: IdState, staged: Staged | undefined): Decision<readonly []> {
    const partitions = [...(staged?.partitions.values() ?? [])];
    this.#parts.replica.batcher.open(
      TransactionalIds.bytesOf(id, state) + partitions.length * ADVANCE_RESERVED_BYTES,
    );
    for (const batches of partitions) {
      const last = batches.at(-1) as StagedBatch;
      if (this.#topicOf(last) !== undefined) this.#advance(last, 0);
    }
    this.#ids.set(id, { ...state, phase: "aborted" });
    this.#release(id, "aborted");
    return succeed([]);
  }

  #commit(id: string, state: IdState, staged: Staged): Decision<readonly StagedBatch[]> {
    const { replica, producer, groups } = this.#parts;
    const all = [...staged.partitions.values()].flat();
    const plans = Array.from(staged.groups, ([name, held]) =>
      groups.plan(name, [...held.values()]),
    );
    const isWhole =
      (all.length === 0 || replica.gate.diskRefusal === undefined) &&
      all.every((batch) => this.#topicOf(batch) !== undefined) &&
      plans.every(({ errors }) => errors.every((error) => error === undefined));
    this.#release(id, isWhole ? "committed" : "refused");
    if (!isWhole) return fail("unknownProducerId");
    for (const { topicId, partition, eventMsMax } of all)
      producer.leads.raise(topicId, partition, eventMsMax);
    replica.batcher.open(staged.entryBytes);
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
    this.#ids.set(id, { ...state, phase: "committed" });
    return succeed(all);
  }

  /** Logs a transaction's last batch in a partition, so that a late copy of any of its batches cannot join the next one. */
  #advance(last: StagedBatch, firstOffset: number): void {
    this.#parts.sequences.check(last);
    this.#parts.sequences.advance(last, firstOffset);
  }

  #topicOf({ topicId }: StagedBatch): Topic | undefined {
    const topic = this.#parts.replica.state.byId(topicId);
    return topic?.isBeingDeleted === false ? topic : undefined;
  }

  /** Returns a function that tells whether a transaction may still move a group in a partition. Use it in the same turn. */
  unstable(group: string): (place: Place) => boolean {
    const held = [...Array.from(this.#open.values(), ({ groups }) => groups), ...this.#committing];
    const names = new Set(held.flatMap((groups) => [...(groups.get(group)?.keys() ?? [])]));
    return (place) => names.has(nameOfPosition(group, place));
  }

  /** Drops the transactions that have timed out, and forgets idle ids. */
  tick(): void {
    const nowMs = this.#parts.replica.clock.monotonicMs();
    for (const [id, { deadlineMs }] of this.#open)
      if (deadlineMs <= nowMs) this.#release(id, "timed_out");
    this.#ids.tick();
  }

  /** This node is no longer the leader: all open transactions are lost. */
  #drop(): void {
    for (const id of this.#open.keys()) this.#release(id, "leader_changed");
  }

  #release(id: string, ending: Ending): void {
    const staged = this.#open.get(id);
    if (staged === undefined) return;
    this.#open.delete(id);
    this.#memoryBytes -= staged.memoryBytes;
    this.#ended[ending] += 1;
  }

  #write(id: string, state: IdState): void {
    this.#parts.replica.batcher.open(TransactionalIds.bytesOf(id, state));
    this.#ids.set(id, state);
  }

  /** Decides a request if its sender holds the id. */
  #asHolder<T>(
    sender: Transactor,
    decide: (state: IdState, staged: Staged | undefined) => Decision<T>,
  ): Outcome<T> {
    return this.#decide(() => {
      const state = this.#ids.get(sender.id);
      if (state !== undefined && !mayUse(sender, state))
        return fail("transactionalIdAuthorizationFailed");
      if (state?.producerId !== sender.producerId) return fail("invalidProducerIdMapping");
      if (state.epoch !== sender.epoch) return fail("invalidProducerEpoch");
      return decide(state, this.#open.get(sender.id));
    });
  }

  /** Decides a request now. Answers once all that the decision has seen or written is applied, and a quorum confirms the leader. */
  #decide<T>(decide: () => Decision<T>): Outcome<T> {
    const { replica } = this.#parts;
    if (replica.gate.refusal !== undefined || replica.state.featureLevel < FEATURE.kafka)
      return Promise.resolve(fail(replica.isLeading ? "coordinatorLoading" : "notCoordinator"));
    const decision = decide();
    return new Promise((resolve) =>
      replica.confirm(
        () => resolve(decision),
        () => resolve(fail("notCoordinator")),
      ),
    );
  }
}

const isSame = (left: ProducerEpoch, right: ProducerEpoch): boolean =>
  left.producerId === right.producerId && left.epoch === right.epoch;

/** A token for some topics must not fence the producers of other tokens, nor end their transactions. */
const mayUse = ({ scope }: Transactor, state: IdState): boolean =>
  scope === "" || scope === state.scope;

// The coordinator of Kafka's transactions: decides on the leader which producer holds an id, and
// whether its request may open, fill or end a transaction. A quorum confirms every answer, because
// clients give up after most errors.
//
// Each transactional id has a producer id, an epoch and a phase in the log. The requests are:
//
// 1. `init` raises the epoch, which fences all earlier producers and aborts their transaction.
// 2. `open` begins a transaction. With `transaction.version` 2, the first write does that.
// 3. `admit` checks each batch against the epoch, the phase and the sequence numbers.
// 4. `addPositions` adds offsets of a group, which count only after the commit.
// 5. `end` commits or aborts. A repeated request gets the first answer. A late copy must not end
//    the next transaction, so the epoch is raised, or for older clients the connection is checked.
//
// An abort that the producer has not asked for, as after a timeout, raises the epoch in the same
// entry, so the producer cannot commit the rest. `LoggedTransactions` writes the changes.
// DESIGN.md in this folder has the design.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { EncodedBatch } from "../../../base/model/produce.ts";
import { EPOCH_MAX } from "../../../base/model/producer-codec.ts";
import { ALL_TOPICS, partsOfName, storedScope } from "../../../base/model/scopes.ts";
import type { Shares } from "../../../base/model/shares.ts";
import {
  afterLoss,
  type IdState,
  isSameRun,
  NOBODY,
  type ProducerEpoch,
  scopeTextOf,
} from "../../../base/model/transactional-id.ts";
import type { Replica } from "../../replica/mod.ts";
import { isKafkaGroupName, nameOfPlace } from "../../topics/mod.ts";
import type { Caller, GroupError } from "../groups/classic-protocol.ts";
import type { GroupCommits } from "../groups/group-commits.ts";
import type { KafkaGroups, NamedPartition, Position } from "../groups/kafka-groups.ts";
import { isLost } from "../legacy.ts";
import type { BrokerTuning } from "../tuning.ts";
import { IdClaims } from "./id-claims.ts";
import { hasTaken, type IdUser, keyOfId, mayUseId } from "./id-owners.ts";
import { isUnused, LOST_ID, runAfter } from "./id-runs.ts";
import { LoggedTransactions, type Running } from "./logged-transactions.ts";
import { batchRefusal } from "./produce-encoded.ts";
import { RangeSweeper } from "./range-sweeper.ts";
import type { Sequences } from "./sequences.ts";
import type { Decision, Endings, Transactor } from "./transaction-protocol.ts";
import { TransactionalIds } from "./transactional-ids.ts";

type Outcome<T = undefined> = Promise<Decision<T>>;

type TooOldListener = (isConcerned: (user: IdUser) => boolean) => void;

interface Dependencies {
  readonly replica: Replica;
  readonly sequences: Sequences;
  readonly commits: GroupCommits;
  readonly groups: Pick<KafkaGroups, "fence" | "plan">;
  readonly shares: Shares;
}

const DONE = succeed(undefined);

/** The coordinator of all transactional ids. */
export class KafkaTransactions {
  readonly logged: LoggedTransactions;
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  readonly #ids: TransactionalIds;
  readonly #claims: IdClaims;
  readonly #sweeper: RangeSweeper;
  #onTooOld: TooOldListener | undefined;
  /** The transactions that this node took over when it last became the leader, and the connections that can mean no earlier one. */
  readonly #inherited = new Map<
    string,
    { readonly number: number; readonly connectedMs: number }
  >();
  readonly #ended: Endings = {
    committed: 0,
    aborted: 0,
    fenced: 0,
    timed_out: 0,
    aborted_by_operator: 0,
    restored: 0,
  };

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    const ids = new TransactionalIds(deps.replica, deps.shares, tuning);
    this.#deps = deps;
    this.#tuning = tuning;
    this.#ids = ids;
    this.logged = new LoggedTransactions({ ...deps, ids }, tuning);
    this.#claims = new IdClaims({ ...deps, ids, logged: this.logged });
    this.#sweeper = new RangeSweeper(deps.replica, tuning);
    deps.replica.leadership.onBegin(() => {
      this.#inherited.clear();
      for (const [id, { head, connectedMs }] of this.logged.running)
        this.#inherited.set(id, {
          number: head.number,
          connectedMs: ids.get(id)?.isFirst ? -Infinity : connectedMs,
        });
      const states = [...this.logged.running.keys()].flatMap((id) => ids.get(id) ?? []);
      const owners = new Set(states.filter(({ isFirst }) => !isFirst).map(({ scope }) => scope));
      const isConcerned = (user: IdUser): boolean =>
        owners.values().some((scope) => mayUseId(deps.shares, user, { scope }));
      if (owners.size > 0) queueMicrotask(() => this.#onTooOld?.(isConcerned));
    });
  }

  /** Sets what is called when this node takes over a transaction that none of its present connections may end. */
  onConnectionsTooOld(listener: TooOldListener): void {
    this.#onTooOld = listener;
  }

  /** The known ids, the open transactions with their memory, and how those that this node has decided have ended. */
  counts() {
    const { ids, transactions } = this.#deps.replica.state;
    const tableBytes = ids.size === 0 ? 0 : ids.memoryBytes + transactions.memoryBytes;
    return {
      ids: ids.size,
      evictedIds: this.#ids.evicted,
      open: transactions.openCount,
      ranges: transactions.rangeCount,
      rangesMax: this.#tuning.transactionRangesMax,
      bytes: this.logged.memoryBytes + tableBytes,
      ended: this.#ended as Readonly<Endings>,
    };
  }

  /** The stored id that a client means by a name. The other methods take that. Use it in the same turn. */
  keyOf(name: string, user: IdUser, producerId = -1): string {
    const deps = { shares: this.#deps.shares, ids: this.#ids, claims: this.#claims };
    return keyOfId(deps, name, user, producerId);
  }

  /**
   * Gives the sender the next epoch of an id, which aborts the open transaction and fences all earlier producers. A sender with
   * a producer id must still hold the id. @param freshId An unused producer id.
   */
  init(sender: Transactor, timeoutMs: number, freshId: number): Outcome<ProducerEpoch> {
    return this.#decide(() => {
      const { id } = sender;
      const { name, stored } = partsOfName(id);
      const isTooLong = encodeText(name).length > this.#tuning.transactionalIdBytesMax;
      if (name === "" || isTooLong || storedScope(stored) !== stored) return fail("invalidRequest");
      if (timeoutMs < 1 || timeoutMs > this.#tuning.transactionMsMax)
        return fail("invalidTransactionTimeout");
      const old = this.#stateOf(id);
      if (old === undefined && this.#ids.isFull(sender.scope)) return fail("coordinatorLoading");
      const isHolder = old !== undefined && sender.producerId >= 0;
      const guard = isHolder ? undefined : this.#claims.guardOf(sender, name);
      if (guard !== undefined) {
        this.#deps.replica.logger.warn("transactional_id_taken", { transactional_id: guard.key });
        return fail("transactionalIdAuthorizationFailed");
      }
      if (old && !(isHolder ? this.#claims.mayHold(sender, id, old) : this.#mayTake(sender, old)))
        return fail("transactionalIdAuthorizationFailed");
      const isBehind = isHolder && isSameRun(sender, old.replaced);
      if (isBehind && old.epoch < EPOCH_MAX) return succeed(old);
      if (isHolder && !isBehind && !isSameRun(sender, old)) return fail("producerFenced");
      if (!isHolder) this.#fenceNamesakes(sender, sender.name ?? id);
      // Operators fence with this request, so a client that covers an id becomes its owner only by a write.
      const isHeir = old !== undefined && !isHolder && !mayUseId(this.#deps.shares, sender, old);
      const isOwn = old === undefined || hasTaken(sender, old) || isHeir;
      // A producer whose id is gone has not started anew.
      const claim =
        sender.producerId < 0
          ? this.#claims.renewedBy(sender, name, old)
          : (old?.claim ?? this.#claims.heldBy(sender, old));
      const isOfOther = old === undefined && sender.scope === ALL_TOPICS;
      const named = isOfOther && scopeTextOf(stored);
      const scope = isOwn ? named || scopeOf(sender) : old.scope;
      const run = old === undefined ? { producerId: freshId, epoch: 0 } : runAfter(old, freshId);
      const replaced = isHolder ? sender : NOBODY;
      const committed = old === undefined || old.phase === "open" ? NOBODY : old.committed;
      const history = { replaced, committed, transaction: 0, isStrict: true, isFirst: false };
      this.#replace(
        id,
        { ...run, ...history, timeMs: 0, timeoutMs, phase: "none", scope, claim },
        "fenced",
      );
      return succeed(run);
    });
  }

  #mayTake(sender: Transactor, id: IdState): boolean {
    if (this.#claims.isGuarded(sender, id) || !this.#claims.mayAbort(sender, sender.id))
      return false;
    return mayUseId(this.#deps.shares, sender, id) || this.#claims.inherits(sender, sender.id, id);
  }

  /** Fences the producers of the other ids that have a name, and a scope that the sender covers. */
  #fenceNamesakes(sender: Transactor, name: string): void {
    for (const other of this.#ids.named(name)) {
      if (other.key === sender.id || !mayUseId(this.#deps.shares, sender, other)) continue;
      if (this.#claims.isGuarded(sender, other)) continue;
      if (this.#claims.mayAbort(sender, other.key)) this.#retire(other.key, other, "fenced");
    }
  }

  /** Leaves an id without a producer, for an operator. */
  retire(id: string): Outcome {
    return this.#decide(() => {
      const state = this.#stateOf(id);
      if (state === undefined) return fail("transactionalIdNotFound");
      this.#retire(id, state, "aborted_by_operator");
      return DONE;
    });
  }

  #retire(id: string, state: IdState, why: keyof Endings): void {
    if (state.phase === "open") this.#fence(id, { ...state, epoch: EPOCH_MAX }, why);
    else if (state.epoch < EPOCH_MAX || state.replaced.producerId >= 0)
      this.#ids.write(id, { ...state, epoch: EPOCH_MAX, replaced: NOBODY });
  }

  /** Begins a transaction, unless one is open. Resolves with its number if it is in the log, and has had no other connection. */
  open(sender: Transactor): Outcome<number | undefined> {
    return this.#asHolder<number | undefined>(sender, (state) => {
      const { id, transaction, connectedMs } = sender;
      if (transaction !== undefined)
        return isNamed(state, transaction) ? succeed(transaction) : fail("invalidTransactionState");
      const opened = this.#opened(sender, state);
      if (!opened.ok) return opened;
      const [running, now] = [this.logged.running.get(id), this.#ids.get(id)];
      if (running === undefined || now === undefined || connectedMs < running.connectedMs)
        return opened;
      const hasMoved = state.phase === "open" && connectedMs > running.connectedMs;
      running.connectedMs = connectedMs;
      if (hasMoved && !now.hasMoved) this.#ids.write(id, { ...now, hasMoved });
      return !hasMoved && !now.hasMoved ? succeed(running.head.number) : opened;
    });
  }

  /** The number of a transaction that this node took over, if the sender can mean no earlier one. A former leader knows it too. */
  inheritedBy({ id, connectedMs }: Transactor): number | undefined {
    const known = this.#inherited.get(id);
    return known !== undefined && connectedMs >= known.connectedMs ? known.number : undefined;
  }

  /** Opens a transaction unless one is open, and makes the sender's scope the owner of the id. */
  #opened(sender: Transactor, old: IdState): Decision {
    const { id } = sender;
    const isFirst = old.phase === "open" ? old.isFirst : isUnused(old);
    const hasMoved = old.phase === "open" ? old.hasMoved : undefined;
    const isNewOwner = scopeOf(sender) !== old.scope;
    const claim = isNewOwner || old.phase !== "open" ? this.#claims.heldBy(sender, old) : old.claim;
    const state = { ...old, isFirst, hasMoved, claim, scope: scopeOf(sender) };
    if (isLost(state)) return fail("unknownProducerId");
    if (state.phase !== "open")
      return this.logged.open(id, state) ? DONE : fail("coordinatorLoading");
    if (isNewOwner) this.#ids.write(id, state);
    return DONE;
  }

  /** Checks that the sender's transaction is open for a write. */
  #writable(sender: Transactor, state: IdState): Decision {
    const mayWrite = state.phase === "open" || sender.isVersionTwo;
    return mayWrite ? this.#opened(sender, state) : fail("invalidTransactionState");
  }

  /** Decides on a transactional batch. Returns undefined if the caller must submit it now: `batch.transaction` is set then. */
  admit(sender: Transactor, batch: EncodedBatch): Refusal | Outcome | undefined {
    const { replica, sequences } = this.#deps;
    const refusal = batchRefusal(replica, batch);
    if (refusal !== undefined) return refusal;
    const held = this.#held(sender);
    if (!held.ok) return this.#decide(() => held);
    const state = held.value;
    // Clients repeat a batch after most errors. The commit will be refused.
    if (isLost(state)) return this.#decide(() => DONE);
    const verdict = sequences.check(batch);
    // A repeated batch gets its first answer. But librdkafka may give new records the sequence numbers of aborted ones.
    if (verdict === "repeat")
      return this.logged.mayBeAborted(batch, sequences.repeatedOffset)
        ? this.#decide(() => fail("outOfOrderSequence"))
        : undefined;
    const writable = this.#writable(sender, state);
    const running = this.logged.running.get(sender.id);
    if (running === undefined) return this.#decide(() => writable);
    const lowest = this.logged.noteSequence(running, batch);
    if (!writable.ok) return this.#decide(() => writable);
    // A partition takes any first batch of an unknown producer. But that may have overtaken one that was refused.
    const firstSequence = sender.isVersionTwo && state.isStrict ? 0 : (lowest ?? Infinity);
    if (sequences.known.batches === 0 && batch.sequence > firstSequence)
      return this.#decide(() => fail("outOfOrderSequence"));
    const claimed = this.#claims.has(state, batch.topicId) ? DONE : this.#claim(sender, batch);
    if (!claimed.ok) return this.#decide(() => claimed);
    running.topicIds.add(batch.topicId);
    batch.transaction = running.head.number;
    batch.mayLeaveGap = !state.isStrict && lowest === undefined;
    return this.logged.rangeRefusal(batch.topicId);
  }

  /** Gives a topic to the sender's id, whose transaction is open, unless a newer producer of its name has written it. */
  #claim(sender: Transactor, { topicId }: EncodedBatch): Decision {
    const { id: key } = sender;
    const known = this.#ids.get(key) ?? LOST_ID;
    const own = { ...known, claim: this.#claims.heldBy(sender, known), key };
    const met = this.#claims.meet(sender, own, partsOfName(key).name, topicId);
    if (met === "refused") return fail("transactionalIdAuthorizationFailed");
    if (met === "fenced") {
      this.#fence(key, own, "fenced");
      return fail("producerFenced");
    }
    for (const other of met)
      if (this.#claims.isWriting(other, topicId)) this.#fence(other.key, other, "fenced");
    const others = met.map((other) => ({ ...other, ...this.#ids.get(other.key) }));
    this.#claims.give(topicId, own, others);
    return DONE;
  }

  /** Notes a transactional batch that the listener has refused, so that the next one does not take its place. */
  noteRefused(
    id: string,
    batch: ProducerEpoch & Parameters<LoggedTransactions["noteSequence"]>[1],
  ): void {
    const running = this.logged.running.get(id);
    const state = this.#ids.get(id);
    if (running && state && isSameRun(batch, state)) this.logged.noteSequence(running, batch);
  }

  /** Adds positions of a group, which the caller names in full, to the open transaction. Resolves with the error of each. */
  addPositions(
    sender: Transactor,
    caller: Caller,
    positions: readonly Position[],
  ): Outcome<readonly (GroupError | undefined)[]> {
    return this.#asHolder(sender, (state) => {
      const { groups, replica } = this.#deps;
      const group = partsOfName(caller.group).name;
      if (state.phase === "open" && (sender.transaction ?? state.transaction) !== state.transaction)
        return fail("invalidTransactionState");
      const writable = isLost(state) ? DONE : this.#writable(sender, state);
      if (!writable.ok) return writable;
      if (group === "" || !isKafkaGroupName(group)) return fail("invalidGroupId");
      const running = this.logged.running.get(sender.id);
      if (running === undefined) return succeed([]);
      // Before version 3 the request names no member, and only the transactional id fences.
      const isMember = caller.generation >= 0 || caller.memberId !== "";
      const error = isMember ? groups.fence(caller, positions) : undefined;
      // Producers know only the classic protocol's error for an old epoch.
      if (error === "staleMemberEpoch") return fail("illegalGeneration");
      // A member that waits for its assignment may still end the transaction of its last one.
      if (error !== undefined && error !== "rebalanceInProgress") return fail(error);
      const { errors, positions: planned } = groups.plan(group, positions);
      const sound = planned.flatMap((position, i) => {
        const topicId = replica.state.byName(position.topic)?.id ?? 0;
        const metadata = new Uint8Array(position.metadata);
        const nextOffset = Math.min(position.nextOffset, Number.MAX_SAFE_INTEGER - 1);
        return errors[i] === undefined
          ? [{ ...position, topicId, group, metadata, nextOffset }]
          : [];
      });
      const fits = this.logged.addPositions(running, sound);
      return fits ? succeed(errors) : fail("invalidCommitOffsetSize");
    });
  }

  /** Commits or aborts the open transaction. @param freshId An unused producer id. */
  end(sender: Transactor, isCommit: boolean, freshId: number): Outcome<ProducerEpoch> {
    return this.#decide(() => {
      const held = this.#held(sender);
      if (held.ok) return this.#end(sender, held.value, isCommit, freshId);
      const state = this.#ids.get(sender.id);
      if (state === undefined || !this.#claims.mayHold(sender, sender.id, state)) return held;
      const isBehind = sender.isVersionTwo && isSameRun(sender, state.replaced);
      // The reply has the epoch that the sender has missed, by a lost reply or a timeout.
      if (isBehind && state.phase === (isCommit ? "committed" : "aborted"))
        return state.epoch < EPOCH_MAX ? ended(state) : this.#end(sender, state, false, freshId);
      if (isBehind && state.phase === "committed") return fail("invalidTransactionState");
      // A stream processor repeats its last commit after a recovery. The reply must not hand it its successor's epoch.
      return isCommit && isSameRun(sender, state.committed) ? ended(sender) : held;
    });
  }

  #end(
    sender: Transactor,
    state: IdState,
    isCommit: boolean,
    freshId: number,
  ): Decision<ProducerEpoch> {
    const { id } = sender;
    const running = this.logged.running.get(id);
    const isOpen = state.phase === "open";
    const raisesEpoch = sender.isVersionTwo && (running !== undefined || !isOpen);
    // An abort without a transaction can have a late copy too.
    if (!isOpen && !raisesEpoch && !isCommit && state.phase !== "committed" && isUnused(state))
      this.#ids.write(id, { ...state, phase: "aborted", replaced: NOBODY });
    if (!isOpen && !raisesEpoch)
      return isCommit === (state.phase === "committed")
        ? ended(state)
        : fail("invalidTransactionState");
    if (!isOpen && isCommit) return fail("invalidTransactionState");
    const mayBeLate = !raisesEpoch && !state.isFirst;
    if (mayBeLate && running !== undefined && !isMeant(state, running, sender))
      return fail("connectionTooOld");
    const next: IdState = {
      ...state,
      ...(raisesEpoch && { ...runAfter(state, freshId), replaced: sender, isStrict: true }),
      phase: isCommit ? "committed" : "aborted",
      committed: isCommit ? sender : NOBODY,
      transaction: 0,
    };
    if (running !== undefined) {
      this.logged.end(running, isCommit, next);
      this.#ended[isCommit ? "committed" : "aborted"] += 1;
    } else if (isCommit) return fail("unknownProducerId");
    else this.#ids.write(id, next);
    return ended(next);
  }

  /** Aborts the open transaction of an id for an operator, and fences its producer. @param run If set, it must hold the id. */
  abort(id: string, run?: ProducerEpoch): Outcome {
    return this.#decide(() => {
      const state = this.#stateOf(id);
      if (state === undefined) return fail("transactionalIdNotFound");
      if (run !== undefined && !isSameRun(run, state)) return fail("producerFenced");
      if (state.phase !== "open") return fail("invalidTransactionState");
      this.#fence(id, state, "aborted_by_operator");
      return DONE;
    });
  }

  /**
   * Aborts a transaction that its producer has not ended. The new epoch keeps the producer from committing the rest. After a
   * timeout it gets that epoch by aborting too.
   */
  #fence(id: string, state: IdState, why: keyof Endings): void {
    const { producerId, timeoutMs } = state;
    const epoch = Math.min(state.epoch + 1, EPOCH_MAX);
    const replaced = why === "timed_out" ? state : NOBODY;
    const history = { replaced, committed: NOBODY, transaction: 0, isStrict: true };
    this.#replace(id, { ...state, ...history, epoch, phase: "aborted" }, why);
    const fields = { transactional_id: id, producer_id: producerId, why, timeout_ms: timeoutMs };
    this.#deps.replica.logger.warn("transaction_aborted", fields);
  }

  /** Writes the state of another run of an id, and aborts the open transaction in the same entry. */
  #replace(id: string, next: IdState, why: keyof Endings): void {
    const running = this.logged.running.get(id);
    if (running === undefined) this.#ids.write(id, next);
    else {
      this.logged.end(running, false, next);
      this.#ended[why] += 1;
    }
  }

  /** Returns a function that tells whether a transaction may still move a group in a partition. Use it in the same turn. */
  unstable(group: string): (place: NamedPartition) => boolean {
    const { state } = this.#deps.replica;
    const held = [...state.transactions.open()].flatMap(({ groups }) => groups.get(group) ?? []);
    return (place) => {
      const name = nameOfPlace({ ...place, topicId: state.byName(place.topic)?.id ?? 0 });
      return held.some((positions) => positions.has(name));
    };
  }

  /** Aborts the transactions that have timed out, and forgets ranges and ids that are of no more use. */
  tick(): void {
    const { running } = this.logged;
    if (this.#deps.replica.gate.refusal === undefined)
      for (const one of running.values()) this.#expire(one);
    this.#sweeper.tick();
    this.#ids.tick();
  }

  #expire({ head, deadlineMs }: Running): void {
    if (this.#deps.replica.clock.monotonicMs() < deadlineMs) return;
    // Only a repair can have lost the id of an open transaction.
    const state = this.#ids.get(head.id) ?? LOST_ID;
    if (this.logged.isRestored(head)) this.#fence(head.id, afterLoss(state), "restored");
    else this.#fence(head.id, state, "timed_out");
  }

  /** The state of an id, once a transaction that is overdue has been aborted. */
  #stateOf(id: string): IdState | undefined {
    const running = this.logged.running.get(id);
    if (running !== undefined) this.#expire(running);
    return this.#ids.get(id);
  }

  /** The state of an id, if the sender holds it. */
  #held(sender: Transactor): Decision<IdState> {
    const state = this.#stateOf(sender.id);
    if (state !== undefined && !this.#claims.mayHold(sender, sender.id, state))
      return fail("transactionalIdAuthorizationFailed");
    if (state?.producerId !== sender.producerId) return fail("invalidProducerIdMapping");
    return state.epoch === sender.epoch && state.epoch < EPOCH_MAX
      ? succeed(state)
      : fail("producerFenced");
  }

  #asHolder<T>(sender: Transactor, decide: (state: IdState) => Decision<T>): Outcome<T> {
    return this.#decide(() => {
      const held = this.#held(sender);
      return held.ok ? decide(held.value) : held;
    });
  }

  /** Decides a request now. Answers once all that the decision has seen or written is applied, and a quorum confirms the leader. */
  #decide<T>(decide: () => Decision<T>): Outcome<T> {
    const { replica } = this.#deps;
    if (replica.gate.refusal !== undefined)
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

const ended = ({ producerId, epoch }: ProducerEpoch): Decision<ProducerEpoch> =>
  succeed({ producerId, epoch });

const scopeOf = ({ scope, user }: IdUser): string => scopeTextOf(scope, user);

const isNamed = (state: IdState, transaction: number): boolean =>
  state.transaction === transaction && !state.hasMoved;

/** Whether a request is certain to mean this transaction, and no earlier one. */
const isMeant = (
  state: IdState,
  running: Running,
  { transaction, connectedMs }: Transactor,
): boolean =>
  transaction === undefined ? connectedMs >= running.connectedMs : isNamed(state, transaction);

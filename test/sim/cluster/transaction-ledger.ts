// Kafka's transactions according to the committed entries of a simulation. Their outcomes come from the states of their ids
// alone, so that the ranges and the stable ends of the product are compared with something that does not use them.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import { decodeIdState } from "../../../src/base/model/transactional-id.ts";
import type { Transactor } from "../../../src/engine/broker/mod.ts";
import { type Files, Salvage } from "../../../src/engine/log/mod.ts";
import { abortedCountOf, releasedEndOf, type TopicsState } from "../../../src/engine/topics/mod.ts";
import { claim } from "../shadow.ts";
import type { Ledger, LedgerTopic } from "./ledger.ts";
import type { Produce } from "./operations.ts";
import { isAborted, stableEndOf, type Verdict } from "./readable.ts";

/** A transaction of a simulated producer. */
export interface Transaction extends Verdict {
  /** Also the offset that it commits. */
  readonly number: number;
  readonly sender: Transactor;
  readonly produces: Produce[];
  isCommitSent: boolean;
  /** The topic in which it commits a position, and the index of the entry with that position. */
  positioned?: LedgerTopic;
  positionIndex?: number;
  /** Whether the log has shown it, as open or by a record. */
  hasBegun: boolean;
  /** The index of the entry that has ended it. */
  endIndex?: number;
}

export class TransactionLedger {
  readonly #ledger: Ledger;
  readonly #all: Transaction[] = [];
  readonly #open = new Set<Transaction>();

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  begin(sender: Transactor): Transaction {
    const fresh = { state: "open" as const, produces: [], isCommitSent: false, hasBegun: false };
    const one = { ...fresh, number: this.#all.length, sender };
    this.#all.push(one);
    this.#open.add(one);
    return one;
  }

  /** Notes a record of a transaction in the entry that is being taken. */
  wrote(number: number): Transaction {
    const one = this.#all[number];
    claim(one?.state === "open", `Transaction ${number} is ${one?.state}, and gets a record`);
    one.hasBegun = true;
    return one;
  }

  positioned(group: string, number: number, index: number): void {
    const one = group.startsWith("txn-") ? this.#all[number] : undefined;
    if (one === undefined) return;
    claim(one.state === "open", `Transaction ${number} is ${one.state}, and gets a position`);
    one.positionIndex = index;
    one.hasBegun = true;
  }

  /** Decides the transactions that an entry has ended, and checks the state after it. */
  entryEnds(index: number, state: TopicsState): void {
    for (const one of this.#open) {
      const { sender, number } = one;
      const stored = state.ids.get(encodeText(sender.id));
      const known = stored && decodeIdState(stored);
      const isOwn = (run: { producerId: number; epoch: number } | undefined): boolean =>
        run?.producerId === sender.producerId && run.epoch === sender.epoch;
      const isOpen = known?.phase === "open" && isOwn(known);
      one.hasBegun ||= isOpen;
      const isCommitted = !isOpen && one.hasBegun && isOwn(known?.committed);
      claim(
        isCommitted || one.positionIndex === undefined,
        `Transaction ${number} moves its group at ${index} without a commit`,
      );
      if (isOpen || !one.hasBegun) continue;
      claim(!isCommitted || one.isCommitSent, `Transaction ${number} is committed unasked`);
      const hasPosition = one.positionIndex === index || one.positioned?.isAlive !== true;
      claim(!isCommitted || hasPosition, `Transaction ${number} is committed without its position`);
      one.state = isCommitted ? "committed" : "aborted";
      one.endIndex = index;
      this.#open.delete(one);
    }
    if (this.#all.length > 0) this.check("The log", state);
  }

  /** Checks what a producer was told about a transaction that has ended. */
  judge(one: Transaction, isCommitted: boolean): void {
    if (!one.hasBegun) one.state = "aborted";
    this.#open.delete(one);
    const told = isCommitted ? "committed" : "aborted";
    claim(one.state === told, `Transaction ${one.number} is ${one.state}, and said to be ${told}`);
    for (const { id, stored, topicId } of isCommitted ? one.produces : [])
      claim(
        stored !== undefined || !this.#ledger.topics.get(topicId)?.isAlive,
        `Transaction ${one.number} is committed without produce ${id}`,
      );
  }

  /** The transactions of which a restore to an index lacks the end. */
  endedAfter(index: number): Transaction[] {
    return this.#all.filter(({ endIndex = 0 }) => endIndex > index);
  }

  #recordsOf(topicId: number, partition: number) {
    const { compacted, topics } = this.#ledger;
    if (topicId === compacted.id) return compacted.recordsOf(partition);
    return topics.get(topicId)?.partitions[partition]?.records;
  }

  /** Checks a state that has all committed entries. */
  check(who: string, state: TopicsState): void {
    for (const topic of this.#all.length === 0 ? [] : state.topics())
      for (const [partition, end] of topic.nextOffset.entries()) {
        const records = this.#recordsOf(topic.id, partition);
        if (records === undefined) continue;
        const where = `${who} has in ${topic.id}/${partition}`;
        claim(
          end === stableEndOf(records),
          `${where} the stable end ${end}, not ${stableEndOf(records)}`,
        );
        const floor = Math.max(
          topic.startOffset[partition] ?? 0,
          topic.packedEnd[partition] ?? 0,
          releasedEndOf(topic, partition),
        );
        const queues = [...state.queues.all(topic.id)].map((queue) => queue.nextOf(partition));
        const mark = Math.max(floor, topic.marks.get(partition)?.cleanTo ?? 0, ...queues);
        claim(mark <= end, `${where} a mark at ${mark}, behind the stable end ${end}`);
        let aborted = 0;
        for (let offset = floor; offset < end; offset++)
          aborted += Number(isAborted(records[offset]));
        const found = abortedCountOf(topic, partition, floor, end);
        claim(found === aborted, `${where} ${found} aborted offsets, not ${aborted}`);
      }
  }

  /** Whether no transaction is open, and nothing of a committed one is left. */
  get isAtRest(): boolean {
    const { transactions } = this.#ledger.state;
    return transactions.openCount === 0 && [...transactions.committed()].length === 0;
  }

  /** Checks that an export of a node's files has no record of a transaction that is not committed. */
  checkExport(who: string, files: Files): void {
    if (this.#all.length === 0) return;
    const cursor = new RecordCursor();
    for (const found of new Salvage(files).records()) {
      const { topicId, partition, firstOffset } = found;
      const records = this.#recordsOf(topicId, partition);
      for (cursor.open(found).skipTo(firstOffset); cursor.next(); )
        claim(
          !isAborted(records?.[cursor.offset]),
          `An export of ${who} has ${cursor.offset} of ${topicId}/${partition}, which is aborted`,
        );
    }
  }
}

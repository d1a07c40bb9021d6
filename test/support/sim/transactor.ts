// A transactional producer of Kafka that calls the broker of a simulated node. Each method runs the node until it has its answer.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { NO_NOTE } from "../../../src/base/model/group-commands.ts";
import { emptyEncodedBatch } from "../../../src/base/model/produce.ts";
import { putRecord, recordSize } from "../../../src/base/model/record.ts";
import type { SimNode } from "./node.ts";

/** A value, or a key and a value. */
type Written = string | readonly [key: string, value: string];

let lastProducerId = 0;
let lastWaiter = 1 << 20;

/** A producer of `transaction.version` 2. Throws if a request is refused. */
export class SimTransactor {
  readonly #node: () => SimNode;
  readonly #id: string;
  #run = { producerId: -1, epoch: -1 };
  readonly #sequences = new Map<string, number>();

  constructor(node: () => SimNode, id: string) {
    this.#node = node;
    this.#id = id;
    this.init();
  }

  get #sender() {
    return {
      ...this.#run,
      id: this.#id,
      scope: "",
      scopeName: "",
      connectedMs: 0,
      isVersionTwo: true,
    };
  }

  #take(
    answer: Promise<
      { ok: true; value: { producerId: number; epoch: number } } | { ok: false; error: string }
    >,
  ) {
    const given = this.#node().wait(answer);
    if (!given.ok) throw new Error(`Refused: ${given.error}`);
    this.#run = { producerId: given.value.producerId, epoch: given.value.epoch };
    this.#sequences.clear();
  }

  /** Takes the id again, which aborts the open transaction. */
  init(): void {
    const { kafkaTransactions } = this.#node().broker;
    this.#take(
      kafkaTransactions.init({ ...this.#sender, producerId: -1 }, 900_000, ++lastProducerId),
    );
  }

  /** Writes one batch, and returns its first offset. */
  write(topicId: number, partition: number, records: readonly Written[]): number {
    const node = this.#node();
    const sequence = this.#sequences.get(`${topicId} ${partition}`) ?? 0;
    const body = Buffer.concat(records.map(encode));
    const place = { topicId, partition, sequence, body, count: records.length };
    const batch = { ...emptyEncodedBatch(), ...this.#run, ...place };
    const waiter = ++lastWaiter;
    const refusal =
      node.broker.kafkaTransactions.admit(this.#sender, batch, 0) ??
      node.broker.encoded.produce(waiter, batch);
    if (refusal !== undefined) throw new Error(`Refused: ${JSON.stringify(node.wait(refusal))}`);
    const outcome = node.outcome(waiter);
    if ("refused" in outcome) throw new Error(`Refused: ${outcome.refused.code}`);
    this.#sequences.set(`${topicId} ${partition}`, sequence + records.length);
    return outcome.firstOffset;
  }

  /** Adds the offset at which a group continues in partition 0 of a topic. */
  position(group: string, topic: string, nextOffset: number): void {
    const node = this.#node();
    const caller = { group, memberId: "", instanceId: undefined, generation: -1 };
    const positions = [{ topic, partition: 0, nextOffset, ...NO_NOTE }];
    const added = node.wait(
      node.broker.kafkaTransactions.addPositions(this.#sender, caller, positions),
    );
    if (!added.ok) throw new Error(`Refused: ${added.error}`);
  }

  end(isCommit: boolean): void {
    const { kafkaTransactions } = this.#node().broker;
    this.#take(kafkaTransactions.end(this.#sender, isCommit, ++lastProducerId));
  }
}

function encode(record: Written): Uint8Array {
  const key = typeof record === "string" ? undefined : encodeText(record[0]);
  const value = encodeText(typeof record === "string" ? record : record[1]);
  const bytes = new Uint8Array(recordSize(key?.length ?? -1, -1, value.length));
  putRecord(bytes, 0, key, undefined, value, 0, value.length);
  return bytes;
}

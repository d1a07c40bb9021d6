// Stores records and keys in their order and exactly once, for `import`, `reload` and `restore --topic`. It sends one
// transaction at a time, and fills the next one meanwhile. A later run of the command continues from the progress that each
// transaction puts into the marks, or else from the offsets that the records must get.

import { type CopiedRecord, headerBytes, plainOf } from "../../base/model/header-list.ts";
import { putRecord, recordSize } from "../../base/model/record.ts";
import { RUN_RECORDS_MAX, TRANSACTION_PARTS_MAX } from "../../base/model/transaction.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { type Fields, queryOf } from "./commands/plan.ts";
import type { Ask } from "./connection.ts";
import { NodeUnavailable } from "./node-client.ts";
import { headersFor } from "./record-head.ts";

/** So much JSON fits the body of a node with small limits. */
const BATCH_CHARS_MAX = 256 << 10;
/** The JSON of a part besides its topic and its records. */
const PART_CHARS = 96;

/** A record on its way into a partition. */
export interface Outgoing extends CopiedRecord {
  readonly topic: string;
  readonly partition: number;
  /** The offset that it must get. */
  readonly expectedOffset?: number;
}

/** An item of `kv` in a transaction. */
export interface KeyPart {
  readonly op: string;
  readonly key: string;
}

/** The writes of a transaction besides its progress. */
interface Parts {
  readonly produce?: readonly object[];
  readonly kv?: readonly KeyPart[];
}

/** A key with the progress of a command. A transaction fails if someone else has changed it. */
export interface Mark {
  /** `namespace/key`. */
  readonly key: string;
  cas: number;
}

/** What differs between the commands. */
export interface Job<Sent extends Outgoing> {
  readonly marks: readonly Mark[];
  /** The value of the marks once all that has been added is stored. */
  readonly progress?: () => object;
  /**
   * Throws what a failed request means for the command, or removes the cause, so that the request is repeated.
   * @param failed The record that the node has refused, among all `records` of the request.
   */
  readonly mend: (
    error: unknown,
    failed: Sent | undefined,
    records: readonly Sent[],
  ) => Promise<void>;
}

/** The node's reply to a refused request; empty after any other error. */
export const refusalOf = (error: unknown): Fields =>
  error instanceof NodeUnavailable ? error.refusal : {};

/** About the characters that a record takes as base64. */
const charsOf = ({ key, headers, value }: Outgoing): number =>
  (4 / 3) * (16 + (key?.length ?? 0) + 4 * headers.length + headerBytes(headers) + value.length);

/** Whether a record is too large for `Sender.add`. As base64, it may not fit any request. */
export const isLarge = (record: Outgoing): boolean => charsOf(record) > BATCH_CHARS_MAX;

/** Whether a change of a key is too large for `Sender.addKey`. */
export const isLargeKey = (part: KeyPart): boolean => JSON.stringify(part).length > BATCH_CHARS_MAX;

/** The content of one transaction. */
class Batch<Sent> {
  /** The records, by partition and topic. */
  readonly runs = new Map<string, Sent[]>();
  /** A transaction may name a key only once, so the last change stands for all. */
  readonly keys = new Map<string, KeyPart>();
  records = 0;
  chars = 0;
}

/** Sends the writes of one command. */
export class Sender<Sent extends Outgoing> {
  readonly #ask: Ask;
  readonly #job: Job<Sent>;
  #batch = new Batch<Sent>();
  #underWay: Promise<void> = Promise.resolve();

  constructor(ask: Ask, job: Job<Sent>) {
    this.#ask = ask;
    this.#job = job;
  }

  /** Adds a record. The job's progress may count it only afterwards, because the records before it may be sent first. */
  async add(record: Sent): Promise<void> {
    const chars = charsOf(record);
    if (this.#lacksRoom(chars)) await this.#send();
    const batch = this.#batch;
    const place = `${record.partition} ${record.topic}`;
    const run = batch.runs.get(place);
    if (run === undefined) batch.runs.set(place, [record]);
    else run.push(record);
    batch.records += 1;
    batch.chars += run === undefined ? chars + place.length + PART_CHARS : chars;
  }

  /** Like `add`, for the change of a key. */
  async addKey(part: KeyPart): Promise<void> {
    const chars = JSON.stringify(part).length;
    if (this.#lacksRoom(chars)) await this.#send();
    this.#batch.keys.set(part.key, part);
    this.#batch.chars += chars;
  }

  /** Waits until all that has been added is stored. */
  async flush(): Promise<void> {
    await this.#send();
    await this.#underWay;
  }

  /** Stores a large record outside a transaction, and so without the progress. Call `flush` first. */
  storeAlone(record: Sent, idempotencyKey: string = crypto.randomUUID()): Promise<void> {
    return this.#insist([[record]], () => this.#produce(record, idempotencyKey));
  }

  /**
   * Stores the progress as it is now. Call `flush` first.
   * @param parts Parts in JSON to store with it.
   * @param record The one record that they write, if any.
   */
  transact(parts: Parts = {}, record?: Sent): Promise<void> {
    const progress = this.#job.progress?.();
    return this.#insist(record ? [[record]] : [], () => this.#transact(progress, parts));
  }

  async #transact(progress: object | undefined, { produce = [], kv = [] }: Parts): Promise<void> {
    const { marks } = this.#job;
    // The progress must survive the leader, whatever the node's default is.
    const reply = await this.#ask<Wire.TransactionResult>("/broker/txn?ack=majority", {
      // Only for a retry within this run, whose first attempt may have been stored.
      idempotency_key: crypto.randomUUID(),
      expect: marks.map(({ key, cas }) => ({ kv: key, cas })),
      produce,
      kv: [...marks.map(({ key }) => ({ op: "put", key, value: progress })), ...kv],
    });
    for (const [at, mark] of marks.entries()) mark.cas = reply.kv[at]?.cas ?? 0;
  }

  async #produce(record: Sent, idempotencyKey: string): Promise<void> {
    const { topic, partition, expectedOffset, key, value, eventTimeMs } = record;
    const path = `/broker/topics/${topic}/produce`;
    const query = {
      partition,
      expected_offset: expectedOffset,
      idempotency_key: idempotencyKey,
      ack: "majority",
    };
    try {
      await this.#ask(`${path}-encoded${queryOf(query)}`, encoded([record]));
    } catch (error) {
      // The largest value leaves no room in a body for the rest of its record.
      const headers = refusalOf(error)["error"] === "payload_too_large" && headersFor(record);
      if (!headers) throw error;
      const timeMs = eventTimeMs === -1 ? undefined : eventTimeMs;
      await this.#ask(path + queryOf({ ...query, key, event_time_ms: timeMs }), value, headers);
    }
  }

  #lacksRoom(more: number): boolean {
    const { runs, keys, records, chars } = this.#batch;
    const parts = runs.size + keys.size + 2 * this.#job.marks.length;
    return (
      parts === TRANSACTION_PARTS_MAX ||
      records === RUN_RECORDS_MAX ||
      chars + more > BATCH_CHARS_MAX
    );
  }

  /** Starts the transaction of the batch, once the one before is stored. */
  async #send(): Promise<void> {
    const batch = this.#batch;
    if (batch.chars === 0) return;
    this.#batch = new Batch();
    const progress = this.#job.progress?.();
    const runs = [...batch.runs.values()];
    await this.#underWay;
    this.#underWay = this.#insist(runs, () =>
      this.#transact(progress, { produce: runs.map(partOf), kv: [...batch.keys.values()] }),
    );
    // Its failure is thrown where it is awaited.
    this.#underWay.catch(() => undefined);
  }

  /** Repeats a request for as long as the job mends its failure. */
  async #insist(runs: readonly (readonly Sent[])[], write: () => Promise<unknown>): Promise<void> {
    for (;;) {
      try {
        return void (await write());
      } catch (error) {
        const { failed, failed_record: at = 0 } = refusalOf(error);
        const records = runs.flat();
        const run = runs[Number((failed as Fields | undefined)?.["produce"])];
        // The refusal of a whole request names no part, and that of a part with one record names no record.
        const isAlone = failed === undefined && records.length === 1;
        await this.#job.mend(error, isAlone ? records[0] : run?.[Number(at)], records);
      }
    }
  }
}

/** The item of `produce` for consecutive records of one partition. */
const partOf = (run: readonly Outgoing[]): object => ({
  topic: run[0]?.topic,
  partition: run[0]?.partition,
  expected_offset: run[0]?.expectedOffset,
  records_b64: encoded(run).toBase64(),
});

function encoded(records: readonly Outgoing[]): Uint8Array {
  const plain = records.map(plainOf);
  let size = 0;
  for (const { key, headers, value, traits } of plain)
    size += recordSize(key?.length ?? -1, headers?.length ?? -1, value.length, traits);
  const bytes = new Uint8Array(size);
  let at = 0;
  for (const { key, headers, value, traits } of plain)
    at = putRecord(bytes, at, key, headers, value, 0, value.length, traits);
  return bytes;
}

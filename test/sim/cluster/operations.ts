// The produce requests of simulated clients: the expected content of each request, and the results of its attempts.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import type { Ack, ProduceRequest } from "../../../src/base/model/produce.ts";
import { DELAY_HEADER } from "../../../src/base/model/queue.ts";
import { encodeHeaders, type RecordCursor } from "../../../src/base/model/record.ts";
import { COLLIDING } from "../../support/sim/jobs.ts";
import { claim, contentOf } from "../shadow.ts";

/** The share of a value that does not compress. Topics take these in turn. */
const NOISES = [0.5, 0.2, 0, 1, 0.05];

/** Position of a produce request in the log. */
export interface StoredAt {
  readonly partition: number;
  readonly firstOffset: number;
  /** Log index of the entry that contains the request's records. */
  readonly index: number;
}

/** A simulated client's produce request, with all its attempts. */
export class Produce {
  readonly id: number;
  readonly topicId: number;
  readonly topic: string;
  /** Requested partition, or -1 to let the node choose. */
  readonly asked: number;
  readonly sizes: readonly number[];
  readonly hasKey: boolean;
  readonly idempotencyKey: string | undefined;
  /** An earlier stored produce request with the same idempotency key. */
  readonly rival: Produce | undefined;
  readonly expectedOffset: number;
  readonly ack: Ack;
  /** Milliseconds by which work queues delay the delivery of this request's records; 0: no delay. */
  readonly delayMs: number;
  /** Set if the records belong to a transaction of Kafka's. */
  transaction: { readonly number: number } | undefined;
  /** Set if its records are tasks: plain sends, or firings of a schedule. */
  task: "send" | "firing" | undefined;
  /** The `CODEC` that its records name. */
  codec = 0;
  /** The event time of each record, if they have any. */
  eventMs: readonly number[] = [];
  /** Whether a simulated client still waits for the reply to this produce request. */
  /** Whether it closes its topic. */
  closes = false;
  isOpen = false;
  /** Outcome of the produce request. `refused`: certainly not stored. `weak`: acknowledged before it was committed. */
  fate: "open" | "stored" | "weak" | "refused" | "unknown" = "open";
  /** Position of the produce request's records in the log; set when their log entry is committed. */
  stored: StoredAt | undefined;
  /** Numbers of the simulation events in which the request was first sent and finally answered. */
  calledAt = 0;
  returnedAt: number | undefined;
  /** Position of the produced records according to a node's final reply. */
  said: Omit<StoredAt, "index"> | undefined;

  constructor(
    fields: Pick<
      Produce,
      | "id"
      | "topicId"
      | "topic"
      | "asked"
      | "sizes"
      | "hasKey"
      | "idempotencyKey"
      | "rival"
      | "expectedOffset"
      | "ack"
      | "delayMs"
    >,
  ) {
    this.id = fields.id;
    this.topicId = fields.topicId;
    this.topic = fields.topic;
    this.asked = fields.asked;
    this.sizes = fields.sizes;
    this.hasKey = fields.hasKey;
    this.idempotencyKey = fields.idempotencyKey;
    this.rival = fields.rival;
    this.expectedOffset = fields.expectedOffset;
    this.ack = fields.ack;
    this.delayMs = fields.delayMs;
  }

  get key(): Uint8Array | undefined {
    if (this.hasKey && this.task) return encodeText(`t/${this.id % 4}`);
    return this.hasKey ? encodeText(COLLIDING[this.id % 4] ?? `k${this.id}`) : undefined;
  }

  /** The value of the request's record number `place`: the request id, followed by bytes derived from that id. */
  value(place: number): Uint8Array {
    const noise = NOISES[this.topicId % NOISES.length];
    return contentOf(this.id, place, this.sizes[place] ?? 0, noise);
  }

  /** Whether the record at the cursor equals the request's record number `place`. */
  isRecord(
    place: number,
    value: Uint8Array,
    cursor: Pick<RecordCursor, "keyStart" | "keyEnd" | "bytes">,
  ): boolean {
    if (value.length !== this.sizes[place] || Buffer.compare(value, this.value(place)) !== 0)
      return false;
    if (cursor.keyStart < 0 !== !this.hasKey) return false;
    const { key } = this;
    if (key === undefined) return true;
    return Buffer.compare(cursor.bytes.subarray(cursor.keyStart, cursor.keyEnd), key) === 0;
  }

  /** Checks that the produce request's records are stored at the position that the node's reply reported. */
  checkStored(): void {
    const { id, said, stored } = this;
    claim(
      said === undefined ||
        (stored?.partition === said.partition && stored.firstOffset === said.firstOffset),
      `Produce ${id} is said to be at ${said?.firstOffset} of partition ${said?.partition}, and is ${stored === undefined ? "nowhere" : `at ${stored.firstOffset} of ${stored.partition}`}`,
    );
  }

  /** Builds the `ProduceRequest` for the broker. */
  request(): ProduceRequest {
    const { asked, expectedOffset, ack, topicId, sizes } = this;
    const headers: [string, string][] =
      this.delayMs === 0 ? [] : [[DELAY_HEADER, `${this.delayMs}`]];
    if (this.task) headers.push(["task", "t"]);
    if (this.task === "firing") headers.push(["ayder-schedule", `t/${this.id % 4}`]);
    const head = {
      topicId,
      partition: asked,
      key: this.key,
      idempotencyKey:
        this.idempotencyKey === undefined ? undefined : encodeText(this.idempotencyKey),
      expectedOffset,
      ack,
      headers: headers.length === 0 ? undefined : encodeHeaders(headers),
      count: sizes.length,
      closes: this.closes,
    };
    if (sizes.length === 1) return { ...head, body: this.value(0), ranges: undefined };
    const ranges = new Int32Array(2 * sizes.length);
    const body = new Uint8Array(sizes.reduce((sum, size) => sum + size, 0));
    let at = 0;
    for (const [place, size] of sizes.entries()) {
      body.set(this.value(place), at);
      ranges[2 * place] = at;
      at += size;
      ranges[2 * place + 1] = at;
    }
    return { ...head, body, ranges };
  }
}

// Writes a page of records as the JSON of a consume reply.

import { limits } from "../../../base/config/mod.ts";
import type { DamagedRecords } from "../../../base/lib/fatal.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { Fetched, PageVisitor, ReplyReservation } from "../../serving/mod.ts";
import { FairPage, SLIGHT_BYTES } from "../../serving/mod.ts";
import { damageRefusal } from "../failures.ts";
import type { Outcome } from "../route.ts";
import type { HttpServices } from "../services.ts";
import { bufferedReply } from "./buffered-reply.ts";
import { type Encoding, RecordWriter } from "./record-writer.ts";
import { bytesReply, withOrigin } from "./replies.ts";
import { reuseMemory } from "./reply-buffers.ts";

const BEGINNING = '{"messages":[';

/** The size limits of a page of records. */
interface PageLimits {
  readonly limit?: number | undefined;
  readonly max_bytes?: number | undefined;
  readonly encoding?: Encoding | undefined;
  readonly only?: "keys" | undefined;
  readonly key?: Uint8Array | undefined;
}

/**
 * Reads a page of records and replies with it. Returns no promise when the page is small and its records are in memory.
 * @param endOf Returns the JSON from after `count` to the end of the reply. It is called once the records are read.
 */
export function replyWithPage(
  services: HttpServices,
  scope: Scope,
  { topic, parts }: Fetched,
  { limit, max_bytes: maxBytes, encoding = "text", only, key }: PageLimits,
  endOf: () => string,
): Outcome | Promise<Outcome> {
  const max = {
    records: limit ?? limits.CONSUME_RECORDS_DEFAULT,
    bytes: maxBytes ?? limits.CONSUME_BYTES_DEFAULT,
    key,
  };
  const json = new JsonPage(services, scope, topic.id, encoding, only === "keys", endOf);
  return new FairPage(services, topic, parts, max, json).read();
}

/** Builds one page of records: the reply to a consume request. */
class JsonPage implements PageVisitor<Outcome> {
  readonly #services: HttpServices;
  readonly #scope: Scope;
  readonly #topicId: number;
  readonly #endOf: () => string;
  readonly #isKeysOnly: boolean;
  readonly #writer: RecordWriter;
  /** The finished chunks of JSON, if the page of records is too large for one chunk. */
  readonly #pieces: Uint8Array[] = [];
  /** The memory reservation for the chunks of the page of records while it is being built. */
  #held: ReplyReservation | undefined;
  /** Whether the first record was left out for want of memory, so that the read must fail. */
  #isRefused = false;

  constructor(
    services: HttpServices,
    scope: Scope,
    topicId: number,
    encoding: Encoding,
    isKeysOnly: boolean,
    endOf: () => string,
  ) {
    this.#services = services;
    this.#scope = scope;
    this.#topicId = topicId;
    this.#endOf = endOf;
    this.#isKeysOnly = isKeysOnly;
    this.#writer = new RecordWriter(encoding);
  }

  partition(partition: number): void {
    this.#writer.partition = partition;
  }

  record(cursor: RecordCursor, index: number): void {
    const writer = this.#writer;
    // With its escapes, a large record can take six times its size. It must not be built only to be refused.
    if (index === 0 && !this.#isKeysOnly && cursor.valueEnd - cursor.valueStart > SLIGHT_BYTES)
      this.#isRefused = !this.#services.replyMemory.hasRoom(this.#scope);
    if (this.#isRefused) return;
    if (index > 0) writer.comma();
    else writer.out.text(BEGINNING);
    if (this.#isKeysOnly) writer.keyRecord(cursor);
    else writer.record(cursor);
  }

  hasRoom(): boolean {
    if (this.#isRefused) return false;
    if (this.#writer.out.length < limits.CONSUME_STEP_BYTES) return true;
    const { replyMemory } = this.#services;
    const piece = this.#writer.out.take();
    this.#services.reading.countSent(piece.length);
    this.#pieces.push(piece);
    this.#held ??= replyMemory.hold(this.#scope, 0, () => undefined);
    this.#held.add(piece.buffer.byteLength);
    // At the memory limit for replies, return a short page instead of an error: the client can continue with the next page.
    return replyMemory.hasRoom(this.#scope);
  }

  drop(): void {
    this.#held?.release();
  }

  damaged(error: DamagedRecords, partition: number): Outcome {
    return fail(damageRefusal(error, partition));
  }

  finish(count: number): Outcome {
    const services = this.#services;
    if (this.#isRefused) return fail(services.replyMemory.overloaded(this.#scope));
    const { out } = this.#writer;
    if (count === 0) out.text(BEGINNING);
    out.text(`],"count":${count}${this.#endOf()}`);
    services.reading.countSent(out.length);
    this.#held?.release();
    const reply =
      this.#pieces.length === 0 && out.length <= limits.SMALL_REPLY_BYTES
        ? succeed(bytesReply(out.view()))
        : bufferedReply(
            services,
            this.#scope,
            [...this.#pieces, out.take()],
            "application/json",
            reuseMemory,
          );
    out.end();
    if (reply.ok) withOrigin(reply.value, services.broker.logId, this.#topicId);
    return reply;
  }
}

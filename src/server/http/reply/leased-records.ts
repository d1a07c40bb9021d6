// Builds the reply to a work queue's lease request: writes the records of the leased messages as JSON.

import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { LeasedMessage } from "../../../base/model/queue.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { QueueName } from "../../../engine/broker/mod.ts";
import { type LeaseVisitor, type ReplyReservation, SLIGHT_BYTES } from "../../serving/mod.ts";
import type { HttpServices } from "../services.ts";
import { bufferedReply } from "./buffered-reply.ts";
import { type Encoding, RecordWriter } from "./record-writer.ts";
import { reuseMemory } from "./reply-buffers.ts";

/** JSON in which all other characters than ASCII are escaped. */
const asciiJson = (value: object): string =>
  JSON.stringify(value).replace(
    /[^ -~]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

const membersOf = ({ topic, group }: QueueName): string => asciiJson({ topic, group }).slice(1, -1);

/** Builds the JSON reply to a work queue's lease request from the records of the leased messages. */
export class LeasedRecords implements LeaseVisitor<Uint8Array | Response> {
  readonly #services: HttpServices;
  readonly #scope: Scope;
  readonly #writer: RecordWriter;
  /** The members that name each queue, if the reply has them. */
  readonly #names: Map<QueueName, string> | undefined;
  #count = 0;
  /** The reservation for a large reply while it is built, and its bytes. */
  #held: ReplyReservation | undefined;
  #heldBytes = 0;
  /** Whether the first message was left out for want of memory, so that the reply must fail. */
  #isRefused = false;

  /** @param results Outcomes of the settlements (ack, retry, ...) that came with the lease request. */
  constructor(
    services: HttpServices,
    scope: Scope,
    results: readonly object[] | undefined,
    { encoding = "text", namesQueues }: { encoding: Encoding | undefined; namesQueues: boolean },
  ) {
    this.#names = namesQueues ? new Map() : undefined;
    this.#writer = new RecordWriter(encoding);
    this.#services = services;
    this.#scope = scope;
    const shown = results === undefined ? "" : `"results":${asciiJson(results)},`;
    this.#writer.out.text(`{"ok":true,${shown}"messages":[`);
  }

  message(
    {
      partition,
      attempt,
      lease,
      leasedUntilMs,
      timeoutMs,
      hasExpired,
      isRedriven,
      replacesFailed,
    }: LeasedMessage,
    cursor: RecordCursor,
    queue: QueueName,
  ): void {
    const writer = this.#writer;
    // With its escapes, a large record can take six times its size. It must not be built only to be refused.
    if (this.#count === 0 && cursor.valueEnd - cursor.valueStart > SLIGHT_BYTES)
      this.#isRefused ||= !this.#services.replyMemory.hasRoom(this.#scope);
    if (this.#isRefused) return;
    if (this.#count > 0) writer.comma();
    writer.partition = partition;
    writer.record(cursor);
    writer.members(`"attempt":${attempt},"lease":"${lease}","leased_until_ms":${leasedUntilMs}`);
    if (timeoutMs !== undefined) writer.members(`"timeout_ms":${timeoutMs}`);
    if (hasExpired) writer.members('"expired":true');
    if (replacesFailed) writer.members('"replaces_failed":true');
    if (isRedriven) writer.members('"redriven":true');
    if (this.#names) writer.members(this.#names.getOrInsertComputed(queue, membersOf));
    this.#count += 1;
  }

  hasRoom(): boolean {
    if (this.#isRefused) return false;
    const [{ replyMemory }, { length }] = [this.#services, this.#writer.out];
    if (length <= limits.SMALL_REPLY_BYTES) return true;
    this.#held ??= replyMemory.hold(this.#scope, 0, () => undefined);
    this.#held.add(length - this.#heldBytes);
    this.#heldBytes = length;
    return replyMemory.hasRoom(this.#scope);
  }

  drop(): void {
    this.#held?.release();
  }

  /** Completes the JSON of the leased messages, and returns its bytes, or a streamed reply if they are many. */
  finish(rateLeft?: number): Result<Uint8Array | Response, Refusal> {
    const { out } = this.#writer;
    this.drop();
    if (this.#isRefused) {
      out.end();
      return fail(this.#services.replyMemory.overloaded(this.#scope));
    }
    const rate = rateLeft === undefined ? "" : `,"rate_left":${rateLeft}`;
    out.text(`],"count":${this.#count}${rate}}\n`);
    const reply =
      out.length <= limits.SMALL_REPLY_BYTES
        ? succeed(out.copy())
        : bufferedReply(this.#services, this.#scope, [out.take()], "application/json", reuseMemory);
    out.end();
    return reply;
  }
}

// Messages between a node and the processes that run its queries. A message is a JSON value with a body of bytes:
//   length of the body u32 | length of the JSON text u32 | body | JSON text
// The node sends a request. The process then sends messages (`Question`) one at a time; the last has its result.

import { ByteWriter, decodeText, encodeText, viewOf } from "../../base/lib/codecs/bytes.ts";
import { type Json, parseJson, writeJson } from "../../base/lib/json/json.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { DecodeRequest } from "./decode-request.ts";
import type { SqlEngine, SqlRequest } from "./sql-request.ts";
import type { StreamRequest } from "./stream-request.ts";

const LENGTHS_BYTES = 8;

/** A message from a query process to the node. */
export type Question =
  /** The query process has started, and waits for its first request. */
  | { readonly ask: "start" }
  /** Asks the node for the offset ranges to load for these SQL tables. */
  | { readonly ask: "tables"; readonly names: readonly string[] }
  /** Asks the node for the offset ranges of the schema registry's topic. */
  | { readonly ask: "schemas" }
  /**
   * Asks the node for a partition's records from an offset on. The answer can also have the next records of other partitions,
   * which the node comes across while it reads.
   */
  | {
      readonly ask: "records";
      /** Index of the SQL table or query source to read. */
      readonly source: number;
      readonly partition: number;
      readonly offset: number;
      /** Approximate number of bytes to read from the partition, if the query process wants less than the default fetch size. */
      readonly bytes?: number;
      readonly others: readonly (readonly [partition: number, offset: number])[];
    }
  /** Asks the node to send the message body, a chunk of the reply, to the client. */
  | ({ readonly ask: "send" } & Coverage)
  /** The query process's final message for a request: its body is the last chunk of the reply, unless the request is refused. */
  | ({ readonly ask: "end"; readonly refusal?: Refusal; readonly failure?: string } & Coverage);

/** Whether a query's result covers all readable records that it asks for. This is known before the first chunk of the reply. */
export interface Coverage {
  readonly covers?: "all" | "page";
  /** Number of records that could not be decoded. */
  readonly skipped?: number;
  /** Warnings for the reply's headers. */
  readonly notes?: readonly string[];
}

/** A message from the node to a query process: a request to run, an answer to a `Question`, or a cancellation. */
export type Instruction =
  | { readonly run: SqlRequest; readonly engine: SqlEngine }
  | { readonly run: StreamRequest | DecodeRequest }
  | { readonly answer: unknown }
  | { readonly drop: true };

/** A message that the node or a query process has received from the other side. */
export interface Message<Head> {
  readonly head: Head;
  /** The binary body of a message between node and query process. Valid until the next message is received. */
  readonly body: Uint8Array;
}

/** Builds the messages between a node and a query process in a reused buffer. */
export class MessageWriter<Head> {
  /** The buffer of the message that is being built. Write the message's body here, then call `end`. */
  readonly bytes = new ByteWriter(LENGTHS_BYTES);

  constructor() {
    this.discard();
  }

  /** Completes the message being built. @returns its bytes, which are valid until something is written to the next message. */
  end(head: Head): Uint8Array {
    const { bytes } = this;
    const text = encodeText(writeJson(head as Json));
    bytes.patchU32(0, bytes.length - LENGTHS_BYTES);
    bytes.patchU32(4, text.length);
    const message = bytes.raw(text).written();
    this.discard();
    return message;
  }

  /** Discards the message that is being written. */
  discard(): void {
    this.bytes.clear().reserve(LENGTHS_BYTES);
  }
}

/** Collects the bytes received from a node or query process, and splits them into messages. */
export class MessageReader<Head> {
  #bytes = new Uint8Array(LENGTHS_BYTES);
  #length = 0;
  /** Size in bytes of the message that `take` returned last, which is still in the receive buffer. */
  #taken = 0;

  /** The free part of the receive buffer. After writing to it, call `received` with the number of bytes. */
  get free(): Uint8Array {
    return this.#bytes.subarray(this.#length);
  }

  received(count: number): void {
    this.#length += count;
  }

  /** Copies received bytes into the receive buffer. */
  add(piece: Uint8Array): void {
    this.#reserve(this.#length + piece.length);
    this.#bytes.set(piece, this.#length);
    this.#length += piece.length;
  }

  /** Returns the next complete message. Undefined: more bytes must be received first, and the buffer has room for at least one byte. */
  take(): Message<Head> | undefined {
    this.#bytes.copyWithin(0, this.#taken, this.#length);
    this.#length -= this.#taken;
    this.#taken = 0;
    const size = this.#size;
    this.#reserve(size);
    if (this.#length < size || size === LENGTHS_BYTES) return undefined;
    const headStart = LENGTHS_BYTES + viewOf(this.#bytes).getUint32(0, true);
    const head = parseJson(decodeText(this.#bytes.subarray(headStart, size))) as Head;
    this.#taken = size;
    return { head, body: this.#bytes.subarray(LENGTHS_BYTES, headStart) };
  }

  /** Size of the next message, or of its length prefix while that prefix is incomplete. */
  get #size(): number {
    if (this.#length < LENGTHS_BYTES) return LENGTHS_BYTES;
    const view = viewOf(this.#bytes);
    return LENGTHS_BYTES + view.getUint32(0, true) + view.getUint32(4, true);
  }

  #reserve(size: number): void {
    if (size <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(size, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}

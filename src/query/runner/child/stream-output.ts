// Writes the rows and aggregates of a query or join: as one JSON object, or as a line for each while it runs.

import { limits } from "../../../base/config/mod.ts";
import { limitExceeded } from "../../operators/mod.ts";
import type { StreamRequest } from "../stream-request.ts";
import { Refused } from "./refused.ts";
import type { ReplyWriter } from "./reply-writer.ts";

/** Maximum characters of a query's aggregates in a JSON reply; NDJSON replies have no such limit. */
const AGGREGATE_CHARS_MAX = 4 * limits.STREAM_REPLY_BYTES_MAX;

/** Receives the rows and aggregates of a query's reply as JSON text. */
export interface StreamOutput {
  /** Whether the reply to the query is so large that its page should end. */
  readonly isFull: boolean;
  row(json: string): void;
  aggregate(json: string): void;
  /** @param tail The JSON fields that follow the rows and aggregates in the query's reply. */
  end(tail: string): void;
}

/** Writes the result of a query as NDJSON, with one line per row. */
export class LineOutput implements StreamOutput {
  readonly isFull = false;
  readonly #reply: ReplyWriter;

  constructor(reply: ReplyWriter) {
    this.#reply = reply;
  }

  row(json: string): void {
    this.#reply.write(`{"row":${json}}\n`);
  }

  aggregate(json: string): void {
    this.#reply.write(`{"aggregate":${json}}\n`);
  }

  end(tail: string): void {
    this.#reply.write(`{"ok":true,${tail}}\n`);
  }
}

/** Buffers a query's rows and aggregates for a JSON reply. Nothing is sent early, so an error still gets its own HTTP status. */
export class ObjectOutput implements StreamOutput {
  readonly #reply: ReplyWriter;
  readonly #rows: string[] = [];
  readonly #aggregates: string[] = [];
  readonly #kind: StreamRequest["kind"];
  readonly #isPage: boolean;
  #rowChars = 0;
  #aggregateChars = 0;

  /** @param isPage Whether the rows may end when the reply is full, because another request can go on from there. */
  constructor(reply: ReplyWriter, kind: StreamRequest["kind"], isPage: boolean) {
    this.#reply = reply;
    this.#kind = kind;
    this.#isPage = isPage;
  }

  get isFull(): boolean {
    return this.#rowChars >= limits.STREAM_REPLY_BYTES_MAX;
  }

  row(json: string): void {
    if (this.isFull && !this.#isPage) throw this.#tooLarge(limits.STREAM_REPLY_BYTES_MAX);
    this.#rows.push(json);
    this.#rowChars += json.length;
  }

  aggregate(json: string): void {
    this.#aggregates.push(json);
    this.#aggregateChars += json.length;
    // Fail a query whose aggregates are too large: a page of rows may end early, but an incomplete list of aggregates would be wrong.
    if (this.#aggregateChars > AGGREGATE_CHARS_MAX) throw this.#tooLarge(AGGREGATE_CHARS_MAX);
  }

  #tooLarge(max: number): Refused {
    const pages = this.#kind === "join" ? `, or get them in pages with "cursor":"start"` : "";
    const advice = `stream all rows as NDJSON with Accept: application/x-ndjson${pages}`;
    return new Refused(limitExceeded("reply_bytes", max, advice));
  }

  end(tail: string): void {
    this.#reply.write('{"ok":true,"rows":[');
    this.#list(this.#rows);
    if (this.#kind === "query") {
      this.#reply.write('],"aggregates":[');
      this.#list(this.#aggregates);
    }
    this.#reply.write(`],${tail}}\n`);
  }

  #list(items: readonly string[]): void {
    for (const [i, item] of items.entries()) this.#reply.write(i === 0 ? item : `,${item}`);
  }
}

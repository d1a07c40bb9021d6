// Writes the rows and aggregates of a query or join: as one JSON object, or as a line for each while it runs.

import { limits } from "../../../base/config/mod.ts";
import { limitExceeded } from "../../operators/mod.ts";
import { Refused } from "./refused.ts";
import type { ReplyWriter } from "./reply-writer.ts";

/** Maximum characters of a query's aggregates in a JSON reply; NDJSON replies have no such limit. */
const AGGREGATE_CHARS_MAX = 4 * limits.STREAM_REPLY_BYTES_MAX;

/** Receives the rows and aggregates of a query's reply as JSON text. */
export interface StreamOutput {
  /** Whether the reply to the query is so large that no more rows should be added. */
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
  readonly #hasAggregates: boolean;
  #rowChars = 0;
  #aggregateChars = 0;

  constructor(reply: ReplyWriter, hasAggregates: boolean) {
    this.#reply = reply;
    this.#hasAggregates = hasAggregates;
  }

  get isFull(): boolean {
    return this.#rowChars >= limits.STREAM_REPLY_BYTES_MAX;
  }

  row(json: string): void {
    this.#rows.push(json);
    this.#rowChars += json.length;
  }

  aggregate(json: string): void {
    this.#aggregates.push(json);
    this.#aggregateChars += json.length;
    // Fail a query whose aggregates are too large: a page of rows may end early, but an incomplete list of aggregates would be wrong.
    if (this.#aggregateChars > AGGREGATE_CHARS_MAX)
      throw new Refused(limitExceeded("reply_bytes", AGGREGATE_CHARS_MAX));
  }

  end(tail: string): void {
    this.#reply.write('{"ok":true,"rows":[');
    this.#list(this.#rows);
    if (this.#hasAggregates) {
      this.#reply.write('],"aggregates":[');
      this.#list(this.#aggregates);
    }
    this.#reply.write(`],${tail}}\n`);
  }

  #list(items: readonly string[]): void {
    for (const [i, item] of items.entries()) this.#reply.write(i === 0 ? item : `,${item}`);
  }
}

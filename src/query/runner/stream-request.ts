// A query or a join, as the node hands it to a query process.

import type { compileJoin, compileQuery, JoinPage } from "../operators/mod.ts";
import type { Decoding, PartitionRange } from "./sql-request.ts";

/** Describes which records a query, or one side of a join, reads. */
export interface StreamSource {
  readonly topic: string;
  readonly group?: string;
  /** The partition that the client asked to read; `*` for all. */
  readonly partition?: number | "*";
  readonly ranges: readonly PartitionRange[];
  /** Maximum number of records that the query reads, if the request sets a limit. */
  readonly recordsMax?: number;
  /** Whether the ranges have all records of the topic. */
  readonly isWhole: boolean;
  /** The partitions in which an open transaction hides records. */
  readonly hidden: readonly number[];
}

/** A query or a join to run. `StreamDetails` follow as the body of the message. */
export interface StreamRequest {
  readonly kind: "query" | "join";
  /** Whether the query's reply is NDJSON, with a line per row, instead of one JSON object. */
  readonly isLines: boolean;
  /** The input topics: one for a query; the left and the right input for a join. */
  readonly sources: readonly StreamSource[];
}

/** The client-supplied parts of a query or join: its definition and its decoding options. */
export interface StreamDetails<Spec = Parameters<typeof compileQuery | typeof compileJoin>[0]> {
  readonly spec: Spec;
  /** Set for a join with a cursor. */
  readonly page?: PageRequest;
  /** How to decode the records of each input topic of a query or join; null: the records are JSON. */
  readonly decode: readonly (Decoding | null)[];
}

/** What a query process needs to run a page of a join, and to write the next cursor. */
export interface PageRequest {
  /** See `JoinCursor`. */
  readonly request: string;
  readonly topics: readonly (number | null)[];
  /** Absent on the first page. */
  readonly state?: string;
  /** The `limit` of each side, if it has one. */
  readonly limits: readonly (number | null)[];
  /** For each side that compaction must not change: the `records` of its cursor, if it has them. */
  readonly guards: readonly ({ readonly records?: number | undefined } | null)[];
  /** See `JoinPage`. */
  readonly sharesClock: boolean;
  readonly expired?: JoinPage["expired"];
}

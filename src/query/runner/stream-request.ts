// A query or a join, as the node hands it to a query process.

import type { compileJoin, compileQuery } from "../operators/mod.ts";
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
  /** What the node has found to warn about in the request. */
  readonly warnings: readonly string[];
  /** How to decode the records of each input topic of a query or join; null: the records are JSON. */
  readonly decode: readonly (Decoding | null)[];
}

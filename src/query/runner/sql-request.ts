// An SQL statement as the node hands it to a query process, and the offset ranges from which the process loads its tables.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Decoders } from "../operators/mod.ts";

/** The output formats of a query result. */
export type ReplyForm = "json" | "lines" | "csv";

/** An SQL statement for a query process to run. */
export interface SqlRequest {
  readonly kind: "sql";
  readonly sql: string;
  readonly params: readonly (string | number | bigint | boolean | null)[];
  readonly form: ReplyForm;
  /** Set if CSV has the exact texts, even those that a spreadsheet would run. */
  readonly keepsFormulas?: boolean;
}

/** What DuckDB may use for one statement. */
export interface SqlEngine {
  /** A path of DuckDB's library that the query process can load. */
  readonly library: string;
  /** It exists, is empty, and stays the same for a process. A process that leaves a file in it is not used again. */
  readonly spillDirectory: string;
  /** DuckDB's `max_temp_directory_size`, which may be 0. It works only through `set`: as an option of opening, it is ignored. */
  readonly spillBytesMax: number;
  /** DuckDB's `memory_limit`. */
  readonly memoryBytesMax: number;
}

/** The refusal of a statement that needs too much time, memory or disk space. */
export function statementTooLarge(
  limit: "time_ms" | "memory_bytes" | "spill_bytes",
  max: number,
): Refusal {
  const narrow = "narrow it with since, from_offsets or records_max";
  const message =
    limit === "time_ms"
      ? `Statement needs more than ${max} milliseconds: ${narrow}, or raise timeout_ms`
      : `Statement needs more than ${max} bytes of ${limit === "spill_bytes" ? "disk space" : "memory"}: ${narrow}`;
  return refuse("limit_exceeded", message, { limit, max });
}

/** An offset range of a partition: `from` is inclusive, `to` is exclusive. */
export interface PartitionRange {
  readonly partition: number;
  readonly from: number;
  readonly to: number;
}

/** Describes which records are loaded into an SQL table. */
export interface TableSource {
  readonly topic: string;
  readonly ranges: readonly PartitionRange[];
  /** Set if the record limit cut off older records: the SQL table has none before this Unix time. */
  readonly sinceMs?: number;
  /** Whether the SQL table's offset ranges cover all readable records that the request asks for. */
  readonly isWhole: boolean;
  /** Whether the topic has readable records outside these ranges, also by the request's own wish. */
  readonly isPart: boolean;
  /** How to decode the record values for the SQL table. Undefined: they are loaded as they are. */
  readonly decode?: Decoding;
}

/** How to decode records, and what to do with a record that cannot be decoded. */
export type Decoding = Parameters<Decoders["get"]>[0] & {
  readonly on_error?: "skip" | "fail" | undefined;
};

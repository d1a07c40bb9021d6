// Compiles a query's projection, a list of fields, into a function that converts a record into a result row.

import { type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Fields, Value } from "./compare.ts";
import { compilePaths, setField } from "./path.ts";
import type { StreamRecord } from "./record.ts";

/** Maximum number of fields in one projection. */
export const FIELDS_MAX = 256;

/** A compiled projection: converts a record into a result row of a query. */
export type Project = (record: StreamRecord) => Fields;

/**
 * Compiles a projection. Without fields a row is the whole value of the record. The fields are in the requested order, and missing ones
 * are omitted.
 */
export function compileProjection(
  fields: readonly string[],
  parameter: string,
): Result<Project, Refusal> {
  const reads = compilePaths(fields, parameter);
  if (!reads.ok) return reads;
  if (fields.length === 0) return succeed((record) => record.value);
  const columns = fields.map((name, i) => ({ name, read: reads.value[i] }));
  return succeed((record) => {
    const row: Record<string, Value> = {};
    for (const { name, read } of columns) {
      const value = read?.(record);
      if (value !== undefined) setField(row, name, value);
    }
    return row;
  });
}

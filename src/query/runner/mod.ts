// Runs SQL statements, queries and joins in child processes. Statements, schemas and records are untrusted, and a child
// process can be killed without harm to the node. The node sends the process records as bytes, and passes its reply on to
// the client. This module does not know where records come from: `http` reads them.

export {
  type DecodedRecord,
  type DecodeRequest,
  type EncodedRecord,
  SCHEMAS_SOURCE,
  type SchemasSource,
} from "./decode-request.ts";
export { type CursorSide, type JoinCursor, readCursor } from "./join-cursor.ts";
export {
  type Query,
  type QueryHost,
  QueryProcesses,
  type WantedRecords,
} from "./query-processes.ts";
export { putSlice } from "./record-chunk.ts";
export type { PartitionRange, ReplyForm, TableSource } from "./sql-request.ts";
export type { SqlSite } from "./sql-supplies.ts";
export type { PageRequest, StreamDetails, StreamSource } from "./stream-request.ts";

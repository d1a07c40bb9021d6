// The log commands of the key-value store. Puts and deletions begin with the same fields, and state the new state of the key:
//
//   kvPut      namespace u32 | key length u16 | zero u16 | cas u64 | deadline ms u64, 0: none | key | value
//   kvDeleted  namespace u32 | key length u16 | isExpired u16 | cas u64 | key

import { type ByteWriter, getU64 } from "../lib/codecs/bytes.ts";
import {
  COMMAND,
  COMMAND_HEADER_BYTES,
  type CommandCursor,
  finishCommand,
  KV_DELETED_FIXED_BYTES,
  KV_PUT_FIXED_BYTES,
} from "./command-codec.ts";

/** Size in bytes of a `kvPut` command without its key and value, including the command header. */
export const KV_PUT_COMMAND_BYTES = COMMAND_HEADER_BYTES + KV_PUT_FIXED_BYTES;
/** Size in bytes of a `kvDeleted` command without its key, including the command header. */
export const KV_DELETED_COMMAND_BYTES = COMMAND_HEADER_BYTES + KV_DELETED_FIXED_BYTES;

/** The key that a key-value command changes, and the key's new `cas` version. */
export interface KvChange {
  readonly namespaceId: number;
  readonly key: Uint8Array;
  /** The key's compare-and-set version after this change. */
  readonly cas: number;
}

/** Encodes the log command that sets a key to a value. @param deadlineMs When the key expires, by the log's timestamps; 0: never. */
export function putKvPut(
  writer: ByteWriter,
  change: KvChange,
  deadlineMs: number,
  value: Uint8Array,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  writer.u32(change.namespaceId).u16(change.key.length).u16(0).u64(change.cas).u64(deadlineMs);
  writer.raw(change.key).raw(value);
  finishCommand(writer, at, COMMAND.kvPut);
}

/** Encodes the log command that deletes a key from the key-value store. */
export function putKvDeleted(writer: ByteWriter, change: KvChange, isExpired: boolean): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  writer
    .u32(change.namespaceId)
    .u16(change.key.length)
    .u16(isExpired ? 1 : 0)
    .u64(change.cas);
  writer.raw(change.key);
  finishCommand(writer, at, COMMAND.kvDeleted);
}

/** Decodes a key-value command (put or deletion) in place, without copying. */
export class KvReader {
  bytes: Uint8Array = new Uint8Array(0);
  namespaceId = 0;
  cas = 0;
  deadlineMs = 0;
  isPut = false;
  isExpired = false;
  keyStart = 0;
  keyEnd = 0;
  /** Position of the key's value in the buffer. Only a put command has a value. */
  valueStart = 0;
  valueEnd = 0;

  /** Decodes the key-value command at `cursor`. Returns false if the command is of another kind, or not valid. */
  read(cursor: CommandCursor): boolean {
    const { kind, view, bodyStart, bodyEnd } = cursor;
    this.isPut = kind === COMMAND.kvPut;
    if (!this.isPut && kind !== COMMAND.kvDeleted) return false;
    this.bytes = cursor.bytes;
    this.namespaceId = view.getUint32(bodyStart, true);
    this.cas = getU64(view, bodyStart + 8);
    this.isExpired = !this.isPut && view.getUint16(bodyStart + 6, true) === 1;
    this.deadlineMs = this.isPut ? getU64(view, bodyStart + 16) : 0;
    this.keyStart = bodyStart + (this.isPut ? KV_PUT_FIXED_BYTES : KV_DELETED_FIXED_BYTES);
    this.keyEnd = this.keyStart + view.getUint16(bodyStart + 4, true);
    this.valueStart = this.keyEnd;
    this.valueEnd = bodyEnd;
    return this.keyEnd <= bodyEnd && this.cas > 0 && this.deadlineMs >= 0;
  }
}

/** The key of a `kvPut` or `kvDeleted` command, for sorting. */
export function kvKeyOf(cursor: CommandCursor): Uint8Array {
  return cursor.bytes.subarray(kvKeyStart(cursor), kvKeyEnd(cursor));
}

/** Where the key of a `kvPut` or `kvDeleted` command begins in the cursor's bytes. */
export const kvKeyStart = ({ kind, bodyStart }: CommandCursor): number =>
  bodyStart + (kind === COMMAND.kvPut ? KV_PUT_FIXED_BYTES : KV_DELETED_FIXED_BYTES);

/** Where that key ends. */
export const kvKeyEnd = (cursor: CommandCursor): number =>
  kvKeyStart(cursor) + cursor.view.getUint16(cursor.bodyStart + 4, true);

/** The key's compare-and-set version in a `kvPut` or `kvDeleted` command. */
export const kvCasOf = (cursor: CommandCursor): number => getU64(cursor.view, cursor.bodyStart + 8);

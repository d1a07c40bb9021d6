// The keyed values that `ayder repair` leaves in the log.
//
//   of the cluster    16 random bytes, by which the log id differs from the cluster id
//   of a partition    the plain bytes that it has lost, f64

import { viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_NO_TOPIC, KEYED_TABLE, type KeyedCommand, NO_KEY } from "./keyed-commands.ts";

const set = (topicId: number, partition: number, value: Uint8Array): KeyedCommand => ({
  ...{ kind: "keyedSet", table: KEYED_TABLE.repaired, key: NO_KEY },
  ...{ topicId, partition, value },
});

/** The command that gives the log a new id. @param mark 32 hexadecimal digits. */
export const logMarked = (mark: string): KeyedCommand =>
  set(KEYED_NO_TOPIC, 0, Uint8Array.fromHex(mark));

/** A node, as far as its log id goes. */
interface LogOwner {
  readonly self: { readonly clusterId: string };
  readonly state: { readonly logMark: Uint8Array | undefined };
}

/** The id of a node's log. A restore keeps the mark, and changes the cluster id. */
export const logIdOf = ({ self: { clusterId }, state: { logMark } }: LogOwner): string =>
  logMark === undefined
    ? clusterId
    : Uint8Array.fromHex(clusterId)
        .map((byte, i) => byte ^ (logMark[i] ?? 0))
        .toHex();

/**
 * A number below 2^28 that depends on the id of a log. A restored log repeats the terms and indexes of the old one, so counters
 * that clients send back begin at this number.
 */
export const logSaltOf = (owner: LogOwner): number =>
  Number.parseInt(logIdOf(owner).slice(0, 7), 16);

/** The command that states by how much a partition's files have less than was written to it. */
export function bytesLost(topicId: number, partition: number, bytes: number): KeyedCommand {
  const value = new Uint8Array(8);
  viewOf(value).setFloat64(0, bytes, true);
  return set(topicId, partition, value);
}

/** Decodes the value of `bytesLost`. */
export const lostBytesIn = (value: Uint8Array): number => viewOf(value).getFloat64(0, true);

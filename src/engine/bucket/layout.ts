// The names of all objects in a bucket, relative to the configured prefix. Numbers are padded with zeros, so that a listing returns
// the objects of a folder in their order. docs/design/format.md lists them, and describes their contents.

/** A log object: the entries from `first` to `last`, and the time and checksum of the last one. */
export interface LogName {
  readonly first: number;
  readonly last: number;
  readonly timeMs: number;
  readonly checksum: number;
}

/** A checkpoint. A writer is 16 hexadecimal digits, drawn anew for each attempt, so no object is ever replaced. */
export interface CheckpointName {
  readonly index: number;
  readonly writer: string;
}

/** A pack. Only the state knows which writer's pack of a number counts. */
export interface PackName {
  readonly topicId: number;
  readonly number: number;
  readonly writer: string;
  /** Only in the name of a successor. */
  readonly generation?: number;
}

/** A leader's claim to its folder. The nonce is drawn like a writer. */
export interface ClaimName {
  readonly number: number;
  readonly nonce: string;
}

const SIGN_KEY = /^[^/]+\/(claim|named|heir|window)-(?:(\d{10})-)?([0-9a-f]{16,32})$/;
const LOG_KEY = /^[^/]+\/log\/(\d{16})-(\d{16})-(\d{16})-([0-9a-f]{8})$/;
const CHECKPOINT_KEY = /^[^/]+\/checkpoint\/(\d{16})-([0-9a-f]{16})\/(?:\d{10}|done)?$/;
const PACK_KEY = /^[^/]+\/pack\/(\d{10})\/(\d{10})-([0-9a-f]{16})(?:-(\d{10})-[0-9a-f]{16})?$/;

/** The object whose presence says that the cluster has written to this bucket. */
export const markerKey = (clusterId: string): string => `${clusterId}/cluster`;

/** The object that names the cluster which took over the packs in this folder. */
export const heirKey = (clusterId: string): string => `${clusterId}/heir`;

/** The object that says that an heir has taken over this very folder, and not one that only borrowed from it. */
export const heirRecordKey = (clusterId: string, heirId: string): string =>
  `${clusterId}/heir-${heirId}`;

/** The object by which a leader shows its claim. */
export const claimKey = (clusterId: string, { number, nonce }: ClaimName): string =>
  `${clusterId}/claim-${pad(number, 10)}-${nonce}`;

/** The object that says which copy of a cluster an operator has named. */
export const namedKey = (clusterId: string, nonce: string): string => `${clusterId}/named-${nonce}`;

/** The object whose presence stops all deletions of a cluster and of its copies. */
export const contestKey = (clusterId: string): string => `${clusterId}/contest`;

/** The object that says that a leader with this backup window may be running. */
export const windowKey = (clusterId: string, keepMs: number): string =>
  `${clusterId}/window-${pad(keepMs, 16)}`;

/** Parses a key of `windowKey`, `heirRecordKey`, `claimKey` or `namedKey`. Only a claim has a number, and a window stands in place of the nonce. */
export function parseMarkerKey(key: string): (ClaimName & { readonly kind: string }) | undefined {
  const [, kind = "", number = 0, nonce] = SIGN_KEY.exec(key) ?? [];
  return nonce === undefined ? undefined : { kind, number: Number(number), nonce };
}

/** The prefix of all log objects of a cluster. */
export const logFolder = (clusterId: string): string => `${clusterId}/log/`;

/** A name that sorts before the log objects that start at `first` or later, and after all others. */
export const logKeysFrom = (clusterId: string, first: number): string =>
  `${logFolder(clusterId)}${pad(first, 16)}`;

/** The key of a log object. */
export function logKey(clusterId: string, { first, last, timeMs, checksum }: LogName): string {
  const hex = (checksum >>> 0).toString(16).padStart(8, "0");
  return `${logKeysFrom(clusterId, first)}-${pad(last, 16)}-${pad(timeMs, 16)}-${hex}`;
}

/** Returns `undefined` for a key that `logKey` cannot have returned. */
export function parseLogKey(key: string): LogName | undefined {
  const [, first, last, time, checksum] = LOG_KEY.exec(key) ?? [];
  if (checksum === undefined) return undefined;
  return {
    first: Number(first),
    last: Number(last),
    timeMs: Number(time),
    checksum: Number.parseInt(checksum, 16),
  };
}

/** The prefix of all checkpoints of a cluster. */
export const checkpointsFolder = (clusterId: string): string => `${clusterId}/checkpoint/`;

/** The prefix of the objects of one checkpoint. */
export function checkpointFolder(clusterId: string, { index, writer }: CheckpointName): string {
  return `${checkpointsFolder(clusterId)}${pad(index, 16)}-${writer}/`;
}

/** The key of a part of a checkpoint, counted from 0, or of its description `done`. */
export function checkpointKey(
  clusterId: string,
  name: CheckpointName,
  part: number | "done",
): string {
  return `${checkpointFolder(clusterId, name)}${part === "done" ? part : pad(part, 10)}`;
}

/** Returns the checkpoint that a key or a folder belongs to, or `undefined`. */
export function parseCheckpointKey(key: string): CheckpointName | undefined {
  const [, index, writer] = CHECKPOINT_KEY.exec(key) ?? [];
  return writer === undefined ? undefined : { index: Number(index), writer };
}

/** The prefix of the packs of one topic, or of all topics. */
export function packFolder(clusterId: string, topicId?: number): string {
  return `${clusterId}/pack/${topicId === undefined ? "" : `${pad(topicId, 10)}/`}`;
}

/** A name that sorts before a topic's packs with this number or a higher one, and after all others. */
export function packKeysFrom(clusterId: string, topicId: number, number: number): string {
  return `${packFolder(clusterId, topicId)}${pad(number, 10)}`;
}

/** The key of a pack. `clusterId` is the cluster that wrote it, which differs from ours after a restore. */
export function packKey(
  clusterId: string,
  topicId: number,
  number: number,
  writer: string,
): string {
  return `${packKeysFrom(clusterId, topicId, number)}-${writer}`;
}

/** The key of an object that replaces the pack with this key. It sorts after the pack and its earlier generations. */
export const successorKey = (key: string, generation: number, writer: string): string =>
  `${key}-${pad(generation, 10)}-${writer}`;

/** Returns `undefined` for a key that neither `packKey` nor `successorKey` can have returned. */
export function parsePackKey(key: string): PackName | undefined {
  const [, topicId, number, writer, generation] = PACK_KEY.exec(key) ?? [];
  if (writer === undefined) return undefined;
  const name = { topicId: Number(topicId), number: Number(number), writer };
  return generation === undefined ? name : { ...name, generation: Number(generation) };
}

function pad(value: number, digits: number): string {
  return String(value).padStart(digits, "0");
}

// The small metadata files: `meta.json` (identity), `manifest` (the files of the log) and `state` (term, vote, membership).
// The first two are text with a checksum line; `state` has two slots on two pages.

import { assert } from "../../../base/lib/assert.ts";
import { decodeText, encodeText, getU64, putU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { type Membership, parseMembership } from "../../../base/model/cluster.ts";
import { isUnreadable, type ReadableFiles } from "../disk.ts";
import { FORMAT_VERSION } from "./files.ts";

/** Names of the metadata files in the data directory. */
export const META_FILE = "meta.json";
/** Marker file of a node that has moved its data to `quarantine/` and has not re-synced. Distinguishes it from a new node. */
export const SET_ASIDE_FILE = "set-aside";
/** The folder in which a restore works. Without `meta.json` beside it, the restore is incomplete. */
export const RESTORE_FOLDER = "ayder-restore.partial";
export const MANIFEST_FILE = "manifest";
export const STATE_FILE = "state";

/** The identity of a node. Written when its data directory is created, when the node joins a cluster, and after a loss of data. */
export interface Meta {
  readonly format: number;
  readonly nodeId: string;
  /** Id of the node's cluster, 32 hexadecimal digits; empty until the node belongs to a cluster. */
  readonly clusterId: string;
  /** Id of this node's copy of the data, 32 hex digits. Chosen anew for an empty data directory, and when acknowledged data is lost. */
  readonly incarnation: string;
}

/** Encodes a value as JSON text, with a checksum on the second line. */
export function encodeChecked(value: unknown): Uint8Array {
  const text = JSON.stringify(value);
  return encodeText(`${text}\n${crc32(encodeText(text)).toString(16).padStart(8, "0")}\n`);
}

/** Decodes the output of `encodeChecked`; undefined if the checksum does not match. */
export function decodeChecked(bytes: Uint8Array): unknown {
  const [text = "", checksum = ""] = decodeText(bytes).split("\n");
  return crc32(encodeText(text)).toString(16).padStart(8, "0") === checksum
    ? JSON.parse(text)
    : undefined;
}

/** Reads a small file; undefined if it does not exist. An unreadable file gives an empty result, which has no valid checksum. */
export function readWhole(files: ReadableFiles, name: string): Uint8Array | undefined {
  const size = files.size(name);
  if (size === undefined) return undefined;
  const bytes = new Uint8Array(size);
  try {
    return bytes.subarray(0, files.read(name, 0, bytes));
  } catch (error) {
    if (isUnreadable(error)) return new Uint8Array(0);
    throw error;
  }
}

/** The saved Raft state of a node. It is synced before any message that depends on it is sent. */
export interface HardState {
  readonly term: number;
  /** The node that this node voted for in `term`; empty if it has not voted. */
  readonly vote: string;
  readonly commitIndex: number;
  /** Index of the log entry that set the applied cluster membership; 0 if the membership was set when the cluster was formed. */
  readonly configurationIndex: number;
  readonly membership: Membership;
  /**
   * The last durable log index of each cluster member, as far as known, in the order of `membership.members`. Left out if
   * it does not fit into a slot of the `state` file.
   */
  readonly positions?: readonly number[] | undefined;
  /** `nextSequence` of the newest durable manifest when this Raft state was saved. A manifest with a lower value is stale. */
  readonly manifestSequence?: number | undefined;
  /** The cluster of the node that saved it. Earlier releases leave it out. */
  readonly clusterId?: string | undefined;
}

const STATE_MAGIC = 0x54_41_54_53; // "STAT": the magic number of each slot in the Raft state file.
/** Each of the two slots of the `state` file has its own page, so that an interrupted write damages only one of them. */
export const STATE_SLOT_BYTES = 4096;
const STATE_TEXT_START = 40;

/**
 * Encodes a slot of the Raft state file.
 *
 *  0 magic u32 | 4 checksum u32 of the rest | 8 counter u64 | 16 term u64 | 24 commit index u64 | 32 text length u32 | 36 version u32
 * 40 JSON text: vote, configuration index, membership, positions of its members, cluster id
 */
export function encodeStateSlot(counter: number, state: HardState): Uint8Array {
  const bytes = new Uint8Array(STATE_SLOT_BYTES);
  const view = viewOf(bytes);
  const { vote, configurationIndex, membership, positions, manifestSequence, clusterId } = state;
  const textOf = (value: unknown): Uint8Array => encodeText(JSON.stringify(value));
  let text = textOf({
    vote,
    configurationIndex,
    manifestSequence,
    membership,
    positions,
    clusterId,
  });
  if (STATE_TEXT_START + text.length > STATE_SLOT_BYTES)
    text = textOf({ vote, configurationIndex, membership });
  assert(
    STATE_TEXT_START + text.length <= STATE_SLOT_BYTES,
    `A membership of ${state.membership.members.length} nodes must fit its page`,
  );
  view.setUint32(0, STATE_MAGIC, true);
  putU64(view, 8, counter);
  putU64(view, 16, state.term);
  putU64(view, 24, state.commitIndex);
  view.setUint32(32, text.length, true);
  view.setUint32(36, FORMAT_VERSION, true);
  bytes.set(text, STATE_TEXT_START);
  view.setUint32(4, crc32(bytes.subarray(8)), true);
  return bytes;
}

/** Position in the `state` file of the slot for save number `counter`. Saves alternate between two slots. */
export const stateSlotPosition = (counter: number): number => (counter % 2) * STATE_SLOT_BYTES;

/** Reads the Raft state from the newest intact slot of the `state` file; undefined if both slots are damaged. */
export function readState(
  bytes: Uint8Array,
): { readonly counter: number; readonly state: HardState } | undefined {
  const slots = [0, STATE_SLOT_BYTES].flatMap(
    (at) => decodeSlot(bytes.subarray(at, at + STATE_SLOT_BYTES)) ?? [],
  );
  return slots.sort((left, right) => right.counter - left.counter)[0];
}

function decodeSlot(
  bytes: Uint8Array,
): { readonly counter: number; readonly state: HardState } | undefined {
  if (bytes.length < STATE_SLOT_BYTES) return undefined;
  const view = viewOf(bytes);
  if (
    view.getUint32(0, true) !== STATE_MAGIC ||
    view.getUint32(4, true) !== crc32(bytes.subarray(8))
  )
    return undefined;
  const length = view.getUint32(32, true);
  const text = JSON.parse(decodeText(bytes.subarray(STATE_TEXT_START, STATE_TEXT_START + length)));
  const membership = parseMembership(JSON.stringify(text.membership ?? null));
  if (membership === undefined) return undefined;
  return {
    counter: getU64(view, 8),
    state: {
      term: getU64(view, 16),
      commitIndex: getU64(view, 24),
      vote: String(text.vote),
      configurationIndex: Number(text.configurationIndex),
      membership,
      ...(Array.isArray(text.positions) && { positions: text.positions.map(Number) }),
      ...(text.manifestSequence > 0 && { manifestSequence: Number(text.manifestSequence) }),
      ...(text.clusterId && { clusterId: String(text.clusterId) }),
    },
  };
}

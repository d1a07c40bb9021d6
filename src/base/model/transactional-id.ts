// The keyed value of a transactional id of Kafka: which producer holds the id, and how its last transaction stands.
//
//   key:   the id, or its full name (`scopes.ts`), as UTF-8
//   value: time u64 | producer id u64 | replaced producer id + 1 u64 | timeout u32 | epoch u16 | replaced epoch u16 |
//          phase u8 | flags u8 | more | log tag | claim | scope as UTF-8
//   more:  only with flag 1:
//          transaction u64 | committed producer id + 1 u64 | committed epoch u16
//   log tag: 8 bytes, only with flag 4
//   claim: only with flag 32:
//          rank u32 | topics u16 | reach bytes u16 | each topic's id u32 | reach as UTF-8

import { ByteWriter, decodeText, encodeText, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_NO_TOPIC, KEYED_TABLE, type KeyedAddress } from "./keyed-commands.ts";
import { EPOCH_MAX } from "./producer-codec.ts";
import { ALL_TOPICS, type Scope, STORED_CHARS_MAX, storedScope } from "./scopes.ts";

/** The positions in this list are part of the file format. `none`: the epoch has had no transaction. */
const PHASES = ["none", "open", "committed", "aborted"] as const;
const MORE_AT = 34;
const MORE_BYTES = 18;
const HAS_MORE = 1;
const IS_STRICT = 2;
const HAS_TAG = 4;
const IS_FIRST = 8;
const HAS_MOVED = 16;
const HAS_CLAIM = 32;
const IS_SHORT_LIVED = 64;
const TAG_AT = MORE_AT + MORE_BYTES;
const TAG_BYTES = 8;
const CLAIM_AT = TAG_AT + TAG_BYTES;
const CLAIM_TOPICS_AT = CLAIM_AT + 8;

/** One run of a producer. */
export interface ProducerEpoch {
  readonly producerId: number;
  readonly epoch: number;
}

/** Stands for no run. */
export const NOBODY: ProducerEpoch = { producerId: -1, epoch: 0 };

/** What sets an id apart from the others of its name. */
export interface Claim {
  /** Higher for a producer that has started later. */
  readonly rank: number;
  /** Whether a short-lived token has last started its producer, or written with it. */
  readonly isShortLived: boolean;
  /** The ids of the topics that it has written, and no other id of its name since. */
  readonly topics: Uint32Array;
  /** The stored scope of the topics that this client may write. */
  readonly reach: string;
}

/** What the log knows of a transactional id. */
export interface IdState extends ProducerEpoch {
  /** When the state was written. */
  readonly timeMs: number;
  readonly timeoutMs: number;
  readonly phase: (typeof PHASES)[number];
  /** The run that may ask for this epoch: it has asked before, or its transaction has timed out. Its producer id is -1 if there is none. */
  readonly replaced: ProducerEpoch;
  /**
   * The scope of the token that created the id or last wrote with it, as `scopeTextOf` gives it. In ids of 0.3.0 it is
   * the `Grant.scopeName`, which does not tell a prefix from a name.
   */
  readonly scope: string;
  /** The number of the open transaction; 0 if there is none, or if a leader of 0.3.0 had it in its memory. */
  readonly transaction: number;
  /** The run that ended the id's last transaction, if that was a commit. It may repeat the request, even when it is fenced. */
  readonly committed: ProducerEpoch;
  /** Whether the epoch's batches have no gaps. A transaction that was lost with a leader's memory leaves one. */
  readonly isStrict: boolean;
  /** Whether the open transaction is known to be the first of its epoch, so that no request to end an earlier one exists. */
  readonly isFirst: boolean;
  /** Set once a newer connection has added to the open transaction. The request that opened it may have been a late one. */
  readonly hasMoved?: true | undefined;
  readonly claim?: Claim | undefined;
}

/** Whether two runs are the same. */
export const isSameRun = (left: ProducerEpoch, right: ProducerEpoch): boolean =>
  left.producerId === right.producerId && left.epoch === right.epoch;

/**
 * The state of an id whose later changes may be lost. No producer has the highest epoch, so all are fenced, and the next one gets
 * a new producer id. A commit in the current epoch is forgotten: its repeat looks like the commit of a lost transaction.
 */
export const afterLoss = (state: IdState): IdState => ({
  ...state,
  epoch: EPOCH_MAX,
  replaced: NOBODY,
  committed: isSameRun(state, state.committed) ? NOBODY : state.committed,
});

/** The most that a user adds to the text of a scope. */
export const USER_TEXT_BYTES_MAX = 251;

/** The most that a claim with so many topics adds to the value of an id. */
export const claimBytesMax = (topics: number): number => 8 + 4 * topics + STORED_CHARS_MAX;

/** The text in `IdState.scope` of a scope, and of the user who has it. No scope has a space. */
export function scopeTextOf(scope: Scope, user?: string): string {
  if (user !== undefined) return `@${storedScope(scope)} ${user}`;
  return scope === ALL_TOPICS ? "" : `@${storedScope(scope)}`;
}

/** The user in the text of `IdState.scope`, if it has one. */
export const userIn = (text: string): string | undefined => text.split(" ")[1];

/** The stored scope that the text in `IdState.scope` stands for. An old text counts as a prefix, and an old digest has no topics. */
export function storedScopeIn(text: string): string {
  if (text === "" || text.startsWith("@")) return text.slice(1).replace(/ .*/, "");
  return text.startsWith("+") ? `#${text.slice(1)}` : `${text}*`;
}

/** Where the state of an id is stored. */
export const placeOfId = (id: string): KeyedAddress => ({
  table: KEYED_TABLE.transactionState,
  topicId: KEYED_NO_TOPIC,
  partition: 0,
  key: encodeText(id),
});

/**
 * Encodes the value of an id.
 * @param hasMore False only for a stored value that keeps its form.
 * @param logTag `logTagOf` this log; undefined likewise.
 */
export function encodeIdState(state: IdState, hasMore: boolean, logTag?: string): Uint8Array {
  const claim = logTag === undefined ? undefined : state.claim;
  const flags =
    (claim ? HAS_CLAIM | (claim.isShortLived ? IS_SHORT_LIVED : 0) : 0) |
    (hasMore ? HAS_MORE | (state.isStrict ? IS_STRICT : 0) : 0) |
    (logTag === undefined
      ? 0
      : HAS_TAG | (state.isFirst ? IS_FIRST : 0) | (state.hasMoved ? HAS_MOVED : 0));
  const writer = new ByteWriter(TAG_AT + TAG_BYTES)
    .u64(state.timeMs)
    .u64(state.producerId)
    .u64(state.replaced.producerId + 1)
    .u32(state.timeoutMs)
    .u16(state.epoch)
    .u16(state.replaced.epoch)
    .u16(PHASES.indexOf(state.phase) | (flags << 8));
  if (hasMore)
    writer
      .u64(state.transaction)
      .u64(state.committed.producerId + 1)
      .u16(state.committed.epoch);
  if (logTag !== undefined) writer.raw(Uint8Array.fromHex(logTag));
  if (claim !== undefined) {
    const reach = encodeText(claim.reach);
    writer.u32(claim.rank).u16(claim.topics.length).u16(reach.length);
    for (const topicId of claim.topics) writer.u32(topicId);
    writer.raw(reach);
  }
  return writer.raw(encodeText(state.scope)).written();
}

const hasFlag = (value: Uint8Array, flag: number): boolean => ((value[33] ?? 0) & flag) !== 0;

/** The tag of the log that wrote the value of an id; undefined if it has none. */
export const idTagOf = (value: Uint8Array): string | undefined =>
  hasFlag(value, HAS_TAG) ? value.subarray(TAG_AT, TAG_AT + TAG_BYTES).toHex() : undefined;

/** `afterLoss` for the value of an id, which keeps its form. */
export const valueAfterLoss = (value: Uint8Array): Uint8Array =>
  encodeIdState(afterLoss(decodeIdState(value)), hasFlag(value, HAS_MORE), idTagOf(value));

/** The time in the value of an id. */
export const idTimeOf = (value: Uint8Array): number => getU64(viewOf(value), 0);

/** The `IdState.scope` in the value of an id. */
export function idScopeOf(value: Uint8Array): string {
  const at = hasFlag(value, HAS_CLAIM)
    ? claimPlacesOf(viewOf(value)).end
    : (hasFlag(value, HAS_MORE) ? TAG_AT : MORE_AT) + (hasFlag(value, HAS_TAG) ? TAG_BYTES : 0);
  return at === value.length ? "" : decodeText(value.subarray(at));
}

function claimPlacesOf(view: DataView): { readonly reachAt: number; readonly end: number } {
  const reachAt = CLAIM_TOPICS_AT + 4 * view.getUint16(CLAIM_AT + 4, true);
  return { reachAt, end: reachAt + view.getUint16(CLAIM_AT + 6, true) };
}

function claimOf(value: Uint8Array, view: DataView): Claim {
  const { reachAt, end } = claimPlacesOf(view);
  return {
    rank: view.getUint32(CLAIM_AT, true),
    isShortLived: hasFlag(value, IS_SHORT_LIVED),
    topics: new Uint32Array(new Uint8Array(value.subarray(CLAIM_TOPICS_AT, reachAt)).buffer),
    reach: reachAt === end ? "" : decodeText(value.subarray(reachAt, end)),
  };
}

/** Decodes the value of an id. */
export function decodeIdState(value: Uint8Array): IdState {
  const view = viewOf(value);
  const flags = view.getUint8(33);
  const hasMore = (flags & HAS_MORE) !== 0;
  const run = { producerId: getU64(view, 8), epoch: view.getUint16(28, true) };
  const phase = PHASES[view.getUint8(32)] ?? "none";
  const lastCommit = phase === "committed" ? run : NOBODY;
  return {
    ...run,
    timeMs: idTimeOf(value),
    timeoutMs: view.getUint32(24, true),
    replaced: { producerId: getU64(view, 16) - 1, epoch: view.getUint16(30, true) },
    phase,
    scope: idScopeOf(value),
    transaction: hasMore ? getU64(view, MORE_AT) : 0,
    committed: hasMore
      ? { producerId: getU64(view, MORE_AT + 8) - 1, epoch: view.getUint16(MORE_AT + 16, true) }
      : lastCommit,
    isStrict: (flags & IS_STRICT) !== 0,
    isFirst: (flags & IS_FIRST) !== 0,
    hasMoved: (flags & HAS_MOVED) !== 0 || undefined,
    claim: (flags & HAS_CLAIM) === 0 ? undefined : claimOf(value, view),
  };
}

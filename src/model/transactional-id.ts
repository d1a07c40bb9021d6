// The keyed value of a transactional id of Kafka: which producer holds the id, and how its last transaction stands.
//
//   key:   the id, or its full name (`scopes.ts`), as UTF-8
//   value: time u64 | producer id u64 | replaced producer id + 1 u64 | timeout u32 | epoch u16 | replaced epoch u16 |
//          phase u8 | flags u8 | more | scope as UTF-8
//   more:  only with flag 1, from `FEATURE.loggedTransactions` on:
//          transaction u64 | committed producer id + 1 u64 | committed epoch u16

import { ByteWriter, decodeText, encodeText, getU64, viewOf } from "../lib/bytes.ts";
import { KEYED_NO_TOPIC, KEYED_TABLE, type KeyedPlace } from "./keyed-commands.ts";
import { ALL_TOPICS, type Scope, storedScope } from "./scopes.ts";

/** The positions in this list are part of the file format. `none`: the epoch has had no transaction. */
const PHASES = ["none", "open", "committed", "aborted"] as const;
const MORE_AT = 34;
const MORE_BYTES = 18;
const HAS_MORE = 1;
const IS_STRICT = 2;

/** One run of a producer. */
export interface ProducerEpoch {
  readonly producerId: number;
  readonly epoch: number;
}

/** Stands for no run. */
export const NOBODY: ProducerEpoch = { producerId: -1, epoch: 0 };

/** What the log knows of a transactional id. */
export interface IdState extends ProducerEpoch {
  /** When the state was written. */
  readonly timeMs: number;
  readonly timeoutMs: number;
  readonly phase: (typeof PHASES)[number];
  /** The run that asked for this epoch, and may repeat that request. Its producer id is -1 if there is none. */
  readonly replaced: ProducerEpoch;
  /**
   * The scope of the token that took the id, as `scopeTextOf` gives it. Below `FEATURE.scopedIds`, and in ids from then, it is
   * the `Grant.scopeName`, which does not tell a prefix from a name.
   */
  readonly scope: string;
  /** The number of the open transaction; 0 if there is none, or if it waits in the leader's memory. */
  readonly transaction: number;
  /** The run that ended the id's last transaction, if that was a commit. It may repeat the request, even when it is fenced. */
  readonly committed: ProducerEpoch;
  /** Whether the epoch's batches have no gaps. A transaction that was lost with a leader's memory leaves one. */
  readonly isStrict: boolean;
}

/** The text in `IdState.scope` of a scope. */
export const scopeTextOf = (scope: Scope): string =>
  scope === ALL_TOPICS ? "" : `@${storedScope(scope)}`;

/** The stored scope that the text in `IdState.scope` stands for. An old text counts as a prefix, and an old digest has no topics. */
export function storedScopeIn(text: string): string {
  if (text === "" || text.startsWith("@")) return text.slice(1);
  return text.startsWith("+") ? `#${text.slice(1)}` : `${text}*`;
}

/** Where the state of an id is stored. */
export const placeOfId = (id: string): KeyedPlace => ({
  table: KEYED_TABLE.transactionState,
  topicId: KEYED_NO_TOPIC,
  partition: 0,
  key: encodeText(id),
});

/** Encodes the value of an id. @param hasMore Whether the feature level allows the last three fields of the state. */
export function encodeIdState(state: IdState, hasMore: boolean): Uint8Array {
  const flags = hasMore ? HAS_MORE | (state.isStrict ? IS_STRICT : 0) : 0;
  const writer = new ByteWriter(MORE_AT + MORE_BYTES)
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
  return writer.raw(encodeText(state.scope)).written();
}

/** The time in the value of an id. */
export const idTimeOf = (value: Uint8Array): number => getU64(viewOf(value), 0);

/** The `IdState.scope` in the value of an id. */
export function idScopeOf(value: Uint8Array): string {
  const at = ((value[33] ?? 0) & HAS_MORE) === 0 ? MORE_AT : MORE_AT + MORE_BYTES;
  return at === value.length ? "" : decodeText(value.subarray(at));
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
  };
}

// A cluster's claims to its folder, as its log keeps them. A copy of a data directory has the same cluster id and the same past.
// So each leader draws a claim, commits it, and shows it in the bucket before it writes there: a claim in the bucket that the log
// lacks is from a copy.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { succeed } from "../../../base/lib/result.ts";
import { KEYED_NO_TOPIC, KEYED_TABLE, NO_KEY } from "../../../base/model/keyed-commands.ts";
import type { Replica } from "../../replica/mod.ts";
import type { ClaimName } from "../layout.ts";
import { type BackupTerm, NotNow } from "./backup-term.ts";

/** A claim, and the last entry that the leaders before it can have uploaded. */
export interface Claim extends ClaimName {
  readonly afterIndex: number;
}

/** The value of the keyed table `bucketClaims`, as JSON. */
export interface Claims {
  /** A restored cluster finds those of its source, which do not count. */
  readonly clusterId: string;
  /** Oldest first. Claims with a lower number than the first were checked before they were dropped. */
  readonly history: readonly Claim[];
  /** Drawn when an operator last named this copy. */
  readonly named?: string | undefined;
  /** Drawn when an operator last discarded the backup. Checkpoints carry it. */
  readonly lineage?: string | undefined;
  /** The bucket in which the cluster has found that a copy writes there. */
  readonly fencedAt?: string | undefined;
  /** The horizon that waits for a notice period across terms, and the last one that has waited for a whole period. */
  readonly waiting?: { readonly index: number; readonly steps: number } | undefined;
  readonly clearedIndex?: number | undefined;
  /** The writers of unrecorded packs, each with an index after which no entry records a pack of it. */
  readonly endedWriters?: Readonly<Record<string, number>> | undefined;
}

const PLACE = {
  table: KEYED_TABLE.bucketClaims,
  topicId: KEYED_NO_TOPIC,
  partition: 0,
  key: NO_KEY,
};

/** The applied claims of a cluster. */
export function claimsOf({ state, self: { clusterId } }: Replica): Claims {
  const value = state.keyed.get(PLACE);
  const stored: Claims | undefined = value && JSON.parse(decodeText(value));
  return stored?.clusterId === clusterId ? stored : { clusterId, history: [] };
}

/** Commits a change of the claims. */
export async function changeClaims(
  term: BackupTerm,
  change: (claims: Claims) => Partial<Claims>,
): Promise<void> {
  const { broker, replica } = term.deps;
  const done = succeed(undefined);
  const changed = await term.during(() =>
    broker.controls.submit(() => {
      if (term.isOver) return { answer: done };
      const claims = claimsOf(replica);
      const value = encodeText(JSON.stringify({ ...claims, ...change(claims) }));
      return { commands: [{ kind: "keyedSet", ...PLACE, value }], outcome: () => done };
    }),
  );
  if (!changed.ok) throw new NotNow(changed.error.message ?? changed.error.code);
}

/** Commits the claim of a new leader. */
export const drawClaim = (term: BackupTerm): Promise<void> =>
  changeClaims(term, ({ history }) => {
    const { replica, tuning, writer } = term.deps;
    const number = (history.at(-1)?.number ?? 0) + 1;
    // No claim can be dropped while the bucket is away. So the last one serves further leaders, and only entries show a copy.
    if (history.length >= 8 * tuning.claimsKept) return {};
    return { history: [...history, { number, nonce: writer(), afterIndex: replica.appliedIndex }] };
  });

const isSame = (one: ClaimName, other: ClaimName): boolean => one.nonce === other.nonce;

/** The claims in a bucket that are not from this copy of the cluster. */
export const foreignAmong = (shown: readonly ClaimName[], { history }: Claims): ClaimName[] =>
  shown.filter(
    (one) => one.number >= (history[0]?.number ?? 0) && !history.some((own) => isSame(one, own)),
  );

/** The last entry that this copy can have uploaded; undefined if the bucket has none of its claims. */
export function uploadBound(shown: readonly ClaimName[], { history }: Claims): number | undefined {
  const last = history.findLastIndex((own) => shown.some((one) => isSame(one, own)));
  return last < 0 ? undefined : (history[last + 1]?.afterIndex ?? Infinity);
}

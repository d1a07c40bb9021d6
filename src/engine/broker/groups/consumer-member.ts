// A member of a group of Kafka's consumer protocol (KIP-848): its heartbeat, what it has stated, what it holds, and how the log
// stores both. A member that uses the classic protocol keeps the row of `classic-member.ts`, which never begins with 0.
//
//   statement   0 u32 | JSON
//   holding     255 u8 | JSON
//
// A commit can carry an older epoch than the member has by now. It is valid for a partition only if
// the member has owned that partition ever since. `keptSince` has the first valid epoch of each
// partition, and `keptEpoch` is the default for those that it omits.

import { ByteWriter, decodeText, encodeText, viewOf } from "../../../base/lib/codecs/bytes.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { AssignorName } from "./assignors.ts";
import { type Profile, profileOf } from "./classic-member.ts";
import type { Identity } from "./classic-protocol.ts";
import type { NamedPartitions } from "./consumer-protocol.ts";
import {
  byTopic,
  type Catalog,
  NO_PARTITIONS,
  type PartitionSet,
  partitionKey,
  partitionSetOf,
  type TopicPartitions,
} from "./partition-sets.ts";

/** The epochs with which a member joins, leaves, and leaves to come back under its instance id. */
export const EPOCH = { join: 0, leave: -1, away: -2 } as const;

/** A heartbeat. An undefined field has not changed since the last one. */
export interface Beat extends Identity {
  readonly group: string;
  readonly epoch: number;
  readonly clientId: string;
  readonly clientHost: string;
  /** Set by the node, not by the client. */
  readonly sessionMs: number;
  /** Whether its client is known to bear a short interval. librdkafka makes the interval the timeout of its next heartbeat. */
  readonly mayHurry?: boolean;
  readonly rackId?: string | undefined;
  /** How long the member may take to give partitions up. */
  readonly rebalanceMs?: number | undefined;
  readonly names?: readonly string[] | undefined;
  /** Empty: none. */
  readonly pattern?: string | undefined;
  readonly assignor?: AssignorName | undefined;
  readonly owned?: readonly TopicPartitions[] | undefined;
}

/** The answer to a heartbeat. */
export interface Beaten {
  readonly epoch: number;
  readonly intervalMs: number;
  /** Undefined: as before. */
  readonly assignment?: readonly TopicPartitions[] | undefined;
}

/** What the leader allows the sender of a heartbeat. */
export interface Allowance {
  /** Whether the node takes another member. */
  readonly hasRoom: boolean;
  /** The topics that the member may consume now. */
  readonly scope: Scope;
  /** Whether a work queue or other members use the group's name in a topic at present. */
  isTaken(topic: string): boolean;
}

/** What a member has stated. */
export interface Statement {
  readonly instanceId: string | undefined;
  readonly rackId?: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionMs: number;
  readonly rebalanceMs: number;
  readonly names: readonly string[];
  readonly pattern: string;
  /** The topics that the pattern matches and the member's token covers. */
  readonly matched: readonly string[];
  /** Further such topics, which are taken. Each heartbeat checks whether they have become free. */
  readonly awaited?: readonly string[] | undefined;
  readonly assignor?: AssignorName | undefined;
  /** Set for a member that uses the classic protocol. */
  readonly classic?: Profile;
}

/** A member's way to its target. It owns the partitions of `assigned` and `revoking`. */
export interface Holding {
  readonly epoch: number;
  /** The epoch that it sent when it got this one. It sends that again if the answer was lost. */
  readonly knownEpoch: number;
  /** It has given up no partition since this epoch. It is the first valid one for the owned partitions that `keptSince` lacks. */
  readonly keptEpoch: number;
  /** The partitions that it got before or after `keptEpoch`, each with the first epoch that is valid for it (KIP-1251). */
  readonly keptSince: ReadonlyMap<number, number>;
  /** While it stays in this epoch, its last report had none of `revoking`, but may have crossed their assignment. */
  readonly disownedEpoch?: number | undefined;
  /** A static member that has left, and whose partitions wait for its return. */
  readonly isAway: boolean;
  readonly assigned: PartitionSet;
  readonly revoking: PartitionSet;
  readonly target: PartitionSet;
}

/** That of a new member. */
export const NO_HOLDING: Holding = {
  epoch: 0,
  knownEpoch: 0,
  keptEpoch: 0,
  keptSince: new Map(),
  isAway: false,
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
  target: NO_PARTITIONS,
};

/** A holding after a change. However a member loses a partition, its epoch so far is fenced for that partition once it has a later one. */
export function holdingAfter(old: Holding, change: Partial<Holding>): Holding {
  const next = { ...old, ...change };
  const lost = old.assigned.difference(next.assigned).union(old.revoking).difference(next.revoking);
  // A holding without an epoch is new, or is being restored with the epochs that it had.
  const gained = old.epoch === 0 ? NO_PARTITIONS : next.assigned.difference(old.assigned);
  if (lost.size + gained.size === 0) return next;
  const keptEpoch = lost.size > 0 ? old.epoch + 1 : next.keptEpoch;
  const keptSince = new Map<number, number>();
  for (const key of old.assigned.union(old.revoking).difference(lost)) {
    const since = old.keptSince.get(key) ?? old.keptEpoch;
    if (since !== keptEpoch) keptSince.set(key, since);
  }
  if (next.epoch > keptEpoch) for (const key of gained) keptSince.set(key, next.epoch);
  return { ...next, keptEpoch, keptSince };
}

/** Whether a member may commit with an epoch. Without partitions, it must have given up none since. */
export function mayCommit(holding: Holding, given: number, partitions: PartitionSet): boolean {
  const { epoch, keptEpoch, keptSince, isAway, assigned, revoking } = holding;
  if (isAway || given > epoch) return false;
  if (given === epoch) return true;
  const isKept = (key: number): boolean =>
    (assigned.has(key) || revoking.has(key)) && given >= (keptSince.get(key) ?? keptEpoch);
  return partitions.size > 0 ? partitions.values().every(isKept) : given >= keptEpoch;
}

const HOLDING_MARK = 255;

/** Whether a stored member uses the classic protocol. */
export const isClassicRow = (row: Uint8Array): boolean => viewOf(row).getUint32(0) !== 0;

/** Whether a stored assignment is a `Holding`. A classic one begins with a small version. */
export const isHoldingRow = (row: Uint8Array): boolean => row[0] === HOLDING_MARK;

/** The statement of a member that uses the classic protocol. */
export function classicStatement(classic: Profile): Statement {
  const { instanceId, clientId, clientHost, sessionMs, rebalanceMs, topics = [] } = classic;
  const names = [...topics].sort();
  return {
    instanceId,
    clientId,
    clientHost,
    sessionMs,
    rebalanceMs,
    names,
    pattern: "",
    matched: [],
    classic,
  };
}

/** A member's statement after a heartbeat, with the matches that it had for the same pattern. */
export function statementAfter(beat: Beat, before: Statement | undefined): Statement {
  const old = beat.epoch === EPOCH.join ? undefined : before;
  const pattern = beat.pattern ?? old?.pattern ?? "";
  return {
    instanceId: before?.instanceId ?? beat.instanceId,
    rackId: beat.rackId ?? old?.rackId,
    clientId: beat.clientId,
    clientHost: beat.clientHost,
    sessionMs: beat.sessionMs,
    rebalanceMs: beat.rebalanceMs ?? old?.rebalanceMs ?? 0,
    names: beat.names ? [...new Set(beat.names)].sort() : (old?.names ?? []),
    pattern,
    matched: pattern === before?.pattern ? before.matched : [],
    awaited: pattern === before?.pattern ? before.awaited : undefined,
    assignor: beat.assignor ?? old?.assignor,
  };
}

/** The stored form of a statement. */
export const encodeStatement = (statement: Statement): Uint8Array =>
  statement.classic?.row ?? marked([0, 0, 0, 0], statement);

/** The reverse of `encodeStatement`. */
export const decodeStatement = (row: Uint8Array, group: string, memberId: string): Statement =>
  isClassicRow(row)
    ? classicStatement(profileOf(row, group, memberId))
    : JSON.parse(decodeText(row.subarray(4)));

/** Owned partitions with their epochs of `keptSince`, or 0. */
type StoredPartitions = readonly [...TopicPartitions, epochs?: readonly number[]];

/** The stored form of a holding. */
export function encodeHolding({ keptSince, ...holding }: Holding): Uint8Array {
  const stored = (set: PartitionSet): readonly StoredPartitions[] =>
    byTopic(set).map(([id, partitions]) =>
      keptSince.size === 0
        ? [id, partitions]
        : [id, partitions, partitions.map((one) => keptSince.get(partitionKey(id, one)) ?? 0)],
    );
  return marked([HOLDING_MARK], {
    ...holding,
    assigned: stored(holding.assigned),
    revoking: stored(holding.revoking),
    target: byTopic(holding.target),
  });
}

/** The reverse of `encodeHolding`. */
export function decodeHolding(row: Uint8Array): Holding {
  const stored = JSON.parse(decodeText(row.subarray(1)));
  const owned: readonly StoredPartitions[] = [...stored.assigned, ...stored.revoking];
  const keptSince = new Map<number, number>();
  for (const [id, partitions, epochs = []] of owned)
    for (const [i, epoch] of epochs.entries())
      if (epoch > 0) keptSince.set(partitionKey(id, partitions[i] ?? 0), epoch);
  return {
    ...stored,
    keptSince,
    assigned: partitionSetOf(stored.assigned),
    revoking: partitionSetOf(stored.revoking),
    target: partitionSetOf(stored.target),
  };
}

function marked(mark: readonly number[], value: object): Uint8Array {
  const json = encodeText(JSON.stringify(value));
  return new ByteWriter(mark.length + json.length).raw(Uint8Array.from(mark)).raw(json).written();
}

/** Partitions by the names of their topics, without those of deleted topics. */
export const namedPartitions = (set: PartitionSet, catalog: Catalog): readonly NamedPartitions[] =>
  byTopic(set).flatMap(([topicId, partitions]) => {
    const topic = catalog.byId(topicId)?.name;
    return topic === undefined ? [] : [{ topic, partitions }];
  });

/** The reverse of `namedPartitions`, without partitions that do not exist. */
export const numberedPartitions = (
  named: readonly NamedPartitions[],
  catalog: Catalog,
): PartitionSet =>
  partitionSetOf(
    named.flatMap(({ topic: name, partitions }): TopicPartitions[] => {
      const topic = catalog.byName(name);
      return topic ? [[topic.id, partitions.filter((one) => one < topic.partitions)]] : [];
    }),
  );

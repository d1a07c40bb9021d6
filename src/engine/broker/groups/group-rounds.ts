// Scans all consumer groups periodically, a batch of them at each timer tick. The leader deletes groups that are no longer
// used: consumers that take a new group name for each run leave an unused group behind every time. By default it deletes
// only those whose readers could not tell, and counts the other idle ones.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { GROUP_HOUR_MS, hourOf, hoursBetween } from "../../../base/model/group-commands.ts";
import { groupStartIn } from "../../../base/model/group-starts.ts";
import { REDRIVE_GROUP } from "../../../base/model/queue.ts";
import { hasName } from "../../../base/model/scopes.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { GroupCommits } from "./group-commits.ts";
import type { KafkaCoordinator } from "./kafka-coordinator.ts";

/** Returns the readable offset range of a partition. */
export type RangeOf = (
  topicId: number,
  partition: number,
) => { readonly startOffset: number; readonly nextOffset: number };

/** The idle groups of one topic that keep their commits. */
interface KeptGroups {
  count: number;
  /** The first few. */
  readonly names: string[];
}

/** Scans consumer groups in rounds, and expires idle ones. */
export class GroupRounds {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #groupCommits: GroupCommits;
  readonly #kafka: KafkaCoordinator;
  readonly #rangeOf: RangeOf;
  readonly #idleHoursMax: number;
  /** Whether an idle group expires whatever its reader would lose or get again. */
  readonly #expiresAny: boolean;
  /** By topic id, as the leader's last scan of each topic has found them. */
  readonly kept = new Map<number, KeptGroups>();
  #keptSoFar: KeptGroups = { count: 0, names: [] };
  /** Ids of the topics that the current scan of consumer groups has not finished. */
  #topicIds: number[] = [];
  /** Name of the last consumer group scanned. The next tick continues after this name. */
  #after: Uint8Array | undefined;
  #lastRoundMs = Number.NEGATIVE_INFINITY;
  /** Number of idle consumer groups that expired while this node was the leader, counted per partition. */
  expired = 0;
  /** The current hour by the log's clock, cached at each timer tick so that consume requests need not read the clock. */
  #hour: number;

  /** @param idleMsMax See `ControlLimits.groupIdleMsMax`. */
  constructor(
    replica: Replica,
    groupCommits: GroupCommits,
    kafka: KafkaCoordinator,
    rangeOf: RangeOf,
    idleMsMax: number | undefined,
    tuning: BrokerTuning,
  ) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#groupCommits = groupCommits;
    this.#kafka = kafka;
    this.#hour = hourOf(replica.time.now());
    this.#idleHoursMax = Math.ceil((idleMsMax ?? tuning.groupIdleMs) / GROUP_HOUR_MS);
    this.#expiresAny = idleMsMax !== undefined;
    this.#rangeOf = rangeOf;
  }

  /** Marks a consumer group as active because a consumer reads under its name. The activity is written to the log only a few times per idle timeout. */
  used(topicId: number, partition: number, group: Uint8Array): void {
    const replica = this.#replica;
    if (this.#idleHoursMax === 0 || !replica.isLeading) return;
    const last = replica.state.groups.hourOf(topicId, partition, group);
    const renewedAfter = Math.max(1, Math.floor(this.#idleHoursMax / 8));
    if (last > 0 && hoursBetween(last, this.#hour) < renewedAfter) return;
    if (this.#groupCommits.isUnderWay(topicId, partition, group)) return;
    if (replica.gate.refusal !== undefined || replica.log.isFull) return;
    this.#groupCommits.renew(topicId, partition, group);
  }

  /** Continues the scan for idle consumer groups with the next batch of groups. */
  tick(): void {
    const replica = this.#replica;
    const { groupRoundMs, groupsPerCheckMax } = this.#tuning;
    const { state } = replica;
    this.#hour = hourOf(replica.time.now());
    state.groups.sweep(groupsPerCheckMax);
    if (this.#topicIds.length === 0) {
      const nowMs = replica.clock.monotonicMs();
      if (nowMs - this.#lastRoundMs < groupRoundMs) return;
      this.#lastRoundMs = nowMs;
      for (const id of this.kept.keys()) if (state.groups.sizeOf(id) === 0) this.kept.delete(id);
      this.#topicIds = state.groups.topicIds();
    }
    let left = groupsPerCheckMax;
    while (left > 0) {
      const topicId = this.#topicIds[0];
      if (topicId === undefined) return;
      left -= this.#check(topicId, left);
    }
  }

  /** Scans `max` (consumer group, partition) pairs of a topic, or a few more to finish the last group. Returns the number scanned. */
  #check(topicId: number, max: number): number {
    const { state } = this.#replica;
    const hour = this.#hour;
    const mayEnd =
      this.#idleHoursMax > 0 && this.#replica.isLeading && this.#replica.gate.refusal === undefined;
    const idle: { readonly name: Uint8Array; readonly partitions: number[] }[] = [];
    let examined = 0;
    let name: Uint8Array | undefined;
    let partitions: number[] = [];
    let isIdle = false;
    let isNeeded = false;
    let hasMembers = false;
    const inUse: { readonly name: Uint8Array; readonly partition: number }[] = [];
    const finish = (): void => {
      if (name === undefined || !isIdle) return;
      isNeeded ||= !this.#expiresAny && this.#needsStarts(topicId, name);
      if (!isNeeded) idle.push({ name, partitions });
      else if (this.#keptSoFar.count++ < this.#tuning.idleGroupsNamed)
        this.#keptSoFar.names.push(decodeText(name));
    };
    const unknown: { readonly name: Uint8Array; readonly partition: number }[] = [];
    const topic = state.byId(topicId)?.name ?? "";
    let isOver = true;
    for (const slot of state.groups.slots(topicId, this.#after)) {
      if (name === undefined || Buffer.compare(name, slot.name) !== 0) {
        finish();
        if (examined >= max) {
          isOver = false;
          break;
        }
        name = slot.name.slice();
        partitions = [];
        isNeeded = false;
        const text = decodeText(name);
        // Kafka's members read without naming their group, so their heartbeats count as its use.
        hasMembers = this.#kafka
          .namesakes(text)
          .some(
            ({ group, scope }) => !group.isVacant && (hasName(scope, topic) || group.reads(topic)),
          );
        // The progress of redrives must not expire: they are rare, and would send old letters again.
        isIdle = mayEnd && !hasMembers && text !== REDRIVE_GROUP;
      }
      examined += 1;
      partitions.push(slot.partition);
      if (hasMembers) inUse.push({ name, partition: slot.partition });
      if (slot.hour === 0) unknown.push({ name, partition: slot.partition });
      isIdle &&= slot.hour > 0 && hoursBetween(slot.hour, hour) >= this.#idleHoursMax;
      isNeeded ||= isIdle && !this.#expiresAny && this.#isNeeded(topicId, slot);
    }
    if (isOver) {
      finish();
      if (this.#keptSoFar.count > 0) this.kept.set(topicId, this.#keptSoFar);
      else this.kept.delete(topicId);
      this.#keptSoFar = { count: 0, names: [] };
      this.#topicIds.shift();
      this.#after = undefined;
    } else this.#after = name;
    // Ayder 0.1.0 did not store when a consumer group was last used, so such a group's idle time begins now.
    for (const one of unknown) state.groups.setHour(topicId, one.partition, one.name, hour);
    if (unknown.length > 0) state.touch(topicId);
    for (const one of inUse) this.used(topicId, one.partition, one.name);
    const groups = idle.filter(({ name, partitions }) =>
      this.#end(topicId, name, partitions),
    ).length;
    if (groups > 0) {
      const topic = state.byId(topicId)?.name ?? "";
      this.#replica.logger.info("groups_expired", { topic, groups });
    }
    return Math.max(1, examined);
  }

  /** Whether a reader without this commit would get records again, or would not be told of those that it has lost. */
  #isNeeded(
    topicId: number,
    {
      partition,
      committedOffset,
    }: { readonly partition: number; readonly committedOffset: number },
  ): boolean {
    const topic = this.#replica.state.byId(topicId);
    const { startOffset, nextOffset } = this.#rangeOf(topicId, partition);
    if (topic?.mode !== "sealed") return startOffset < nextOffset;
    return Math.min(startOffset, committedOffset + 1) < (topic.reservedOffset[partition] ?? 0);
  }

  /** Like `#isNeeded`, for the partitions in which a group has no commit. */
  #needsStarts(topicId: number, group: Uint8Array): boolean {
    const { state } = this.#replica;
    const starts = state.groupStarts.get(topicId, group);
    if (starts === undefined) return false;
    const isNeeded = (end: number, partition: number): boolean =>
      !state.groups.has(topicId, partition, group) && groupStartIn(starts, partition) < end;
    return state.byId(topicId)?.reservedOffset.some(isNeeded) ?? false;
  }

  /** Deletes an idle consumer group. Returns false if a consumer has just used the group again, or an open transaction does. */
  #end(topicId: number, group: Uint8Array, partitions: readonly number[]): boolean {
    const commits = this.#groupCommits;
    const name = decodeText(group);
    const places = partitions.map((partition) => ({ topicId, partition, group: name }));
    const isUsed = places.some(
      (place) => commits.isUnderWay(topicId, place.partition, group) || commits.isHeld(place),
    );
    if (isUsed) return false;
    commits.delete(group, places);
    this.expired += partitions.length;
    return true;
  }
}

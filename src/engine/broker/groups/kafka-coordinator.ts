// All of Kafka's groups, during one time as the leader. Pure, like the groups. A new leader restores them from the log. A group
// changes to the consumer protocol with the first member that uses it, and back after the last one. Groups are known by their
// full names (`model/scopes.ts`).

import { fail, type Result } from "../../../base/lib/result.ts";
import { GROUP_KIND } from "../../../base/model/group-rows.ts";
import { KEYED_NO_TOPIC } from "../../../base/model/keyed-commands.ts";
import { partsOfName, type Scope } from "../../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import { ClassicGroup } from "./classic-group.ts";
import type { Candidate } from "./classic-member.ts";
import type { Answer, GroupError, Joined } from "./classic-protocol.ts";
import { ConsumerGroup, type ConsumerTuning } from "./consumer-group.ts";
import {
  type Allowance,
  type Beat,
  type Beaten,
  EPOCH,
  isClassicRow,
  isHoldingRow,
} from "./consumer-member.ts";
import { CONSUMER_TYPE } from "./consumer-protocol.ts";
import type { LoadedGroup } from "./group-store.ts";
import { GroupTotals } from "./group-totals.ts";
import type { Catalog } from "./partition-sets.ts";

/** A group of either protocol. */
export type KafkaGroup = ClassicGroup | ConsumerGroup;

/** One of the groups that have the same plain name. */
export interface Namesake {
  /** Its full name. */
  readonly id: string;
  readonly scope: Scope;
  /** Whether no token or user has that scope any more. */
  readonly isOrphan: boolean;
  readonly group: KafkaGroup;
}

/** The assignors of Kafka's clients. Others, like that of Kafka Streams, send their members data that the leader cannot compute. */
const PLAIN_ASSIGNORS = new Set(["", "range", "roundrobin", "sticky", "cooperative-sticky"]);

/** What the coordinator needs of its surroundings. */
interface Host {
  /** Called whenever the image of a group may have changed. */
  changed(name: string): void;
  hasPositions(name: string): boolean;
  readonly catalog: Catalog;
  readonly shares: Shares;
}

/** Holds the Kafka groups that have members, and for a while those that had some. */
export class KafkaCoordinator {
  readonly #tuning: ConsumerTuning;
  readonly #host: Host;
  readonly totals: GroupTotals;
  readonly #active = new Map<string, KafkaGroup>();
  /**
   * Oldest first. Tools expect to list and delete a group that has just ended, even if it has committed nothing. A group with
   * positions stays, so that its generation does.
   */
  readonly #vacant = new Map<string, { readonly group: KafkaGroup; readonly untilMs: number }>();
  readonly #vacancies: SharedLimit;
  /** The full names of the groups of both kinds, by their plain name. */
  readonly #namesakes = new Map<string, Set<string>>();
  /** Groups in which the search of a pattern may be unfinished, in the order of their turns. */
  readonly #searching = new Set<string>();
  #searchMs = 0;
  #scanMs = 0;

  constructor(tuning: ConsumerTuning, host: Host) {
    this.#tuning = tuning;
    this.#host = host;
    this.totals = new GroupTotals(host.shares, tuning.membersBytesMax);
    this.#vacancies = host.shares.limit({
      name: "empty_groups",
      max: tuning.emptyGroupsMax,
      isRolling: true,
      total: () => this.#vacant.size,
      parts: () => this.#vacant.keys().map((name) => [this.scopeOf(name), 1]),
    });
  }

  /** The scope in a group's full name. */
  scopeOf(name: string): Scope {
    return this.#host.shares.restored(partsOfName(name).stored);
  }

  /** The topics that the groups of a scope may read. */
  topicsOf(scope: Scope): Scope {
    return this.#host.shares.topicsOf(scope);
  }

  /** The groups of all scopes that have a plain name. */
  namesakes(plain: string): readonly Namesake[] {
    return [...(this.#namesakes.get(plain) ?? [])].flatMap((id) => {
      const group = this.group(id);
      const scope = this.scopeOf(id);
      const isOrphan = !this.#host.shares.isConfigured(scope);
      return group === undefined ? [] : { id, scope, isOrphan, group };
    });
  }

  /** As `ClassicGroup.restore`. */
  restore(loaded: LoadedGroup, nowMs: number): void {
    const isClassic = loaded.kind === GROUP_KIND.classic;
    const group = isClassic ? this.#create(loaded.group) : this.#createConsumer(loaded.group);
    // A change of protocol that is committed in part can leave rows of members that have gone.
    const members = loaded.members.filter(({ state }) => !isClassic || isClassicRow(state));
    group.restore({ ...loaded, members }, nowMs);
    this.#keep(loaded.group, group, nowMs);
  }

  #keep(name: string, group: KafkaGroup, nowMs: number): void {
    const plain = partsOfName(name).name;
    this.#namesakes.set(plain, (this.#namesakes.get(plain) ?? new Set<string>()).add(name));
    this.#vacant.delete(name);
    if (group.isVacant) this.#vacate(name, group, nowMs);
    else this.#active.set(name, group);
  }

  #createConsumer(name: string): ConsumerGroup {
    const host = this.#host;
    const account = this.totals.accountOf(this.scopeOf(name));
    return new ConsumerGroup(this.#tuning, account, host.catalog, () => host.changed(name));
  }

  #create(name: string): ClassicGroup {
    const account = this.totals.accountOf(this.scopeOf(name));
    return new ClassicGroup(this.#tuning, account, () => this.#host.changed(name));
  }

  #vacate(name: string, group: KafkaGroup, nowMs: number): void {
    this.#active.delete(name);
    this.#vacant.delete(name);
    this.#vacant.set(name, { group, untilMs: nowMs + this.#tuning.emptyGroupMs });
  }

  /** Number of groups with members. */
  get size(): number {
    return this.#active.size;
  }

  group(name: string): KafkaGroup | undefined {
    return this.#active.get(name) ?? this.#vacant.get(name)?.group;
  }

  names(): readonly string[] {
    return [...this.#active.keys(), ...this.#vacant.keys()];
  }

  /** As `ClassicGroup.join`. The first member creates the group. */
  join(candidate: Candidate, hasRoom: boolean, nowMs: number, answer: Answer<Joined>): void {
    const name = candidate.group;
    if (this.group(name)?.isVacant) this.#downgrade(name, nowMs);
    const known = this.group(name);
    if (known === undefined && candidate.memberId !== "") {
      answer(fail("unknownMemberId"));
      return;
    }
    const group = known ?? this.#create(name);
    group.join(candidate, hasRoom, nowMs, answer);
    if (!group.isVacant) this.#keep(name, group, nowMs);
  }

  /** As `ConsumerGroup.beat`. The first member creates the group, or takes it over from the classic protocol. */
  beat(beat: Beat, allowance: Allowance, nowMs: number): Result<Beaten, GroupError> {
    const name = beat.group;
    const known = this.group(name);
    const isConsumer = known?.type === "consumer";
    if (!isConsumer && beat.epoch !== EPOCH.join) return fail("unknownMemberId");
    const group = isConsumer ? known : this.#upgrade(name, known, nowMs);
    if (group === undefined) return fail("groupIdNotFound");
    const answer = group.beat(beat, allowance, nowMs);
    // A refused join leaves no group behind, and no empty one changes its protocol.
    if (answer.ok || !group.isVacant) this.#keep(name, group, nowMs);
    if (group.isSearching(beat)) this.#searching.add(name);
    return answer;
  }

  /** Undefined: the members of the classic group are not plain consumers. */
  #upgrade(name: string, old: ClassicGroup | undefined, nowMs: number): ConsumerGroup | undefined {
    const members = old?.image()?.members ?? [];
    const isPlain =
      old === undefined ||
      old.state === "Empty" ||
      (old.protocolType === CONSUMER_TYPE &&
        PLAIN_ASSIGNORS.has(old.protocol) &&
        old.members().every(({ topics, assignment }) => topics && !isHoldingRow(assignment)));
    if (!isPlain) return undefined;
    old?.end("rebalanceInProgress");
    const group = this.#createConsumer(name);
    group.adopt(name, old?.generation ?? 0, members, nowMs);
    return group;
  }

  /** Makes a group classic again, if it is ready for that. */
  #downgrade(name: string, nowMs: number): void {
    const group = this.group(name);
    const image = group?.type === "consumer" ? group.classicImage() : undefined;
    if (image === undefined) return;
    group?.end("rebalanceInProgress");
    this.restore({ ...image, topicId: KEYED_NO_TOPIC, group: name, isWhole: true }, nowMs);
    this.#host.changed(name);
  }

  /** Forgets a group, if it has no members. */
  forget(name: string): void {
    if (this.#active.get(name)?.isVacant) this.#active.delete(name);
    this.#vacant.delete(name);
    this.#host.changed(name);
    if (this.#active.has(name)) return;
    const plain = partsOfName(name).name;
    const namesakes = this.#namesakes.get(plain);
    namesakes?.delete(name);
    if (namesakes?.size === 0) this.#namesakes.delete(plain);
  }

  /** Forgets a group that has neither members nor positions. */
  forgetUnused(name: string): void {
    if (this.group(name)?.isVacant && !this.#host.hasPositions(name)) this.forget(name);
  }

  tick(nowMs: number): void {
    if (nowMs < this.#scanMs) return;
    this.#scanMs = nowMs + this.#tuning.sessionScanMs;
    for (const [name, group] of this.#active) {
      group.tick(nowMs);
      if (group.isVacant) this.#vacate(name, group, nowMs);
      else this.#downgrade(name, nowMs);
    }
    this.#searchOn(nowMs);
    for (const name of this.#vacancies.surplus(this.#vacant.keys(), (one) => this.scopeOf(one)))
      this.forget(name);
    let checks = 0;
    for (const [name, { group, untilMs }] of this.#vacant) {
      if (untilMs > nowMs || ++checks > this.#tuning.emptyGroupsPerScan) break;
      if (this.#host.hasPositions(name)) this.#vacate(name, group, nowMs);
      else this.forget(name);
    }
  }

  /** One step for all groups together, so that no number of patterns can occupy the leader. */
  #searchOn(nowMs: number): void {
    if (nowMs < this.#searchMs) return;
    this.#searchMs = nowMs + this.#tuning.patternPauseMs;
    for (const name of this.#searching) {
      const group = this.#active.get(name);
      this.#searching.delete(name);
      if (group?.type !== "consumer" || !group.searchOn(nowMs)) continue;
      this.#searching.add(name);
      return;
    }
  }

  /** Forgets all groups, because this node is no longer the leader. Requests that wait get `notCoordinator`. */
  end(): void {
    for (const group of this.#active.values()) group.end("notCoordinator");
    this.#active.clear();
    this.#vacant.clear();
    this.#namesakes.clear();
    this.#searching.clear();
  }
}

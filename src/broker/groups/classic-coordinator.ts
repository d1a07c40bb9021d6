// All groups of Kafka's classic protocol, during one time as the leader. Pure, like `ClassicGroup`. A new leader restores them
// from the log.

import { fail } from "../../lib/result.ts";
import { ClassicGroup, type ClassicTuning, type Totals } from "./classic-group.ts";
import type { Candidate } from "./classic-member.ts";
import type { Answer, Joined } from "./classic-protocol.ts";
import type { LoadedGroup } from "./group-store.ts";

/** What the coordinator needs of its surroundings. */
interface Host {
  /** Called whenever the image of a group may have changed. */
  changed(name: string): void;
  hasPositions(name: string): boolean;
}

/** Holds the Kafka groups that have members, and for a while those that had some. */
export class ClassicCoordinator {
  readonly #tuning: ClassicTuning;
  readonly #host: Host;
  readonly #totals: Totals = { members: 0, bytes: 0, rebalances: 0 };
  readonly #active = new Map<string, ClassicGroup>();
  /**
   * Oldest first. Tools expect to list and delete a group that has just ended, even if it has committed nothing. A group with
   * positions stays, so that its generation does.
   */
  readonly #vacant = new Map<string, { readonly group: ClassicGroup; readonly untilMs: number }>();
  #scanMs = 0;

  constructor(tuning: ClassicTuning, host: Host) {
    this.#tuning = tuning;
    this.#host = host;
  }

  /** As `ClassicGroup.restore`. */
  restore(loaded: LoadedGroup, nowMs: number): void {
    const group = this.#create(loaded.group);
    group.restore(loaded, nowMs);
    if (group.isVacant) this.#vacate(loaded.group, group, nowMs);
    else this.#active.set(loaded.group, group);
  }

  #create(name: string): ClassicGroup {
    return new ClassicGroup(this.#tuning, this.#totals, () => this.#host.changed(name));
  }

  #vacate(name: string, group: ClassicGroup, nowMs: number): void {
    this.#active.delete(name);
    this.#vacant.delete(name);
    this.#vacant.set(name, { group, untilMs: nowMs + this.#tuning.emptyGroupMs });
  }

  get totals(): Readonly<Totals> {
    return this.#totals;
  }

  /** Number of groups with members. */
  get size(): number {
    return this.#active.size;
  }

  group(name: string): ClassicGroup | undefined {
    return this.#active.get(name) ?? this.#vacant.get(name)?.group;
  }

  names(): readonly string[] {
    return [...this.#active.keys(), ...this.#vacant.keys()];
  }

  /** As `ClassicGroup.join`. The first member creates the group. */
  join(candidate: Candidate, hasRoom: boolean, nowMs: number, answer: Answer<Joined>): void {
    const name = candidate.group;
    const known = this.group(name);
    if (known === undefined && candidate.memberId !== "") {
      answer(fail("unknownMemberId"));
      return;
    }
    const group = known ?? this.#create(name);
    group.join(candidate, hasRoom, nowMs, answer);
    if (group.isVacant) return;
    this.#vacant.delete(name);
    this.#active.set(name, group);
  }

  /** Forgets a group, if it has no members. */
  forget(name: string): void {
    if (this.#active.get(name)?.isVacant) this.#active.delete(name);
    this.#vacant.delete(name);
    this.#host.changed(name);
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
    }
    let looks = 0;
    for (const [name, { group, untilMs }] of this.#vacant) {
      const isOneTooMany = this.#vacant.size > this.#tuning.emptyGroupsMax;
      if (!isOneTooMany && (untilMs > nowMs || ++looks > this.#tuning.emptyGroupsPerScan)) break;
      if (isOneTooMany || !this.#host.hasPositions(name)) this.forget(name);
      else this.#vacate(name, group, nowMs);
    }
  }

  /** Forgets all groups, because this node is no longer the leader. Requests that wait get `notCoordinator`. */
  end(): void {
    for (const group of this.#active.values()) group.end();
    this.#active.clear();
    this.#vacant.clear();
  }
}

// Members join, work, leave and time out at random. No partition is in two hands, and the shares become even with few moves.

import { expect, test } from "bun:test";
import {
  Coordinator,
  type MemberAssignment,
} from "../../../../src/engine/broker/groups/coordinator.ts";
import { Prng } from "../../../support/prng.ts";
import { seeds } from "../../../support/seeded.ts";

const SESSION_MS = 100;

function begun(term = 1) {
  const coordinator = new Coordinator(() => undefined);
  coordinator.begin(term, 0);
  const join = (member: string, nowMs = 0) =>
    coordinator.join({ topicId: 1, group: "g", member, sessionMs: SESSION_MS }, nowMs);
  const ask = (member: string, partitions: number, nowMs = 0) =>
    coordinator.assignment(join(member, nowMs), partitions, nowMs, 0) as MemberAssignment;
  return { coordinator, join, ask };
}

test("a partition is in one hand, and only that hand can commit it", () => {
  for (const seed of seeds(200)) {
    const prng = new Prng(seed);
    const { coordinator, ask } = begun();
    const pages = new Map<string, MemberAssignment & { endMs: number }>();
    const given: (MemberAssignment & { member: string })[] = [];
    let partitions = 1 + prng.below(9);
    for (let nowMs = 0; nowMs < 1500; nowMs += prng.below(25)) {
      coordinator.tick(nowMs);
      for (const [member, { endMs }] of pages) if (endMs <= nowMs) pages.delete(member);
      const member = `m${prng.below(5)}`;
      if (prng.chance(0.02)) partitions += 1;
      if (prng.chance(0.1)) {
        expect(coordinator.leave(1, "g", member)).toBe(pages.delete(member));
      } else {
        const share = ask(member, partitions, nowMs);
        pages.set(member, { ...share, endMs: nowMs + SESSION_MS });
        given.push({ ...share, member });
      }

      const inHands = [...pages.values()].flatMap((page) => page.partitions);
      expect(new Set(inHands).size, `seed ${seed}`).toBe(inHands.length);
      expect(coordinator.size).toBe(pages.size);
      for (const [name, page] of pages)
        expect(coordinator.holds(1, "g", name, page.generation, page.partitions)).toBeTrue();
      const at = prng.below(Math.max(1, given.length));
      const old = given[at];
      for (const partition of old?.partitions ?? []) {
        const hasMoved = given
          .slice(at)
          .some((later) => later.member !== old?.member && later.partitions.includes(partition));
        if (hasMoved)
          expect(
            coordinator.holds(1, "g", old?.member ?? "", old?.generation ?? 0, [partition]),
          ).toBeFalse();
      }
    }
  }
});

test.each([1, 5, 8, 64])(
  "%d partitions are shared evenly, and a new member takes only its own share",
  (partitions) => {
    const { ask } = begun();
    let owners: string[] = [];
    for (let count = 1; count <= 9; count++) {
      const names = Array.from({ length: count }, (_, i) => `m${i}`);
      const round = () => names.map((name) => ask(name, partitions).partitions);
      round();
      round();

      const shares = round();

      const sizes = shares.map(({ length }) => length);
      expect(shares.flat()).toHaveLength(partitions);
      expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThanOrEqual(1);
      const next = Array.from(
        { length: partitions },
        (_, p) => names[shares.findIndex((share) => share.includes(p))] ?? "",
      );
      expect(next.filter((owner, p) => owner !== owners[p])).toHaveLength(sizes.at(-1) ?? 0);
      owners = next;
    }
  },
);

test("a request that still waits gets nothing once its member has asked again or left", () => {
  const { coordinator, join } = begun();
  const [old, next] = [join("a"), join("a")];

  expect(coordinator.assignment(old, 2, 0, 0)).toBeUndefined();
  expect(coordinator.assignment(next, 2, 0, 5000)?.partitions).toEqual([0, 1]);
  coordinator.tick(4000);
  expect(coordinator.leave(1, "g", "a")).toBeTrue();
  expect(coordinator.assignment(next, 2, 0, 0)).toBeUndefined();
});

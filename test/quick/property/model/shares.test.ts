// Scopes as sets of topics, and their shares of a table.

import { expect, test } from "bun:test";
import {
  covers,
  hasName,
  intersection,
  overlap,
  scopeOf,
} from "../../../../src/base/model/scopes.ts";
import { Shares, Tally } from "../../../../src/base/model/shares.ts";
import { Prng } from "../../../support/prng.ts";
import { seeds } from "../../../support/seeded.ts";

const WORDS = ["a", "b", "aa", "ab", "ba"];
/** Enough names to tell any two drawn scopes apart. */
const NAMES = [...WORDS.flatMap((word) => [word, `${word}z`]), "z"];

test("scopes compare as the sets of their topics do", () => {
  const prng = new Prng(1);
  const patterns = () =>
    prng.chance(0.05)
      ? undefined
      : Array.from(
          { length: 1 + prng.below(3) },
          () => `${WORDS[prng.below(WORDS.length)]}${prng.chance(0.5) ? "*" : ""}`,
        );
  const namesOf = (given: string[] | undefined) =>
    NAMES.filter((name) => given?.some((one) => new Bun.Glob(one).match(name)) ?? true);
  for (let i = 0; i < 2000; i++) {
    const given = [patterns(), patterns()];
    const [one, other] = given.map(scopeOf) as [string, string];
    const [ofOne, ofOther] = given.map(namesOf) as [string[], string[]];

    expect(NAMES.filter((name) => hasName(one, name))).toEqual(ofOne);
    expect(one === other).toBe(`${ofOne}` === `${ofOther}`);
    expect(covers(one, other)).toBe(ofOther.every((name) => ofOne.includes(name)));
    expect(NAMES.filter((name) => hasName(intersection(one, other), name))).toEqual(
      ofOther.filter((name) => ofOne.includes(name)),
    );
    expect(overlap(one, other)).toBe(ofOther.some((name) => ofOne.includes(name)));
  }
});

test("a topic counts for its team, also beside a wider token and one for the topics of two teams", () => {
  const shares = new Shares(["", "a.orders+b.t", "a.*", "b.*", "c.*", "c.x"]);

  const names = ["a.orders", "b.t", "c.x", "c.y", "d"];
  expect(names.map((name) => shares.ownerOfName(name))).toEqual(["a.*", "b.*", "c.x", "c.*", ""]);
  const scopes = ["a.signed*", "a.orders+b.t", "*x"];
  expect(scopes.map((scope) => shares.ownerOf(scope))).toEqual(["a.*", "a.orders+b.t", ""]);
});

test("one scope may fill a table, each other keeps its reserve, and all stay within a quarter more", () => {
  for (const seed of seeds(200)) {
    const prng = new Prng(seed);
    const shares = new Shares(Array.from({ length: 1 + prng.below(7) }, (_, i) => `t${i}.*`));
    const { scopes } = shares;
    const tally = new Tally();
    const max = 1120;
    const limit = shares.limit({ name: "things", max, ...tally });
    expect(limit.freeFor("t0.*")).toBe(max);
    for (let step = 0; step < 300; step++) {
      const scope = scopes[prng.below(scopes.length)] as string;
      const own = limit.usage().get(scope) ?? 0;
      const amount = prng.chance(0.15)
        ? -prng.below(own + 1)
        : 1 + prng.below(prng.chance(0.2) ? 600 : 20);
      const fits = amount <= 0 || limit.fits(scope, amount);

      if (own + amount <= limit.reserve) expect(fits).toBe(true);
      if (fits) tally.add(scope, amount);
      expect(tally.total()).toBeLessThanOrEqual(1.25 * max + scopes.length);
    }
  }
});

test("without scopes a limit is as it is given, and a reload that replaces scopes does not raise it again and again", () => {
  const shares = new Shares();
  const tally = new Tally();
  const limit = shares.limit({ name: "things", max: 160, setting: "RF_THINGS", ...tally });
  tally.add("", 160);
  expect(limit.fits("a")).toBe(false);

  for (let i = 0; i < 100; i++) {
    shares.configure([`t${i}`]);
    tally.add(`t${i}`, Math.max(0, limit.freeFor(`t${i}`)));
  }

  expect(tally.total()).toBe(180);
  expect(limit.heaviest()).toBe("");
  expect(limit.refused("t99").fields).toEqual({
    limit: "things",
    max: 160,
    scope: "t99",
    setting: "RF_THINGS",
  });
});

test("scopes are ranked by how many others overlap and cover them", () => {
  const prng = new Prng(2);
  const pattern = () => `${WORDS[prng.below(WORDS.length)]}${prng.chance(0.5) ? "*" : ""}`;
  for (let run = 0; run < 300; run++) {
    const drawn = Array.from({ length: 8 }, () =>
      scopeOf(Array.from({ length: 1 + prng.below(3) }, pattern)),
    );
    const scopes = [...new Set(drawn)].sort();
    const count = (isMet: (other: string) => boolean) => scopes.filter(isMet).length;
    const ranked = scopes.toSorted(
      (one, other) =>
        count((it) => overlap(one, it)) - count((it) => overlap(other, it)) ||
        count((it) => covers(it, other)) - count((it) => covers(it, one)),
    );

    expect(new Shares(drawn).scopes).toEqual([...ranked, ""]);
  }
});

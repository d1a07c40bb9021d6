// Every spelling of a random instant is read as that instant, and damaged spellings never throw.

import { expect, test } from "bun:test";
import { otherUnitRule } from "../../../../src/base/lib/text/time-number.ts";
import {
  isAmbiguousDate,
  nanosInText,
  pastTimeIn,
  timeInDigits,
  timeInText,
} from "../../../../src/base/lib/text/time-text.ts";
import { Prng } from "../../../support/prng.ts";
import { seeds } from "../../../support/seeded.ts";

const pad = (number: number): string => String(number).padStart(2, "0");

/** Spellings of a whole second, in a time zone that is `minutes` ahead of UTC. */
function spellings(ms: number, minutes: number): readonly string[] {
  const local = new Date(ms + minutes * 60_000);
  const iso = local.toISOString().slice(0, 19);
  const hours = `${minutes < 0 ? "-" : "+"}${pad(Math.floor(Math.abs(minutes) / 60))}`;
  const rest = pad(Math.abs(minutes) % 60);
  const [, day, month, year, clock] = local.toUTCString().split(" ");
  return [
    `${iso}${hours}:${rest}`,
    `${iso.replace("T", " ")}.000 ${hours}${rest}`,
    `${iso.replaceAll(/[-:]/g, "")}${hours}${rest}`,
    local.toUTCString().replace("GMT", hours + rest),
    `${day}/${month}/${year}:${clock} ${hours}${rest}`,
    new Date(ms).toISOString().slice(0, 19),
  ];
}

test.each(seeds(3))("all spellings of an instant agree, seed %d", (seed) => {
  const random = new Prng(seed);
  for (let i = 0; i < 500; i++) {
    const ms =
      Date.UTC(1900, 0, 1) + random.below(109_000) * 86_400_000 + random.below(86_400) * 1000;
    for (const text of spellings(ms, (random.below(105) - 48) * 15)) {
      expect([text, pastTimeIn(text)]).toEqual([text, { atMs: ms }]);
      const at = random.below(text.length);
      const damaged =
        text.slice(0, at) + "09-:+., TZ"[random.below(10)] + text.slice(at + random.below(3));
      const [read, nanos] = [timeInText(damaged), nanosInText(damaged)];
      expect(nanos === undefined).toBe(read === undefined);
      if (read !== undefined)
        expect(Math.floor(Number((nanos as bigint) - BigInt(read) * 1_000_000n) / 1e6)).toBe(0);
    }
    const iso = new Date(ms).toISOString().slice(0, 19);
    const fraction = random.below(1e9);
    expect(nanosInText(`${iso}.${String(fraction).padStart(9, "0")}Z`)).toBe(
      BigInt(ms) * 1_000_000n + BigInt(fraction),
    );
    expect(timeInDigits(Number(iso.replaceAll(/\D/g, "")))).toBe(ms);
    const [year, month, day] = iso.split(/\D/);
    for (const text of [`${day}/${month}/${year}`, `${month}.${day}.${year} 10:00`])
      expect([text, pastTimeIn(text), isAmbiguousDate(text)]).toEqual([text, undefined, true]);
  }
});

test.each([
  [1_714_557_600, "seconds"],
  [1_714_557_600_000_000, "microseconds"],
  [20_240_501, "a date"],
  [20_240_501_100_000, "a date"],
])("%d in place of milliseconds looks like %s", (number, what) => {
  expect(otherUnitRule(number)).toEndWith(`looks like ${what}`);
});

test.each([-1, 0, 5000, 1_714_557_600_000, Date.UTC(9999, 11, 31)])(
  "%p passes as milliseconds",
  (number) => {
    expect(otherUnitRule(number)).toBeUndefined();
  },
);

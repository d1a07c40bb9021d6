// Durations and sizes: a text that is composed of units is read as their sum, and any other text is refused.

import { expect, test } from "bun:test";
import { durationMs } from "../../../../src/base/lib/text/duration.ts";
import { sizeBytes } from "../../../../src/base/lib/text/size.ts";
import { Prng } from "../../../support/prng.ts";

const SEED = 20_240_501;
const TIMES = Object.entries({ d: 86_400_000, H: 3_600_000, m: 60_000, " seconds": 1000, ms: 1 });
const SIZES = Object.entries({
  B: 1,
  kB: 1e3,
  KiB: 1024,
  mb: 1e6,
  " MiB": 2 ** 20,
  Gi: 2 ** 30,
  TB: 1e12,
});

test(`durations and sizes equal the numbers from which they were written, seed ${SEED}`, () => {
  const prng = new Prng(SEED);
  for (let round = 0; round < 500; round++) {
    let [text, sumMs] = ["", 0];
    for (const [unit, ms] of TIMES.filter(() => prng.chance(0.5))) {
      const count = prng.below(1000);
      text += `${count}${unit}${prng.chance(0.5) ? " " : ""}`;
      sumMs += count * ms;
    }
    expect(durationMs(text)).toBe(text === "" ? undefined : sumMs);
    const count = prng.below(1000);
    for (const [unit, bytes] of SIZES) expect(sizeBytes(`${count}${unit}`)).toBe(count * bytes);
  }
});

test.each(["", "5", "1M", "-1h", "1h30", "30m1h", "1,5h", "0.1ms", "1h!", "1,5GB", "64K"])(
  "%p is neither a duration nor a size",
  (text) => expect([durationMs(text), sizeBytes(text)]).toEqual([undefined, undefined]),
);

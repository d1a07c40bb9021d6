// The ways in which a file of a stopped node gets damaged.

import type { Files } from "../../../src/engine/log/mod.ts";
import type { Prng } from "../prng.ts";

const KINDS = [
  "log",
  "log",
  "newest",
  "newest",
  "newest",
  "archive",
  "archive",
  "index",
  "delta",
  "base",
  "copy",
  "small",
];

const kindOf = (name: string): string => /^\d+\.([a-z]+)/.exec(name)?.[1] ?? "small";

/** The bytes of a file. */
export function bytesIn(files: Files, name: string): Buffer {
  const bytes = Buffer.alloc(files.size(name) ?? 0);
  files.read(name, 0, bytes);
  return bytes;
}

/** Flips a bit in a drawn file, zeroes a sector of it, cuts it or removes it. Returns what it has done. */
export function hurt(files: Files, prng: Prng): string {
  const names = files
    .list()
    .filter((name) => /^(\d|manifest|meta|state)/.test(name))
    .sort();
  const kind = KINDS[prng.below(KINDS.length)];
  const logs = names.filter((name) => kindOf(name) === "log");
  const some = kind === "newest" ? logs.slice(-3) : names.filter((name) => kindOf(name) === kind);
  if (some.length === 0) return hurt(files, prng);
  const name = some[prng.below(some.length)] ?? "";
  const bytes = bytesIn(files, name);
  // Most of a new segment, and of any header page, is zeros.
  const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
  const from = end > 4096 && prng.chance(0.9) && kind !== "small" ? 4096 : 0;
  const at = from + prng.below(Math.max(1, end - from));
  const how = ["flip", "flip", "zero", "cut", "remove"][prng.below(5)];
  const sector = at - (at % 512);
  if (how === "flip") files.write(name, at, Uint8Array.of((bytes[at] ?? 0) ^ (1 << prng.below(8))));
  else if (how === "zero")
    files.write(name, sector, new Uint8Array(Math.min(512, bytes.length - sector)));
  else if (how === "cut") files.truncate(name, at);
  else files.remove(name);
  if (how === "remove") files.syncDirectory();
  else files.sync(name);
  return `${how} ${name} at ${at}`;
}

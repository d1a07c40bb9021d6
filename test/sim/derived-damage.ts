// Damages the files that a node can compute again, while it runs and again and again. Unlike all other damage this excuses
// nothing: no record may be lost, no read refused, and no node may stop.

import { fileName } from "../../src/engine/log/format/files.ts";
import { readWhole } from "../../src/engine/log/format/metadata.ts";
import { partitionKey, type SegmentIndex } from "../../src/engine/log/format/offset-index.ts";
import { nameOf } from "../../src/engine/log/live-segment.ts";
import type { Replica } from "../../src/engine/replica/mod.ts";
import type { Prng } from "../support/prng.ts";
import type { SimDirectory } from "../support/sim/directory.ts";

const DERIVED = /^\d+\.(index|delta|copy)$|^(compress|keys)\.tmp$/;
/** Where the topic id of an index's first partition is. */
const FIRST_TOPIC_AT = 48;

/** Flips a bit in a derived file, breaks a sector, cuts it or deletes it. Returns what it has done. */
export function damageDerived(files: SimDirectory, replica: Replica, prng: Prng) {
  const names = files.list().filter((name) => DERIVED.test(name) && files.size(name) !== 0);
  const name = names.sort()[prng.below(Math.max(1, names.length))];
  if (name === undefined) return undefined;
  const file = files.file(name);
  const how = ["flipped", "flipped", "unreadable", "cut", "deleted"][prng.below(5)];
  const isAimed = name.endsWith(".index") && prng.chance(0.5);
  const position = Math.min(file.size - 1, isAimed ? FIRST_TOPIC_AT + 1 : prng.below(file.size));
  if (how === "flipped") file.flipBit(position);
  else if (how === "unreadable") file.breakSector(position);
  else files.mutilate(name, how === "cut" ? position : "deleted");
  // The scrub of production would come in time, but no simulation lasts that long.
  if (prng.chance(0.3)) scrubAll(replica);
  return `${name} ${how} at ${position}`;
}

/** Has a node verify all its sealed files, and so their derived files. */
export const scrubAll = ({ log }: Replica) => log.scrubFiles(log.segments.all().map(nameOf));

/** Planted bug: an index is verified once, and its file is trusted from then on, as a mapping would be. */
export function trustIndexes({ log, disk }: Replica): void {
  const trust = (index: SegmentIndex, sequence: number): void => {
    const ranges = index.ranges.bind(index);
    index.ranges = () => {
      const bytes = Buffer.from(readWhole(disk.files, fileName(sequence, "index")) ?? []);
      return [...ranges()].map((range, row) => {
        const at = FIRST_TOPIC_AT + 64 * row;
        if (at + 6 > bytes.length) return { ...range, key: partitionKey(9999, 0) };
        return { ...range, key: partitionKey(bytes.readUInt32LE(at), bytes.readUInt16LE(at + 4)) };
      });
    };
  };
  const open = log.indexes.open.bind(log.indexes);
  log.indexes.open = (summary) => {
    const index = open(summary);
    trust(index, summary.sequence);
    return index;
  };
}

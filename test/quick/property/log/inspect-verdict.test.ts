// `ayder inspect` calls no directory good that a node refuses, whichever files are damaged, missing or from an older copy.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { FileError, inspectLog } from "../../../../src/engine/log/mod.ts";
import { ByteFiles } from "../../../support/log/byte-files.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const LIMITS = { segmentBytes: 1 << 16, slabBytes: 1 << 14 };

/** Copies of one directory after each of three runs of its node. */
function history(mergeBytesMin: number): readonly ByteFiles[] {
  let disk = simDisk();
  return [0, 1, 2].map((run) => {
    const node = SimNode.ready(disk, { limits: { ...LIMITS, mergeBytesMin } });
    const kept = node.topic(`kept${run}`);
    const gone = node.topic("gone");
    for (let i = 0; i < (run === 2 ? 2 : 20); i++) {
      node.produce(kept, "kept".padEnd(900, "."));
      node.produce(gone, "gone".padEnd(9000, "."));
    }
    node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
    node.rest();
    disk = node.disk.reopened();
    return ByteFiles.copyOf(disk.files);
  });
}

function isRefused(files: ByteFiles): boolean {
  const disk = simDisk(1, { writesOnce: false });
  for (const name of files.list()) {
    disk.files.create(name);
    disk.files.write(name, 0, files.bytesOf(name));
    disk.files.sync(name);
  }
  try {
    new SimNode(disk, { limits: LIMITS });
    return false;
  } catch (error) {
    if (error instanceof FatalError || error instanceof FileError) return true;
    throw error;
  }
}

const HARMS = ["missing", "older", "changed", "cut"] as const;

function harm(
  files: ByteFiles,
  copies: readonly ByteFiles[],
  [kind, name, number]: readonly [(typeof HARMS)[number], string, number],
): void {
  const size = files.size(name);
  const older = copies[number % 2];
  if (size === undefined || size === 0) return;
  if (kind === "missing") files.remove(name);
  else if (kind === "cut") files.truncate(name, number % size);
  else if (kind === "changed") files.write(name, number % size, Uint8Array.of(0xa5));
  else if (older?.size(name) !== undefined) {
    files.truncate(name, 0);
    files.write(name, 0, older.bytesOf(name));
  }
}

test.each([
  ["in deltas", 1 << 30],
  ["in a base", 1],
])("with the state %s, inspect reports what a start refuses, and changes nothing", (_, bytes) => {
  const copies = history(bytes);
  const whole = copies[2]!;
  expect(inspectLog(whole).problems).toEqual([]);
  const check = (harms: readonly Parameters<typeof harm>[2][]): void => {
    const files = ByteFiles.copyOf(whole);
    for (const one of harms) harm(files, copies, one);
    const contents = (): readonly Uint8Array[] => files.list().map((name) => files.bytesOf(name));
    const before = contents();
    const { isDamaged } = inspectLog(files);

    expect(contents()).toEqual(before);
    if (isRefused(files)) expect({ harms, isDamaged }).toEqual({ harms, isDamaged: true });
  };
  for (const name of whole.list())
    for (const kind of ["missing", "older"] as const) check([[kind, name, 1]]);
  const one = fc.tuple(
    fc.constantFrom(...HARMS),
    fc.constantFrom(...whole.list()),
    fc.nat(1 << 16),
  );
  fc.assert(fc.property(fc.array(one, { minLength: 1, maxLength: 3 }), check));
});

// The format number of directories and backups, and what the offline readers do with a number or level that they do not know.

import { describe, expect, test } from "bun:test";
import { FEATURE_LEVEL } from "../../../../src/base/model/features.ts";
import { encodeChecked } from "../../../../src/engine/log/format/metadata.ts";
import {
  BackupParser,
  backupOf,
  type Files,
  inspectLog,
  META_FILE,
  PlainFiles,
  Restore,
  Salvage,
  verifyBackup,
} from "../../../../src/engine/log/mod.ts";
import { readMeta } from "../../../../src/engine/log/recovery/identity.ts";
import { replaceFile } from "../../../../src/engine/log/run-job.ts";
import { diskOf } from "../../../releases/disk.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { SimCrash } from "../../../support/sim/disk.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const limits = {
  segmentBytes: 1 << 16,
  reserveBytes: 1 << 16,
  slabBytes: 1 << 14,
  tailBytes: 1 << 14,
};
const formatOf = (files: Files): number | undefined => readMeta(files)?.format;
const backup = (files: Files, skipsDamage = false): Buffer =>
  Buffer.concat(Array.from(backupOf(PlainFiles.of(files), { skipsDamage }), (one) => one.slice()));
const verify = (bytes: Buffer) =>
  verifyBackup(
    { name: "b", bytes: bytes.length, read: (at, into) => bytes.copy(into, 0, at) },
    undefined,
    () => undefined,
  );
const salvaged = (files: Files): number => [...new Salvage(files).records()].length;

function filled(options: SimNodeOptions = {}): SimNode {
  const node = SimNode.ready(simDisk(), { limits, ...options });
  const topic = node.topic("t");
  for (let i = 0; i < 20; i++) node.produce(topic, "x".repeat(8000));
  node.rest();
  return node;
}

test.each([
  ["0.3.0", 4, 5, 3],
  ["0.6.0", 7, 7, 7],
])(
  "a directory of %s and its backup have format %d",
  async (version, format, extended, restored) => {
    const { files } = await diskOf(version);
    const target = simDisk(2).files;
    const restore = new Restore(target, { nodeId: "n", randomId: () => "a".repeat(32) });
    new BackupParser(restore).feed(backup(files));
    restore.finish();

    expect(formatOf(files)).toBe(format);
    expect(backup(files).readUint32LE(8)).toBe(format);
    expect(backup(files, true).readUint32LE(8)).toBe(extended);
    expect(verify(backup(files, true)).head.format).toBe(format);
    expect(formatOf(target)).toBe(restored);
  },
);

test.each(["restarted", "crashed"] as const)(
  "no log has level 6 before its directory has format 7, if the node is %s at any step",
  async (end) => {
    for (let steps = 1, isDone = false; !isDone; steps++) {
      const disk = await diskOf("0.3.0");
      const node = new SimNode(disk, { limits });
      disk.crashAfterPrimitives(steps);
      try {
        node.until(() => node.replica.state.featureLevel === FEATURE_LEVEL);
        isDone = true;
      } catch (error) {
        if (!(error instanceof SimCrash)) throw error;
      }
      if (end === "crashed") disk.crash();
      const next = new SimNode(disk.reopened(), { limits });
      if (next.replica.state.featureLevel > 5) expect(formatOf(next.disk.files)).toBe(7);
    }
  },
);

test("the format does not fall when the first file is compressed", () => {
  const compressing = { ...limits, compresses: true, compressAgeMs: 1000 };
  const node = filled().restarted({ limits: compressing });
  node.until(() => node.replica.log.counts.compression.compressed > 0);

  expect(formatOf(node.disk.files)).toBe(7);
});

test.each([
  ["0.3.0", 4],
  ["0.6.0", 7],
])("a repair gives a lost meta.json of %s format %d", async (version, format) => {
  const { files } = await diskOf(version);
  for (const name of [META_FILE, `${META_FILE}.copy`]) files.remove(name);
  repairOf(files).apply();

  expect(formatOf(files)).toBe(format);
});

test("records are salvaged without an intact meta.json", () => {
  const { files } = filled().disk;
  files.remove(`${META_FILE}.copy`);
  files.write(META_FILE, 3, new Uint8Array(2));
  expect(salvaged(files)).toBe(20);
  files.remove(META_FILE);
  expect(salvaged(files)).toBe(20);
});

describe.each<[string, (files: Files) => unknown]>([
  ["salvage", salvaged],
  ["inspect", inspectLog],
  ["repair", (files) => repairOf(files)],
  ["a verified backup", (files) => verify(backup(files))],
])("%s", (_, read) => {
  const refusal = (text: string) =>
    expect.objectContaining({ reason: "data_format", message: expect.stringContaining(text) });

  test("refuses an unknown format", () => {
    const { files } = filled().disk;
    replaceFile(files, META_FILE, encodeChecked({ ...readMeta(files), format: 8 }));

    expect(() => read(files)).toThrow(refusal("format 8"));
  });

  test("refuses an unknown feature level", () => {
    const node = filled();
    node.replica.writes.propose([{ kind: "featureLevel", level: FEATURE_LEVEL + 1 }]);
    expect(() => node.rest()).toThrow();

    expect(() => read(node.disk.files)).toThrow(refusal(`feature level ${FEATURE_LEVEL + 1}`));
  });
});

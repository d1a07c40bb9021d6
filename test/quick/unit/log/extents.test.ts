// Sealing truncates a segment. If the manifest does not list it, every reader must still tell it from one that is cut off.

import { describe, expect, test } from "bun:test";
import { backupOf } from "../../../../src/engine/log/backup/directory-backup.ts";
import { MANIFEST_FILE } from "../../../../src/engine/log/format/metadata.ts";
import { inspectLog } from "../../../../src/engine/log/mod.ts";
import { logDirectory, recoverFrom } from "../../../support/log/log-directory.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { SegmentBuilder } from "../../../support/log/segment-builder.ts";

const PAGE = 4096;
const ENTRIES = 100;

describe.each([0, 1])("a short segment before one with %p entries", (later) => {
  function directory(lostPages: number) {
    const first = new SegmentBuilder(1);
    for (let i = 0; i < ENTRIES; i++) first.write([{}]);
    const second = new SegmentBuilder(2, { chain: first.chain });
    if (later > 0) second.write([{}]);
    const files = logDirectory({ segments: [first, second] });
    files.truncate(first.name, (Math.ceil(first.position / PAGE) - lostPages) * PAGE);
    return files;
  }

  test("is whole if it has its last used page, and takes no more writes", () => {
    const files = directory(0);

    expect(inspectLog(files).problems).toEqual([]);
    expect(() => [...backupOf(files, {})]).not.toThrow();
    const { replayed, log } = recoverFrom(files);
    expect([replayed.length, log.active.sequence]).toEqual([ENTRIES + later, 2]);
    for (const name of [MANIFEST_FILE, `${MANIFEST_FILE}.copy`]) files.remove(name);
    expect(repairOf(files)).toMatchObject({
      problems: ["manifest is missing"],
      skippedOffsets: 0,
    });
  });

  test("is cut off without that page", () => {
    const files = directory(1);

    expect(inspectLog(files).problems.join()).toContain("but was created with");
    expect(() => [...backupOf(files, {})]).toThrow("Cannot find all of");
    expect(() => recoverFrom(files)).toThrow("Cannot find all of");
    expect(repairOf(files).problems.join()).toContain("is cut off");
  });
});

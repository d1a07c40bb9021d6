// Backups of a partly damaged log contain all valid records, and list the missing ones.

import { expect, test } from "bun:test";
import { viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { backupOf } from "../../../../src/engine/log/backup/directory-backup.ts";
import type { StoredBackup } from "../../../../src/engine/log/backup/reader.ts";
import { readParts } from "../../../../src/engine/log/backup/reader.ts";
import { Restore } from "../../../../src/engine/log/backup/restore.ts";
import { verifyBackup } from "../../../../src/engine/log/backup/verify.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  SEGMENT_DATA_START,
} from "../../../../src/engine/log/format/segment.ts";
import type { MissingRecords } from "../../../../src/engine/log/repair/salvage.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const OPTIONS = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14 } };
const silent = (): void => undefined;
const RECORDS = 120;

const stored = (pieces: readonly Uint8Array[]): StoredBackup => {
  const bytes = Buffer.concat(pieces);
  return {
    name: "the backup",
    bytes: bytes.length,
    read: (position, into) => bytes.copy(into, 0, position, position + into.length),
  };
};

function taken(node: SimNode, skipsDamage: boolean): StoredBackup {
  const begun = node.broker.backups.open({ skipsDamage });
  if (!begun.ok) throw new Error(`Refused: ${begun.error.code}`);
  const pieces: Uint8Array[] = [];
  for (let piece = node.wait(begun.value.next()); piece; piece = node.wait(begun.value.next()))
    pieces.push(piece);
  return stored(pieces);
}

/** Creates a node with one topic of two partitions, stored in several full segments and possibly in archive files. */
function written(mergeBytesMin: number): SimNode {
  const node = SimNode.ready(simDisk(), { limits: { ...OPTIONS.limits, mergeBytesMin } });
  const topic = node.topic("t", 2);
  const gone = node.topic("gone");
  for (let i = 0; i < RECORDS; i++) {
    node.produce(topic, `record ${i}.`.padEnd(2000, "."), { partition: i % 2 });
    node.produce(gone, "gone".padEnd(3000, "."));
  }
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 7 }));
  node.rest();
  return node;
}

/** Converts missing offset ranges to record numbers in produce order. The records alternate between two partitions. */
const numbersOf = (missing: readonly MissingRecords[]): readonly number[] =>
  missing
    .flatMap(({ partition, offset, endOffset }) =>
      Array.from({ length: endOffset - offset }, (_, i) => 2 * (offset + i) + partition),
    )
    .sort((left, right) => left - right);

/** Where the commands begin of the entry that has a position of a file. */
function commandsOf(file: Buffer, position: number): number {
  const [view, header] = [viewOf(file), newEntryHeader()];
  for (let at = SEGMENT_DATA_START; ; ) {
    if (isFrameAt(view, at)) at += FRAME_BYTES;
    else if (readEntryHeader(view, at, header) && at + header.bytes <= position) at += header.bytes;
    else return at + ENTRY_HEADER_BYTES + header.dataBytes;
  }
}

for (const [name, mergeBytesMin] of [
  ["in the base", 1],
  ["in deltas", 1 << 30],
] as const)
  for (const kind of ["a changed record", "an unreadable sector", "a broken command"] as const)
    test(`${kind} removes only the affected records from a backup, with the state ${name}`, () => {
      const node = written(mergeBytesMin);
      expect(verifyBackup(taken(node, true), undefined, silent).missing).toEqual([]);
      const { hash } = node.broker.stateHash();
      const { files } = node.disk;
      let damaged = 0;
      for (const file of files.list().filter((each) => /\.(log|archive)$/.test(each))) {
        const bytes = Buffer.alloc(files.size(file) ?? 0);
        files.read(file, 0, bytes);
        const at = bytes.indexOf("record 40.");
        if (at < 0) continue;
        damaged += 1;
        if (kind === "an unreadable sector") files.file(file).breakSector(at);
        else
          files.write(
            file,
            kind === "a changed record" ? at : commandsOf(bytes, at),
            new Uint8Array(24).fill(7),
          );
      }
      expect(damaged).toBeGreaterThan(0);

      const backups = [taken(node, true), stored([...backupOf(files, { skipsDamage: true })])];
      for (const backup of backups) {
        const { missing } = verifyBackup(backup, undefined, silent);
        const numbers = numbersOf(missing);
        expect(numbers).toContain(40);
        // An entry of an archive has up to 32 of these records.
        expect(numbers.length).toBeLessThanOrEqual(kind === "a broken command" ? 32 : 7);
        expect(missing.every((range) => range.topic === "t")).toBe(true);

        const disk = simDisk(99);
        const restored = new Restore(disk.files, {
          nodeId: "node1",
          randomId: () => "7".repeat(32),
        });
        readParts(backup, undefined, restored, silent);
        restored.finish();
        expect(restored.isDamaged).toBe(true);
        const other = new SimNode(disk, OPTIONS);
        expect(other.broker.stateHash().hash).toBe(hash);
      }
      if (kind !== "an unreadable sector")
        expect(() => verifyBackup(taken(node, false), undefined, silent)).toThrow("Cannot read");
      else expect(() => taken(node, false)).toThrow();
    });

test.each(["a sealed file", "the newest file", "the saved state"] as const)(
  "a backup that meets damage in %s counts as failed",
  (place) => {
    const node = written(1);
    node.produce(node.topic("last"), "the newest record");
    const { files } = node.disk;
    const { backups } = node.broker;
    taken(node, false);
    for (const name of files.list()) {
      const bytes = Buffer.alloc(files.size(name) ?? 0);
      files.read(name, 0, bytes);
      const text = place === "a sealed file" ? "record 40." : "the newest record";
      const inState = name.endsWith(".base") ? 20 : -1;
      const at = place === "the saved state" ? inState : bytes.indexOf(text);
      if (at >= 0) files.write(name, at, Uint8Array.of(~(bytes[at] ?? 0)));
    }

    expect(() => verifyBackup(taken(node, false), undefined, silent)).toThrow();
    expect([backups.finished, backups.failed]).toEqual([1, 1]);
    expect(node.replica.peerRepair.repairs.size).toBe(place === "the saved state" ? 0 : 1);
    // Only a sealed file can be backed up without its damaged records.
    taken(node, true);
    expect(backups.finished).toBe(place === "a sealed file" ? 2 : 1);
  },
);

test("a backup notices damage in a file that is reclaimed before it is sent", () => {
  const node = SimNode.ready(simDisk(), { limits: { ...OPTIONS.limits, segmentsKept: 0 } });
  const topic = node.topic("t");
  for (let i = 0; i < 200; i++) node.produce(topic, `record ${i}.`.padEnd(2000, "."));
  node.rest();
  const { files } = node.disk;
  const bytesOf = (name: string) => {
    const bytes = Buffer.alloc(files.size(name) ?? 0);
    files.read(name, 0, bytes);
    return bytes;
  };
  const name = files.list().find((each) => bytesOf(each).includes("record 40.")) ?? "";
  const stream = node.good(Promise.resolve(node.broker.backups.open()));
  files.write(name, bytesOf(name).indexOf("record 40."), Uint8Array.of(0));
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  node.broker.compact();
  node.until(() => node.replica.log.firstIndex > 100);
  node.rest();

  while (node.wait(stream.next()));

  expect([node.broker.backups.finished, node.broker.backups.failed]).toEqual([0, 1]);
  node.rest();
  expect(files.list()).not.toContain(name);
});

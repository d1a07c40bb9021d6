// Incremental backups: together with the earlier backups, each one is complete, even if the log was merged, moved or
// deleted in the meantime.

import { expect, test } from "bun:test";
import { type BackupMark, ownParts } from "../../../../src/engine/log/backup/format.ts";
import {
  type EarlierFiles,
  heldBy,
  referToEarlierBackups,
} from "../../../../src/engine/log/backup/increment.ts";
import {
  identify,
  readParts,
  type StoredBackup,
} from "../../../../src/engine/log/backup/reader.ts";
import { Restore } from "../../../../src/engine/log/backup/restore.ts";
import { missingIn, verifyBackup } from "../../../../src/engine/log/backup/verify.ts";
import { FileError } from "../../../../src/engine/log/disk.ts";
import { Prng } from "../../../support/prng.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const OPTIONS = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };
const silent = (): void => undefined;

let ids = 0;
const randomId = (): string => (++ids).toString(16).padStart(32, "0");

const stored = (name: string, bytes: Uint8Array): StoredBackup => ({
  name,
  bytes: bytes.length,
  read: (position, into) => {
    const piece = bytes.subarray(position, position + into.length);
    into.set(piece);
    return piece.length;
  },
});

/** Takes backups and keeps them by id, so that a restore can find the earlier backups that an incremental one needs. */
class Shelf {
  readonly all = new Map<string, StoredBackup>();

  /** Takes a backup of a node. An incremental backup omits the files in `held`, which earlier backups contain. */
  take(node: SimNode, held?: EarlierFiles): { backup: StoredBackup; held: EarlierFiles } {
    const begun = node.broker.backups.open({ held });
    if (!begun.ok) throw new Error(`Refused: ${begun.error.code}`);
    const stream = begun.value;
    const pieces: Uint8Array[] = [];
    for (let piece = node.wait(stream.next()); piece; piece = node.wait(stream.next()))
      pieces.push(piece);
    const backup = stored(`backup ${this.all.size}`, Buffer.concat(pieces));
    const { head, mark } = identify(backup);
    this.all.set(JSON.stringify(mark), backup);
    return { backup, held: heldBy(head, mark) };
  }

  readonly find = ({ createdMs, checksum, bytes }: BackupMark): StoredBackup => {
    const found = this.all.get(JSON.stringify({ createdMs, checksum, bytes }));
    if (found === undefined) throw new FileError("damaged", "It is not there");
    return found;
  };

  restore(backup: StoredBackup): SimNode {
    const disk = simDisk(99);
    const restored = new Restore(disk.files, { nodeId: "node1", randomId });
    readParts(backup, this.find, restored, silent);
    restored.finish();
    return new SimNode(disk, OPTIONS);
  }
}

test("a chain of backups restores the state and records of the last one, even if the node deleted data between them", () => {
  let left = 0;
  for (let seed = 1; seed <= 6; seed++) {
    const prng = new Prng(seed);
    let node = SimNode.ready(simDisk(seed), OPTIONS);
    const topics = [node.topic("a"), node.topic("b")];
    const shelf = new Shelf();
    let held: EarlierFiles | undefined;
    for (let round = 0; round < 6; round++) {
      for (let i = prng.below(60); i > 0; i--)
        node.produce(topics[prng.below(2)] as number, new Uint8Array(1 + prng.below(9000)));
      const end = node.broker.records.range(topics[0] as number, 0).nextOffset;
      const beforeOffset = prng.below(end + 1);
      if (prng.below(2) === 0)
        node.good(node.broker.deletions.deleteBefore({ topic: "a", partition: 0, beforeOffset }));
      if (prng.below(3) > 0) node.rest();
      if (prng.below(3) === 0) node.broker.compact();
      if (prng.below(3) === 0) node.rest();
      if (prng.below(3) === 0) {
        node = node.crashed(OPTIONS);
        const crashed = node;
        crashed.until(() => crashed.replica.isReady);
      }
      const taken = shelf.take(node, held);
      const { head } = identify(taken.backup);
      left += head.earlier.length;

      const other = shelf.restore(taken.backup);

      expect(other.broker.stateHash()).toEqual(node.broker.stateHash());
      other.until(() => other.replica.isReady);
      for (const topic of topics) expect(other.values(topic)).toEqual(node.values(topic));
      const verified = { head, missing: [], packed: [] };
      expect(verifyBackup(taken.backup, shelf.find, silent)).toEqual(verified);
      expect(verifyBackup(taken.backup, undefined, silent)).toEqual(verified);
      expect(missingIn(other.disk.files)).toEqual([]);
      held = taken.held;
    }
  }
  expect(left).toBeGreaterThan(30);
});

test("an increment skips only files that an earlier backup of the same directory contains with the same length", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("a");
  for (let i = 0; i < 40; i++) node.produce(topic, new Uint8Array(6000));
  node.rest();
  const shelf = new Shelf();
  const { backup, held } = shelf.take(node);
  const { head } = identify(backup);
  const complete = head.offer.segments.length + 1;
  const countOf = (known: EarlierFiles): number =>
    ownParts(referToEarlierBackups(head, known)).length;

  expect(ownParts(head).length - countOf(held)).toBe(complete);
  expect(countOf({ ...held, incarnation: "0".repeat(32) })).toBe(ownParts(head).length);
  const [first] = held.backups;
  const [one = "", ...files] = first?.files ?? [];
  const changed = {
    ...held,
    backups: [{ ...(first as BackupMark), files: [`${one}0`, ...files] }],
  };
  expect(ownParts(head).length - countOf(changed)).toBe(complete - 1);
});

test("a backup is refused if an earlier one lacks a required part", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("a");
  for (let i = 0; i < 40; i++) node.produce(topic, new Uint8Array(6000));
  node.rest();
  const shelf = new Shelf();
  const whole = shelf.take(node);
  const increment = shelf.take(node, whole.held);
  const { mark } = identify(whole.backup);
  // Store the incremental backup under the full backup's id, so that the files it refers to are missing.
  shelf.all.set(JSON.stringify(mark), increment.backup);

  expect(() => shelf.restore(increment.backup)).toThrow("a later backup");
});

// Backups: a restored directory contains the state of one moment, even if writes continued during the backup.
// Incomplete or damaged backups are refused.

import { describe, expect, test } from "bun:test";
import type { BackupStream } from "../../../../src/engine/broker/backups.ts";
import {
  type BackupHead,
  BackupParser,
  partsOf,
} from "../../../../src/engine/log/backup/format.ts";
import { Restore } from "../../../../src/engine/log/backup/restore.ts";
import { FileError } from "../../../../src/engine/log/disk.ts";
import { readManifest } from "../../../../src/engine/log/format/manifest.ts";
import type { LiveSegment } from "../../../../src/engine/log/mod.ts";
import { readMeta } from "../../../../src/engine/log/recovery/identity.ts";
import { withoutFile } from "../../../support/log/log-directory.ts";
import { Prng } from "../../../support/prng.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const OPTIONS = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };

let ids = 0;
const randomId = (): string => (++ids).toString(16).padStart(32, "0");

/** Reads the rest of a backup stream. */
function drain(node: SimNode, stream: BackupStream, between: () => void = () => undefined): Buffer {
  const pieces: Uint8Array[] = [];
  for (;;) {
    const piece = node.wait(stream.next());
    if (piece === undefined) return Buffer.concat(pieces);
    pieces.push(piece);
    between();
  }
}

const begin = (node: SimNode): BackupStream => {
  const backup = node.broker.backups.open();
  if (!backup.ok) throw new Error(`Refused: ${backup.error.code}`);
  return backup.value;
};

/** Restores a backup to a new disk. Throws `FileError`. */
function restoredDisk(bytes: Uint8Array, pieceBytes = 1 << 16) {
  const disk = simDisk(99);
  const restored = new Restore(disk.files, { nodeId: "node1", randomId });
  const parser = new BackupParser(restored);
  for (let at = 0; at < bytes.length; at += pieceBytes)
    parser.feed(bytes.subarray(at, at + pieceBytes));
  parser.end();
  return { disk, head: restored.finish() };
}

const refusal = (bytes: Uint8Array): string => {
  try {
    restoredDisk(bytes, 1 << 20);
    return "none";
  } catch (error) {
    if (error instanceof FileError) return error.kind;
    throw error;
  }
};

/** Creates a node with records, idempotency keys, group offsets, an in-memory topic, an added partition and deleted data. */
function busyNode(records = 40): { node: SimNode; topic: number } {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t", 2);
  node.topic("gone");
  const request = { name: "r", partitions: 1, mode: "rocket" as const, ttlMs: 0, maxBytes: 0 };
  const rocket = node.good(node.broker.createTopic(request)).topicId;
  node.produce(rocket, "in memory");
  for (let i = 0; i < records; i++) {
    node.produce(topic, `${i}`.padEnd(6000, "x"), { partition: i % 2, idempotencyKey: `k${i}` });
    node.good(commitOne(node.broker, { topic: "t", group: `g${i % 3}`, partition: 0, offset: 0 }));
  }
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
  node.good(node.broker.createTopic({ name: "t", partitions: 3 }));
  node.produce(topic, "in a partition that was added", { partition: 2 });
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 1, beforeOffset: 3 }));
  return { node, topic };
}

describe("a restored directory", () => {
  test("contains the same state and records, gets a new cluster id, and accepts writes", () => {
    const { node, topic } = busyNode();
    node.rest();
    const before = node.broker.stateHash();
    const { disk, head } = restoredDisk(drain(node, begin(node)));
    expect(head.applied.index).toBe(before.appliedIndex);
    expect(head.stateHash).toBe(before.hash);
    expect(head.offer.segments.length).toBeGreaterThan(1);
    expect(head.offer.base).not.toBeNull();

    const other = new SimNode(disk, OPTIONS);

    expect(other.broker.stateHash()).toEqual(before);
    expect(other.replica.self.clusterId).not.toBe(node.replica.self.clusterId);
    expect(other.replica.self.incarnation).not.toBe(node.replica.self.incarnation);
    expect(other.replica.membership).toMatchObject({ epoch: head.epoch + 1, voters: ["node1"] });
    other.until(() => other.replica.isReady);
    for (const partition of [0, 1, 2])
      expect(other.values(topic, partition)).toEqual(node.values(topic, partition));
    expect(other.broker.committedOffset(topic, 0, "g1")).toBe(0);
    const again = other.send(topic, "0".padEnd(6000, "x"), { idempotencyKey: "k0" });
    expect(other.outcome(again)).toMatchObject({ firstOffset: 0, duplicate: 1 });
    // After a restore, the offsets of an in-memory ("rocket") topic continue after those that the original node had reserved.
    const rocket = other.broker.topic("r")?.id ?? 0;
    expect(other.produce(rocket, "later")).toBe(65_536);
    const end = other.broker.records.range(topic, 0).nextOffset;
    expect(other.produce(topic, "more")).toBe(end);
    const crashed = other.crashed(OPTIONS);
    expect(crashed.broker.records.range(topic, 0).nextOffset).toBe(end + 1);
  });

  test("of a log without full segments is also complete", () => {
    const node = SimNode.ready(simDisk());
    const topic = node.topic("t");
    node.produce(topic, "a");
    node.produce(topic, "b");
    const { disk, head } = restoredDisk(drain(node, begin(node)), 7);
    expect(head.offer.segments).toEqual([]);

    const other = SimNode.ready(disk);

    expect(other.texts(topic)).toEqual(["a", "b"]);
  });

  test("contains the state of one moment, even if the node writes and deletes files during the backup", () => {
    for (let seed = 1; seed <= 5; seed++) {
      const prng = new Prng(seed);
      const { node, topic } = busyNode(20 + prng.below(40));
      if (prng.below(2) === 0) node.rest();
      const { appliedIndex, hash } = node.broker.stateHash();
      const records = node.values(topic);
      const bytes = drain(node, begin(node), () => {
        for (let i = prng.below(8); i > 0; i--) node.produce(topic, new Uint8Array(8000));
        if (prng.below(3) === 0) node.rest();
      });
      expect(node.replica.appliedIndex).toBeGreaterThan(appliedIndex);

      const other = new SimNode(restoredDisk(bytes).disk, OPTIONS);

      expect(other.broker.stateHash()).toEqual({ appliedIndex, hash });
      other.until(() => other.replica.isReady);
      expect(other.values(topic)).toEqual(records);
      other.replica.log.scrub();
      other.rest();
    }
  });

  test("can be backed up again", () => {
    const { node } = busyNode();
    const other = SimNode.ready(restoredDisk(drain(node, begin(node))).disk, OPTIONS);
    other.rest();
    const { appliedIndex, hash } = other.broker.stateHash();

    const third = new SimNode(restoredDisk(drain(other, begin(other))).disk, OPTIONS);

    expect(third.broker.stateHash()).toEqual({ appliedIndex, hash });
  });

  test("does not start if the restore was not completed", () => {
    const { node } = busyNode();
    const bytes = drain(node, begin(node));
    const disk = simDisk(5);
    const parser = new BackupParser(new Restore(disk.files, { nodeId: "node1", randomId }));
    parser.feed(bytes.subarray(0, bytes.length - 40));

    expect(() => new SimNode(disk, OPTIONS)).toThrow("meta.json is missing");
  });
});

describe("a stream", () => {
  /** Creates a backup that is small enough for a test to corrupt each of its bytes in turn. */
  const small = (): Buffer => {
    const node = SimNode.ready(simDisk());
    node.produce(node.topic("t"), "a");
    return drain(node, begin(node));
  };

  test("that is truncated anywhere is refused", () => {
    const bytes = small();
    expect(refusal(bytes)).toBe("none");
    for (let length = 0; length < bytes.length; length++)
      expect({ length, refusal: refusal(bytes.subarray(0, length)) }).toEqual({
        length,
        refusal: "damaged",
      });
    expect(refusal(Buffer.concat([bytes, Buffer.from([0])]))).toBe("damaged");
  });

  test("with a changed bit is refused", () => {
    const bytes = small();
    for (let at = 0; at < bytes.length; at++) {
      const changed = Buffer.from(bytes);
      changed[at] = (changed[at] as number) ^ (1 << (at % 8));
      expect({ at, refusal: refusal(changed) }).toEqual({ at, refusal: "damaged" });
    }
  });

  test("with missing, repeated or swapped pieces is refused", () => {
    const { node } = busyNode();
    const pieces: Uint8Array[] = [];
    const stream = begin(node);
    for (let piece = node.wait(stream.next()); piece; piece = node.wait(stream.next()))
      pieces.push(piece);
    expect(pieces.length).toBeGreaterThan(4);

    for (let i = 1; i < pieces.length - 1; i++) {
      const [one, other] = [pieces[i] as Uint8Array, pieces[i + 1] as Uint8Array];
      const rest = pieces.slice(i + 2);
      for (const wrong of [
        [...pieces.slice(0, i), other, ...rest],
        [...pieces.slice(0, i), one, one, other, ...rest],
        [...pieces.slice(0, i), other, one, ...rest],
      ])
        expect(refusal(Buffer.concat(wrong))).toBe("damaged");
    }
  });

  test("lists its parts at the beginning", () => {
    const { node } = busyNode();
    node.rest();
    const heads: BackupHead[] = [];
    const sizes: number[] = [];
    const parser = new BackupParser({
      head: (head) => heads.push(head),
      piece: (part, position, bytes) => {
        expect(position).toBe(sizes[part] ?? 0);
        sizes[part] = position + bytes.length;
      },
    });
    parser.feed(drain(node, begin(node)));

    expect(sizes).toEqual(partsOf(heads[0] as BackupHead).map(({ bytes }) => bytes));
    const { segments } = readManifest(node.disk.files);
    expect(heads[0]?.offer.segments.length).toBe(
      segments.filter((known) => known.isDerived).length,
    );
  });
});

describe("a node", () => {
  test("allows two backups at the same time, and frees the files of those that end", () => {
    const { node } = busyNode();
    const streams = [begin(node), begin(node)];
    const third = node.broker.backups.open();
    expect(third.ok ? "taken" : third.error.code).toBe("overloaded");

    streams[0]?.close();
    drain(node, begin(node));

    const { running, finished, failed, bytes } = node.broker.backups;
    expect({ running, finished, failed }).toEqual({ running: 1, finished: 1, failed: 1 });
    expect(bytes).toBeGreaterThan(100_000);
    node.wait((streams[1] as BackupStream).next());
    streams[1]?.close();
    expect(node.broker.backups.running).toBe(0);
  });
});

/** Makes all of a node's background disk jobs of the given kind hang forever. */
function hold(node: SimNode, kind: string): void {
  const run = node.disk.run.bind(node.disk);
  node.disk.run = (job, token) => {
    if (job.kind !== kind) run(job, token);
  };
}

test("a segment without entries is not part of a backup, even if the previous segment has no index yet", () => {
  const options = { limits: { ...OPTIONS.limits, startSegmentBytes: 4200 } };
  let found = 0;
  for (let seed = 1; seed <= 60 && found < 3; seed++) {
    let node = SimNode.ready(simDisk(seed), OPTIONS);
    const topic = node.topic("t");
    node.produce(topic, "x".repeat(20_000));
    node.rest();
    // After a torn write and without a preallocated segment, the node creates a small segment at startup. The next write does
    // not fit into that segment.
    node.send(topic, "y".repeat(9000));
    const { log } = node.replica;
    node.until(() => !log.isIdle);
    node.disk.crash();
    const disk = node.disk.reopened();
    withoutFile(disk.files, 2);
    const later = new SimNode(disk, options);
    hold(later, "derive_segment");
    later.until(() => later.replica.isReady);
    node = later;
    node.produce(topic, "z".repeat(30_000));
    const isLeft = ({ firstIndex, chain }: LiveSegment): boolean =>
      chain.index > 0 && chain.index < firstIndex;
    if (!node.replica.log.segments.all().some(isLeft)) continue;
    found += 1;

    const restored = restoredDisk(drain(node, begin(node)));
    expect(SimNode.ready(restored.disk, options).texts(topic)).toEqual(node.texts(topic));
  }
  expect(found).toBe(3);
});

test.each([true, false])(
  "a restore with compression %p has compressed files, or none",
  (compresses) => {
    const node = SimNode.ready(simDisk(), OPTIONS);
    const topic = node.topic("t");
    for (let i = 0; i < 40; i++) node.produce(topic, `${i}`.padEnd(6000, "x"));
    const disk = simDisk(99);
    const restored = new Restore(disk.files, { nodeId: "node1", randomId, compresses });
    new BackupParser(restored).feed(drain(node, begin(node)));
    restored.finish();

    expect(disk.files.list().some((name) => name.endsWith(".zst"))).toBe(compresses);
    expect(readMeta(disk.files)?.format).toBe(7);
    expect(SimNode.ready(disk, OPTIONS).texts(topic)).toEqual(node.texts(topic));
  },
);

// Tests the files of saved state: a delta file contains the state changes of one segment, a base file a snapshot after many
// segments. Loading them must restore the same state as applying the log entries.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import {
  newRemembered,
  putCommand,
  putRemembered,
} from "../../../../src/base/model/command-codec.ts";
import { putGroupCommitted } from "../../../../src/base/model/group-commands.ts";
import { FileError } from "../../../../src/engine/log/disk.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { deriveSegment } from "../../../../src/engine/log/state/derive.ts";
import type { TopicsState } from "../../../../src/engine/topics/mod.ts";
import { DerivedLog } from "../../../support/log/derived-log.ts";
import {
  CLUSTER_ID,
  type EntryParts,
  SegmentBuilder,
} from "../../../support/log/segment-builder.ts";

const CREATED: EntryParts = {
  commands: (writer) =>
    putCommand(writer, {
      kind: "topicCreated",
      topicId: 1,
      partitions: 2,
      mode: 0,
      createdMs: 1,
      name: "orders",
    }),
};
const committed = (offset: number): EntryParts => ({
  commands: (writer) => putGroupCommitted(writer, 1, 0, offset, encodeText("g")),
});
const floor = (startOffset: number): EntryParts => ({
  commands: (writer) =>
    putCommand(writer, {
      kind: "floorRaised",
      topicId: 1,
      partition: 0,
      startOffset,
      bytesBelow: startOffset * 10,
    }),
});
const settings = (idempotencyTtlMs: number, idempotencyKeysMax: number): EntryParts => ({
  commands: (writer) =>
    putCommand(writer, { kind: "settings", idempotencyTtlMs, idempotencyKeysMax }),
});
const remembered = (key: string, firstOffset: number, timestampMs: number): EntryParts => ({
  timestampMs,
  commands: (writer) =>
    putRemembered(
      writer,
      {
        topicId: 1,
        partition: 0,
        count: 1,
        firstOffset,
        timestampMs,
        fingerprintLow: 1,
        fingerprintHigh: 2,
        detail: new Uint8Array(0),
      },
      encodeText(key),
    ),
});

/** Writes one log segment for each list of entries, and saves each segment's state changes in a file. */
function derived(...segments: readonly (readonly EntryParts[])[]): DerivedLog {
  const log = new DerivedLog();
  for (const entries of segments) {
    log.segment.write(entries);
    log.endSegment();
  }
  return log;
}

/** Loads the state after these log entries three times: once from incremental snapshots only, and twice after merging them into a full one. */
function both(...segments: readonly (readonly EntryParts[])[]): readonly TopicsState[] {
  const log = derived(...segments);
  return [0, segments.length - 1, 1].map((count, i) => {
    if (i > 0) log.merge(count);
    return log.loadTopics().state;
  });
}

const committedIn = (state: TopicsState): number => state.groups.get(1, 0, encodeText("g"));

test("within a segment, a later commit of a lower offset does not decrease a committed offset", () => {
  for (const state of both([CREATED], [committed(7), committed(3)])) {
    expect(committedIn(state)).toBe(7);
  }
});

test("in a later segment, a commit of a lower offset does not decrease a committed offset", () => {
  for (const state of both([CREATED, committed(7)], [committed(3)], [committed(5)])) {
    expect(committedIn(state)).toBe(7);
  }
});

test("a late command cannot decrease the start offset of a partition or the size of its deleted records", () => {
  const states = [
    ...both([CREATED], [floor(9), floor(4)]),
    ...both([CREATED, floor(9)], [floor(4)]),
  ];
  for (const state of states) {
    expect(state.byId(1)?.startOffset[0]).toBe(9);
    expect(state.byId(1)?.bytesBelow[0]).toBe(90);
  }
});

test("idempotency keys expire as if the entries were applied, even if the settings have changed", () => {
  const entries = [
    [CREATED, settings(10, 100), remembered("k", 1, 100), remembered("k", 2, 200)],
    [settings(1000, 100), remembered("other", 3, 210)],
    [remembered("last", 4, 220)],
  ];
  for (const state of both(...entries)) {
    const found = newRemembered();
    expect(state.keys.size).toBe(3);
    expect(state.keys.find(1, encodeText("k"), found)).toBe(true);
    expect(found.firstOffset).toBe(2);
    expect(state.idempotencyTtlMs).toBe(1000);
  }
});

test("removed idempotency keys do not return when their limit is increased", () => {
  const entries = [
    [
      CREATED,
      settings(1e9, 2),
      remembered("a", 1, 1),
      remembered("b", 2, 2),
      remembered("c", 3, 3),
    ],
    [settings(1e9, 100)],
    [remembered("d", 4, 4)],
  ];
  for (const state of both(...entries)) expect(state.keys.size).toBe(3);
});

test("a changed segment is reported as damaged, and other disk errors are not", () => {
  const { files } = derived([CREATED]);
  const job = {
    kind: "derive_segment",
    sequence: 1,
    salt: 1001,
    clusterId: CLUSTER_ID,
    validBytes: files.size(fileName(1, "log")) ?? 0,
    chain: new SegmentBuilder(1).chain,
    lastIndex: 1,
  } as const;
  const kindOf = (lastIndex: number): string => {
    try {
      deriveSegment(files, { ...job, lastIndex });
      return "none";
    } catch (error) {
      return error instanceof FileError ? error.kind : "other";
    }
  };

  expect(kindOf(2)).toBe("damaged");
  files.failNextSync();
  expect(kindOf(1)).toBe("io");
  expect(kindOf(1)).toBe("none");
});

// A checkpoint names topics without packs only by runs of ids, and still tells them from deleted ones.

import { expect, test } from "bun:test";
import { ByteWriter, viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import {
  CommandCursor,
  type ControlCommand,
  putCommand,
} from "../../../../src/base/model/command-codec.ts";
import { FEATURE } from "../../../../src/base/model/features.ts";
import { packsDropped } from "../../../../src/base/model/pack-commands.ts";
import { packsOf } from "../../../../src/engine/bucket/backup/catalog.ts";
import { classifyPacks } from "../../../../src/engine/bucket/backup/named-packs.ts";
import { TopicsState } from "../../../../src/engine/topics/mod.ts";

/** Topics 1 to 8. Topics 3, 4 and 8 are deleted, and 6 has dropped its first pack. */
function stateAt(level: number): TopicsState {
  const [state, writer] = [new TopicsState(), new ByteWriter()];
  const put = (command: ControlCommand): void => putCommand(writer, command);
  put({ kind: "featureLevel", level });
  for (let topicId = 1; topicId <= 8; topicId++)
    put({
      kind: "topicCreated",
      topicId,
      name: `t${topicId}`,
      partitions: 1,
      mode: 0,
      createdMs: 0,
    });
  for (const topicId of [3, 4, 8]) put({ kind: "topicDeleted", topicId });
  put(packsDropped(6, 1));
  const cursor = new CommandCursor().reset(writer.bytes, viewOf(writer.bytes), 0, writer.length);
  while (cursor.next()) state.fold(cursor);
  return state;
}

test("only topics with packs are listed, unless an older member may read the list", () => {
  expect(packsOf(stateAt(FEATURE.manyTopics))).toEqual({
    topicIdMax: 8,
    topics: [{ topicId: 6, firstKept: 1, series: [] }],
    otherIds: [1, 2, 2, 1, 1, 1],
  });
  const { topics, otherIds } = packsOf(stateAt(FEATURE.manyTopics - 1));
  expect([topics.map(({ topicId }) => topicId), otherIds]).toEqual([[1, 2, 5, 6, 7], undefined]);
});

test.each([FEATURE.manyTopics - 1, FEATURE.manyTopics])(
  "at level %d, the first pack of a topic that had none is not condemned",
  (level) => {
    const classify = classifyPacks(packsOf(stateAt(level)), "folder");
    const condemned = [1, 2, 3, 4, 5, 6, 7, 8, 9].filter(
      (topicId) => classify({ topicId, number: 0, writer: "w" }) === "condemned",
    );
    expect(condemned).toEqual([3, 4, 6, 8]);
  },
);

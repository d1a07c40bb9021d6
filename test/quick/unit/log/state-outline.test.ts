// A repair replaces the lost commands of namespaces, so that the repaired state can be loaded.

import { expect, test } from "bun:test";
import { ByteWriter, viewOf } from "../../../../src/base/lib/bytes.ts";
import {
  CommandCursor,
  type ControlCommand,
  putCommand,
} from "../../../../src/base/model/command-codec.ts";
import { StateOutline } from "../../../../src/engine/log/repair/state-outline.ts";

/** The commands that a repair adds to these. */
function mends(...commands: ControlCommand[]): ControlCommand[] {
  const outline = new StateOutline();
  const writer = new ByteWriter();
  for (const command of commands) putCommand(writer, command);
  const cursor = new CommandCursor().reset(writer.bytes, viewOf(writer.bytes), 0, writer.length);
  const found: (ControlCommand | undefined)[] = [];
  while (cursor.next()) found.push(outline.take(cursor));
  return found.filter((command) => command !== undefined);
}

const created = (namespaceId: number) =>
  ({ kind: "namespaceCreated", namespaceId, name: "n" }) as const;
const REMOVED = { kind: "namespaceRemoved", namespaceId: 1, name: "n" } as const;

test("a name that is created twice gets the removal that was lost in between", () => {
  expect(mends(created(1), created(2))).toEqual([REMOVED]);
  expect(mends(created(1), REMOVED, created(2))).toEqual([]);
});

test("the items that follow a removal in a delta do not bring the namespace back", () => {
  expect(mends(REMOVED, { kind: "namespaceFloor", namespaceId: 1, floor: 2 })).toEqual([]);
});

// Tests the exit reasons with which a node stops after a failed disk write.

import { expect, test } from "bun:test";
import { FileError, type FileErrorKind } from "../../../../src/engine/log/disk.ts";
import { writeFailed } from "../../../../src/engine/log/format/damage.ts";

test.each([
  ["not_found", "data_unusable"],
  ["no_space", "disk_full"],
  ["io", "sync_failed"],
  ["read_only", "sync_failed"],
] as const satisfies readonly (readonly [FileErrorKind, string])[])(
  "after a write that fails with %s, the node stops with %s",
  (kind, reason) => {
    const cause = new FileError(kind, "Cannot open state");

    const error = writeFailed("Cannot save the node's state", cause);

    expect(error).toMatchObject({ reason, cause });
    expect(error.message).toStartWith("Cannot save the node's state: Cannot open state");
    expect(error.message.includes("removed, replaced or unmounted")).toBe(kind === "not_found");
  },
);

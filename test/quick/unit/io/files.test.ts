// Tests details of `NodeFiles` (access to a real data directory) that the common tests of all disks do not check: file
// permissions, names in the quarantine folder, and kinds of errors.

import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import {
  asFileError,
  asReadError,
  errnoName,
  fileError,
} from "../../../../src/adapters/io/file-errors.ts";
import { blockBytes } from "../../../../src/adapters/io/files.ts";
import { NodeFiles } from "../../../../src/adapters/io/mod.ts";
import { FileError } from "../../../../src/engine/log/disk.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";

let directory: string;
let clean: () => void;
let files: NodeFiles;
beforeEach(() => {
  ({ path: directory, clean } = temporaryDirectory());
  files = new NodeFiles(directory);
});
afterEach(() => clean());

test("only the owner can read files and the quarantine", () => {
  files.create("a");
  expect(statSync(join(directory, "a")).mode & 0o777).toBe(0o600);

  files.quarantine("a");

  expect(statSync(join(directory, "quarantine")).mode & 0o777).toBe(0o700);
});

test("quarantine() adds a number if the name already exists", () => {
  for (const content of ["first", "second", "third"]) {
    files.create("a");
    files.write("a", 0, new TextEncoder().encode(content));
    files.quarantine("a");
  }

  const folder = join(directory, "quarantine");
  expect(readdirSync(folder).sort()).toEqual(["a", "a.1", "a.2"]);
  expect(readFileSync(join(folder, "a"), "utf8")).toBe("first");
  expect(readFileSync(join(folder, "a.2"), "utf8")).toBe("third");
});

test("list() contains neither the lock nor the quarantine nor other directories", () => {
  writeFileSync(join(directory, "lock"), "");
  mkdirSync(join(directory, "lost+found"));
  files.create("a");

  expect(files.list()).toEqual(["a"]);
});

test("a write to a full disk fails with no_space, and the name can be used again", () => {
  symlinkSync("/dev/full", join(directory, "full"));

  expect(() => files.write("full", 0, new Uint8Array(10))).toThrow(
    "Cannot write 10 bytes at 0 of full: ENOSPC",
  );
  files.remove("full");
  files.create("full");
  files.write("full", 0, new Uint8Array(10));
  expect(files.size("full")).toBe(10);
});

test("no operation leaves a file descriptor open", () => {
  files.create("a");
  const before = readdirSync("/proc/self/fd").length;
  for (let round = 0; round < 50; round += 1) {
    files.write("a", round, new Uint8Array(10));
    files.write("a", round, new Uint8Array(10));
    files.read("a", 0, new Uint8Array(5));
    files.sync("a");
    files.sync("a");
    files.syncDirectory();
    files.write("a", 0, new Uint8Array(1));
    files.rename("a", "b");
    files.write("b", 0, new Uint8Array(1));
    files.remove("b");
    files.create("a");
  }

  expect(readdirSync("/proc/self/fd").length).toBe(before);
});

test.each([
  ["ENOSPC", "no_space"],
  ["EDQUOT", "no_space"],
  ["EROFS", "read_only"],
  ["EACCES", "denied"],
  ["EPERM", "denied"],
  ["ENOENT", "not_found"],
  ["EEXIST", "exists"],
  ["EIO", "io"],
  ["EMFILE", "io"],
] as const)("%s has the kind %s", (code, kind) => {
  expect(fileError(code, "write").kind).toBe(kind);
  expect(asFileError(Object.assign(new Error("x"), { code }), "write").kind).toBe(kind);
});

test("an unknown error has the kind io and keeps its message", () => {
  const error = asFileError(new TypeError("odd"), "run the job free_bytes");

  expect(error).toBeInstanceOf(FileError);
  expect(error.kind).toBe("io");
  expect(error.message).toBe("Cannot run the job free_bytes: odd");
});

test("the blocks of a volume have the size of its fragments, not that of its transfers", () => {
  expect(blockBytes({ bsize: 1 << 20, frsize: 4096 })).toBe(4096);
  expect(blockBytes({ bsize: 4096, frsize: 0 })).toBe(4096);
});

test("corruption that the file system reports is damage, by name or by number", () => {
  expect(asReadError({ code: errnoName(117) }, "read").kind).toBe("damaged");
  expect(asReadError({ code: "UNKNOWN", errno: -117 }, "read").kind).toBe("damaged");
});

test("small files still get room, a piece at a time, after other work has had its part", () => {
  files.keepBallast(65_536);
  expect(files.releaseBallast("freeing")).toBe(true);
  let pieces = 0;
  while (files.releaseBallast("small file")) pieces += 1;
  expect(pieces).toBe(16);
});

// The choices for macOS, on Linux: a node runs from its sources as if on a Mac, with a stand-in for libSystem.

import { expect, test } from "bun:test";
import { closeSync, openSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { darwinOf } from "../../../src/adapters/io/platform.ts";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { spawnNode, startNode } from "../../support/process/node.ts";
import { readAll } from "../../support/process/node-client.ts";

const ROOT = join(import.meta.dir, "../../..");

test.if(process.platform === "linux" && hasTools("gcc"))(
  "a node says that it is untried, locks its directory, and answers a write after F_FULLFSYNC",
  async () => {
    const folder = testDirectory();
    const [library, notes] = [join(folder, "lib-system.so"), join(folder, "syncs")];
    await Bun.$`gcc -shared -fPIC -o ${library} ${ROOT}/test/support/darwin/lib-system.c`;
    const defines = ['process.platform="darwin"', `AYDER_LIBSYSTEM="${library}"`];
    const options = {
      dataDir: join(folder, "data"),
      program: [
        process.execPath,
        ...defines.flatMap((one) => ["--define", one]),
        `${ROOT}/src/main.ts`,
      ],
      env: { FULL_SYNCS: notes, BUN_RUNTIME_TRANSPILER_CACHE_PATH: "0" },
    };
    const synced = () =>
      readFileSync(notes, "utf8")
        .trim()
        .split("\n")
        .map((path) => basename(path));
    await using node = await startNode(options);
    await node.line("development_build");
    expect(await node.line("disk")).toMatchObject({ kind: "worker" });

    for (let i = 0; i < 5; i++) {
      const before = synced().length;
      const request = { method: "POST", headers: { authorization: "Bearer dev" }, body: `${i}` };
      expect((await fetch(`${node.url}/broker/topics/t/produce?partition=0`, request)).ok).toBe(
        true,
      );
      expect(synced().slice(before)).toContain("000000000001.log");
    }
    expect(synced()).toEqual(expect.arrayContaining(["data", "state", "manifest.tmp"]));
    await using second = spawnNode(options);
    await second.exited;
    expect(second.lines.at(-1)).toMatchObject({ reason: "data_locked" });

    await node.kill("SIGKILL");
    await using again = await startNode(options);
    expect(await readAll(again.url, "t", 0)).toHaveLength(5);
  },
  300_000,
);

test("fsync stands in only where the file system has no F_FULLFSYNC", () => {
  const descriptor = openSync(join(testDirectory(), "file"), "w");
  const syncAfter = (...results: number[]) => {
    const fullSync = () => results.shift() ?? 0;
    return () => darwinOf(() => ({ fullSync, lockExclusive: () => 0 })).sync(descriptor);
  };

  expect(syncAfter(-45)).not.toThrow();
  expect(syncAfter(-4, -5)).toThrow(expect.objectContaining({ code: "EIO" }));
  expect(syncAfter(-28)).toThrow(expect.objectContaining({ code: "ENOSPC" }));
  closeSync(descriptor);
  expect(syncAfter(-45)).toThrow("EBADF");
});

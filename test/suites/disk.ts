// Tests of the Disk port, derived from its docstrings. They run on the real disks and on the simulated one. Tests may use
// only fake disks that pass this suite.

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type { MeasuredDisk } from "../../src/adapters/io/measured-disk.ts";
import { type DiskCompletion, FileError, type FileErrorKind } from "../../src/engine/log/disk.ts";
import type { DiskJob } from "../../src/engine/log/jobs.ts";

/** An implementation of the `Disk` interface under test, with helpers to drive it and to inject errors. */
export interface DiskUnderTest {
  readonly disk: MeasuredDisk;
  /** Completes all operations of a simulated disk; real disks do not need it. */
  readonly step: () => void;
  /** Creates a file for which the next append fails with `no_space`. */
  readonly makeFullFile: (name: string) => void;
  /** Creates a file for which the next read fails with `damaged`. */
  readonly makeUnreadableFile: (name: string) => void;
  /** Removes all files of the test after the disk under test is closed. */
  readonly clean: () => void;
}

const WAIT_MS_MAX = 20_000;
const MANY_APPENDS = 2000;

/** Defines the tests that every implementation of the `Disk` interface must pass. */
export function diskSuite(
  name: string,
  make: () => Promise<DiskUnderTest>,
  options: { readonly isAvailable: boolean } = { isAvailable: true },
): void {
  describe.if(options.isAvailable)(`disk: ${name}`, () => {
    let world: DiskUnderTest;
    let disk: MeasuredDisk;
    beforeEach(async () => {
      world = await make();
      disk = world.disk;
    });
    afterEach(async () => {
      const closed = disk.close();
      world.step();
      await bounded(closed);
      world.clean();
    });

    const job = async (order: DiskJob): Promise<DiskCompletion> => {
      disk.run(order, 1);
      return single(await completed(world, 1));
    };
    const appendText = async (file: string, text: string, position: number): Promise<void> => {
      const handle = disk.open(file);
      const slab = disk.allocate(text.length);
      slab.set(bytesOf(text));
      disk.append(handle, slab, 0, text.length, position, 7);
      expect(await completed(world, 1)).toEqual([{ token: 7, error: undefined }]);
      handle.close();
    };

    describe("files", () => {
      test("create() creates an empty file and refuses an existing name", () => {
        disk.files.create("a");
        disk.files.write("a", 0, bytesOf("kept"));

        expect(kindOf(() => disk.files.create("a"))).toBe("exists");
        expect(textOf(disk, "a")).toBe("kept");
      });

      test("size() returns the size in bytes, and undefined without a file", () => {
        disk.files.create("a");
        disk.files.write("a", 10, bytesOf("xy"));

        expect(disk.files.size("a")).toBe(12);
        expect(disk.files.size("b")).toBeUndefined();
      });

      test("write() fills a gap with zeros and changes no other bytes", () => {
        disk.files.create("a");
        disk.files.write("a", 3, bytesOf("wide"));
        disk.files.write("a", 4, bytesOf("ID"));

        expect(textOf(disk, "a")).toBe("\0\0\0wIDe");
      });

      test("read() returns fewer bytes at the end of the file and none after it", () => {
        disk.files.create("a");
        disk.files.write("a", 0, bytesOf("abcdef"));
        const into = new Uint8Array(4).fill(1);

        expect(disk.files.read("a", 1, into)).toBe(4);
        expect(disk.files.read("a", 4, into)).toBe(2);
        expect([...into]).toEqual([...bytesOf("efde")]);
        expect(disk.files.read("a", 6, into)).toBe(0);
        expect(disk.files.read("a", 600, into)).toBe(0);
      });

      const onMissing: [string, (files: MeasuredDisk["files"]) => void][] = [
        ["read", (files) => files.read("none", 0, new Uint8Array(1))],
        ["write", (files) => files.write("none", 0, new Uint8Array(1))],
        ["truncate", (files) => files.truncate("none", 0)],
        ["sync", (files) => files.sync("none")],
        ["rename", (files) => files.rename("none", "other")],
        ["quarantine", (files) => files.quarantine("none")],
      ];
      test.each(onMissing)(
        "%s() of a missing file throws not_found and creates no file",
        (_, act) => {
          expect(kindOf(() => act(disk.files))).toBe("not_found");
          expect(disk.files.list()).toEqual([]);
        },
      );

      test("file names with a path are refused", () => {
        for (const bad of ["", ".", "..", "a/b", "../a", "a\0b"]) {
          expect(() => disk.files.create(bad)).toThrow("must be flat");
        }
      });

      test("truncate() shortens a file, and a later write fills the gap with zeros", () => {
        disk.files.create("a");
        disk.files.write("a", 0, bytesOf("abcdef"));
        disk.files.truncate("a", 2);
        expect(textOf(disk, "a")).toBe("ab");

        disk.files.write("a", 4, bytesOf("z"));
        disk.files.sync("a");

        expect(textOf(disk, "a")).toBe("ab\0\0z");
      });

      test("rename() replaces an existing file", () => {
        disk.files.create("a");
        disk.files.write("a", 0, bytesOf("new"));
        disk.files.create("b");
        disk.files.write("b", 0, bytesOf("older"));
        disk.files.rename("a", "b");
        disk.files.syncDirectory();

        expect(disk.files.list()).toEqual(["b"]);
        expect(textOf(disk, "b")).toBe("new");
      });

      test("remove() deletes a file, and does not fail if it is missing", () => {
        disk.files.create("a");
        disk.files.write("a", 0, bytesOf("x"));
        disk.files.remove("a");
        disk.files.remove("a");
        disk.files.create("a");

        expect(disk.files.size("a")).toBe(0);
      });

      test("quarantine() hides a file and never replaces an earlier one", () => {
        for (const content of ["first", "second", "third"]) {
          disk.files.create("a");
          disk.files.write("a", 0, bytesOf(content));
          disk.files.quarantine("a");
        }

        expect(disk.files.list()).toEqual([]);
        expect(disk.files.size("a")).toBeUndefined();
      });

      test("dropQuarantined() deletes one folder, and quarantinedBytes() counts the rest", () => {
        const { files } = disk;
        expect(files.quarantinedBytes()).toBe(0);
        for (const folder of [undefined, "own", "own", "owner"]) {
          files.create("a");
          files.write("a", 0, bytesOf("abc"));
          files.quarantine("a", folder);
        }
        expect([files.quarantinedBytes(), files.quarantinedBytes("own")]).toEqual([12, 6]);

        files.dropQuarantined("own");
        files.dropQuarantined("none");

        expect([files.quarantinedBytes(), files.quarantinedBytes("own")]).toEqual([6, 0]);
        expect(() => files.dropQuarantined("")).toThrow("flat");
      });

      test("keepRoom() reserves space in no listed file, which is given up once", () => {
        const { files } = disk;
        const sizes = [65_536, 131_072, 0].map((bytes) => files.keepBallast(bytes));

        expect(sizes).toEqual([65_536, 131_072, 131_072]);
        expect(files.list()).toEqual([]);
        expect([files.releaseBallast("freeing"), files.releaseBallast("freeing")]).toEqual([
          true,
          false,
        ]);
        expect(files.keepBallast(0)).toBe(0);
      });

      test("list() returns all data files and nothing else", () => {
        for (const file of ["b", "a", "c.tmp"]) disk.files.create(file);

        expect(disk.files.list().sort()).toEqual(["a", "b", "c.tmp"]);
      });

      test("freeBytes() returns a positive number", () => {
        expect(disk.files.freeBytes()).toBeGreaterThan(0);
        expect(disk.files.freeBytes()).toBeLessThan(Number.POSITIVE_INFINITY);
      });
    });

    describe("append", () => {
      test("open() of a missing file throws not_found", () => {
        expect(kindOf(() => disk.open("none"))).toBe("not_found");
      });

      test.each([1, 100, 4096, 4097, 1 << 20])(
        "allocate(%d) returns whole pages of zeros",
        (bytes) => {
          const slab = disk.allocate(bytes);

          expect(slab.length).toBe(Math.ceil(bytes / 4096) * 4096);
          expect(slab.every((byte) => byte === 0)).toBe(true);
        },
      );

      test("writes only the given part of the memory at the given position", async () => {
        disk.files.create("a");
        disk.files.write("a", 0, new Uint8Array(9000).fill(1));
        const slab = disk.allocate(9000);
        for (let i = 0; i < slab.length; i += 1) slab[i] = (i % 200) + 2;
        const file = disk.open("a");

        disk.append(file, slab, 100, 5100, 3000, 42);

        expect(await completed(world, 1)).toEqual([{ token: 42, error: undefined }]);
        const expected = new Uint8Array(9000).fill(1);
        expected.set(slab.subarray(100, 5100), 3000);
        expect(contentOf(disk, "a")).toEqual(expected);
        file.close();
      });

      test("writes at positions above 4 GiB", async () => {
        const position = 5 * 2 ** 30 + 3;
        if (disk.kind === "simulated") return;
        disk.files.create("a");
        await appendText("a", "far", position);

        expect(disk.files.size("a")).toBe(position + 3);
        const into = disk.allocate(16);
        const file = disk.open("a");
        expect(await bounded(disk.read(file, position - 1, into, 16))).toBe(4);
        expect([...into.subarray(0, 4)]).toEqual([0, ...bytesOf("far")]);
        file.close();
      });

      test("many appends each complete exactly once", async () => {
        disk.run(segment("log", 1 << 20), 0);
        await completed(world, 1);
        const file = disk.open("log");
        const slab = disk.allocate(64);
        let wrong = 0;
        for (let turn = 0; turn < MANY_APPENDS; turn += 1) {
          slab.fill(turn % 251);
          disk.append(file, slab, 0, 64, 4096 + turn * 64, turn);
          const done = await completed(world, 1);
          if (done.length !== 1 || done[0]?.token !== turn || done[0].error) wrong += 1;
        }

        expect(wrong).toBe(0);
        const content = contentOf(disk, "log");
        for (let turn = 0; turn < MANY_APPENDS; turn += 1) {
          if (content[4096 + turn * 64 + 63] !== turn % 251) wrong += 1;
        }
        expect(wrong).toBe(0);
        expect(disk.appends).toBe(MANY_APPENDS);
        expect(disk.appendBytes).toBe(MANY_APPENDS * 64);
        expect(disk.syncs).toBe(MANY_APPENDS);
        file.close();
      });

      test("reports a full disk, and a later append to another file succeeds", async () => {
        world.makeFullFile("full");
        disk.files.create("a");
        const slab = disk.allocate(4096);
        const file = disk.open("full");
        disk.append(file, slab, 0, 4096, 0, 5);

        const failed = single(await completed(world, 1));

        expect(failed.token).toBe(5);
        expect(failed.error).toBeInstanceOf(FileError);
        expect(failed.error?.kind).toBe("no_space");
        expect(failed.error?.message).toContain("full");
        file.close();
        await appendText("a", "fine", 0);
        expect(textOf(disk, "a")).toBe("fine");
        expect(disk.syncs).toBe(1);
      });

      test("refuses a second append while one is in progress", async () => {
        disk.files.create("a");
        const file = disk.open("a");
        const slab = disk.allocate(4096);
        disk.append(file, slab, 0, 1, 0, 1);

        expect(() => disk.append(file, slab, 1, 2, 1, 2)).toThrow("another append");
        expect(await completed(world, 1)).toEqual([{ token: 1, error: undefined }]);
        file.close();
      });

      test("refuses foreign memory, an empty range and a closed file", () => {
        disk.files.create("a");
        const file = disk.open("a");
        const slab = disk.allocate(4096);

        expect(() => disk.append(file, new Uint8Array(4096), 0, 1, 0, 1)).toThrow("allocate");
        expect(() => disk.append(file, slab, 5, 5, 0, 1)).toThrow("from 5 to 5");
        expect(() => disk.append(file, slab, 0, 4097, 0, 1)).toThrow("4096 bytes");
        file.close();
        expect(() => disk.append(file, slab, 0, 1, 0, 1)).toThrow("closed");
      });
    });

    describe("read", () => {
      test("many concurrent reads each return their own bytes", async () => {
        disk.files.create("a");
        const content = Uint8Array.from({ length: 100_000 }, (_, i) => (i * 7 + (i >> 8)) & 255);
        disk.files.write("a", 0, content);
        const file = disk.open("a");

        const reads = Array.from({ length: 500 }, async (_, i) => {
          const into = disk.allocate(300);
          const count = await disk.read(file, i * 199, into, 300);
          return (
            count === 300 &&
            Buffer.compare(into.subarray(0, 300), content.subarray(i * 199, i * 199 + 300)) === 0
          );
        });
        world.step();

        expect((await bounded(Promise.all(reads))).filter((isRight) => !isRight)).toEqual([]);
        expect(disk.reads).toBe(500);
        expect(disk.submits).toBeGreaterThanOrEqual(500);
        file.close();
      });

      test("returns fewer bytes at the end of the file, none after it, and changes no other memory", async () => {
        disk.files.create("a");
        disk.files.write("a", 0, bytesOf("abcdef"));
        const file = disk.open("a");
        const into = disk.allocate(8).fill(9);
        const read = (position: number, length: number): Promise<number> => {
          const reading = disk.read(file, position, into, length);
          world.step();
          return bounded(reading);
        };

        expect(await read(4, 8)).toBe(2);
        expect([...into.subarray(0, 4)]).toEqual([...bytesOf("ef"), 9, 9]);
        expect(await read(6, 8)).toBe(0);
        expect(await read(1000, 8)).toBe(0);
        expect(await read(0, 3)).toBe(3);
        expect([...into.subarray(0, 4)]).toEqual([...bytesOf("abc"), 9]);
        file.close();
      });

      test("a failed read rejects with a FileError that names the file", async () => {
        world.makeUnreadableFile("bad");
        const file = disk.open("bad");
        const reading = disk.read(file, 0, disk.allocate(4096), 4096).catch((error) => error);
        world.step();

        const error = await bounded(reading);

        expect(error).toBeInstanceOf(FileError);
        expect((error as FileError).kind).toBe("damaged");
        expect((error as FileError).message).toContain("bad");
        file.close();
      });

      test("reads, appends and jobs work in any order", async () => {
        disk.files.create("a");
        disk.files.write("a", 0, new Uint8Array(4096).fill(3));
        disk.files.create("log");
        disk.files.create("slots");
        const log = disk.open("log");
        const a = disk.open("a");
        const slab = disk.allocate(4096);
        const intos = Array.from({ length: 8 }, () => disk.allocate(4096));
        let wrong = 0;
        for (let turn = 0; turn < 100; turn += 1) {
          const before = intos.slice(0, turn % 4).map((into) => disk.read(a, 0, into, 4096));
          disk.append(log, slab, 0, 1 + (turn % 4096), turn, turn);
          if (turn % 10 === 0) {
            disk.run(
              { kind: "write_slot", name: "slots", position: turn, bytes: new Uint8Array(8) },
              1000 + turn,
            );
          }
          const after = intos.slice(4, 4 + (turn % 5)).map((into) => disk.read(a, 0, into, 4096));
          const done = await completed(world, turn % 10 === 0 ? 2 : 1);
          if (done.some(({ error }) => error !== undefined)) wrong += 1;
          const counts = await bounded(Promise.all([...before, ...after]));
          if (counts.some((count) => count !== 4096)) wrong += 1;
        }

        expect(wrong).toBe(0);
        expect(intos.slice(0, 3).every((into) => into[4095] === 3)).toBe(true);
        log.close();
        a.close();
      });
    });

    describe("jobs", () => {
      test("run one at a time in order, and continue after a failure", async () => {
        disk.files.create("a");
        for (let turn = 0; turn < 20; turn += 1) {
          const name = turn === 7 ? "none" : "a";
          disk.run({ kind: "write_slot", name, position: turn, bytes: bytesOf("x") }, turn);
        }

        const done = await completed(world, 20);

        expect(done.map(({ token }) => token)).toEqual([...Array(20).keys()]);
        expect(done.filter(({ error }) => error).map(({ token }) => token)).toEqual([7]);
        expect(done[7]?.error?.kind).toBe("not_found");
        expect(textOf(disk, "a")).toBe("xxxxxxx\0xxxxxxxxxxxx");
      });

      test("prepare_segment creates a header and zeros, and refuses an existing name", async () => {
        const done = await job(segment("log-1", (1 << 20) + 4096));

        expect(done.error).toBeUndefined();
        expect(done.result?.freeBytes).toBeGreaterThan(0);
        const content = contentOf(disk, "log-1");
        expect(content.length).toBe((1 << 20) + 4096);
        expect(textOf(disk, "log-1").startsWith("header")).toBe(true);
        expect(content.subarray(6).every((byte) => byte === 0)).toBe(true);
        expect((await job(segment("log-1", 4096))).error?.kind).toBe("exists");
        expect(disk.files.size("log-1")).toBe((1 << 20) + 4096);
      });

      test("prepare_segment can work in parts with other jobs between them, and writes the header last", async () => {
        const whole = segment("log-1", 10_000);
        const first = { ...whole, part: { position: 0, bytes: 6000 } };

        expect((await job(first)).error).toBeUndefined();
        expect(disk.files.size("log-1")).toBe(6000);
        expect(textOf(disk, "log-1")).toBe("\0".repeat(6000));
        expect((await job({ kind: "free_bytes" })).error).toBeUndefined();
        const last = await job({ ...whole, part: { position: 6000, bytes: 6000 } });

        expect(last.result?.freeBytes).toBeGreaterThan(0);
        expect(textOf(disk, "log-1")).toBe(`header${"\0".repeat(9994)}`);
      });

      test("prepare_segment can have the file system provide all zeros in its first part", async () => {
        const part = { position: 0, bytes: 6000 };
        const done = await job({ ...segment("log-1", 10_000), part, isUnwritten: true });

        expect(done.result?.isUnwritten).toBe(true);
        expect(textOf(disk, "log-1")).toBe(`header${"\0".repeat(9994)}`);
      });

      test("replace_file replaces the content and leaves no temporary file, even after an interrupted replacement", async () => {
        disk.files.create("meta.tmp");
        disk.files.write("meta.tmp", 0, bytesOf("half of something longer"));
        for (const content of ["first", "2nd"]) {
          expect(
            (await job({ kind: "replace_file", name: "meta", bytes: bytesOf(content) })).error,
          ).toBeUndefined();
          expect(textOf(disk, "meta")).toBe(content);
        }

        expect(disk.files.list()).toEqual(["meta"]);
      });

      test("remove_files ignores missing files", async () => {
        for (const file of ["a", "b", "c"]) disk.files.create(file);

        const done = await job({ kind: "remove_files", names: ["a", "gone", "c"] });

        expect(done.error).toBeUndefined();
        expect(disk.files.list()).toEqual(["b"]);
      });

      test("free_bytes returns a number, or reports that the node's files are missing", async () => {
        expect((await job({ kind: "free_bytes" })).result).toEqual({ isGone: true });
        disk.files.create("meta.json");
        expect((await job({ kind: "free_bytes" })).result?.freeBytes).toBeGreaterThan(0);
      });
    });

    test("onWake is never called from inside a method", async () => {
      disk.files.create("a");
      const file = disk.open("a");
      const slab = disk.allocate(4096);
      const into = disk.allocate(4096);
      let isInside = false;
      let wakes = 0;
      let violations = 0;
      const inside = <T>(act: () => T): T => {
        isInside = true;
        try {
          return act();
        } finally {
          isInside = false;
        }
      };
      for (let turn = 0; turn < 50; turn += 1) {
        const taken: DiskCompletion[] = [];
        const { promise, resolve } = Promise.withResolvers<void>();
        disk.onWake = () => {
          wakes += 1;
          if (isInside) violations += 1;
          taken.push(...inside(() => disk.poll()));
          if (taken.length >= 2) resolve();
        };
        inside(() => disk.append(file, slab, 0, 100, 0, turn));
        const reading = inside(() => disk.read(file, 0, into, 100));
        inside(() => disk.run({ kind: "free_bytes" }, turn));
        world.step();
        await bounded(Promise.all([promise, reading]));
      }

      expect(violations).toBe(0);
      expect(wakes).toBeGreaterThan(0);
      file.close();
    });

    test("poll() returns each completion once", async () => {
      await job({ kind: "free_bytes" });

      expect(disk.poll()).toEqual([]);
    });

    test("measures the latency of every append", async () => {
      disk.files.create("a");
      await appendText("a", "one", 0);
      await appendText("a", "two", 3);

      expect(disk.syncLatencyUs.count).toBe(disk.kind === "simulated" ? 0 : 2);
    });

    test("close() waits for operations in progress and refuses later reads", async () => {
      disk.files.create("a");
      disk.files.write("a", 0, bytesOf("abc"));
      const file = disk.open("a");
      const into = disk.allocate(4096);
      disk.append(file, disk.allocate(10), 0, 10, 100, 1);
      disk.run(segment("log", 4096), 2);
      const reading = disk.read(file, 0, into, 3);

      const closed = disk.close();
      world.step();
      await bounded(closed);

      const tokens = disk.poll().map(({ token, error }) => [token, error]);
      expect(tokens.sort()).toEqual([
        [1, undefined],
        [2, undefined],
      ]);
      expect(await bounded(reading)).toBe(3);
      const refused = await bounded(disk.read(file, 0, into, 3).catch((error) => error));
      expect((refused as FileError).message).toContain("closed");
      expect(() => disk.run({ kind: "free_bytes" }, 3)).toThrow("closed");
      await bounded(disk.close());
      file.close();
    });
  });
}

const segment = (name: string, bytes: number): DiskJob & { readonly kind: "prepare_segment" } => ({
  kind: "prepare_segment",
  name,
  bytes,
  header: bytesOf("header"),
});

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

function contentOf(disk: MeasuredDisk, name: string): Uint8Array {
  const content = new Uint8Array(disk.files.size(name) ?? 0);
  expect(disk.files.read(name, 0, content)).toBe(content.length);
  return content;
}

const textOf = (disk: MeasuredDisk, name: string): string =>
  new TextDecoder().decode(contentOf(disk, name));

function kindOf(act: () => void): FileErrorKind | undefined {
  try {
    act();
  } catch (error) {
    if (error instanceof FileError) return error.kind;
    throw error;
  }
  return undefined;
}

function single<T>(list: readonly T[]): T {
  expect(list.length).toBe(1);
  return list[0] as T;
}

/** Runs the disk under test until it has reported `count` completed operations through `onWake`. */
async function completed(world: DiskUnderTest, count: number): Promise<DiskCompletion[]> {
  const taken: DiskCompletion[] = [];
  const { promise, resolve } = Promise.withResolvers<void>();
  world.disk.onWake = () => {
    taken.push(...world.disk.poll());
    if (taken.length >= count) resolve();
  };
  world.step();
  await bounded(promise);
  return taken;
}

/** Awaits a promise with a timeout, so that a disk operation that never completes fails its own test, not the whole test run. */
async function bounded<T>(promise: Promise<T>): Promise<T> {
  const { promise: late, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(() => reject(new Error("Nothing came in time")), WAIT_MS_MAX);
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

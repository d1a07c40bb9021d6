// Only one process can use a data directory. It is protected by a file lock of the kernel.

import { afterEach, beforeEach, expect, test } from "bun:test";
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { lockDirectory } from "../../../../src/adapters/io/mod.ts";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import { runCommand, startNode } from "../../../support/process/node.ts";

let directory: string;
let clean: () => void;
beforeEach(() => {
  ({ path: directory, clean } = temporaryDirectory());
});
afterEach(() => clean());

test("a second process is refused with the id of the first one, and accepted after the first one was killed", async () => {
  const holder = startHolder();
  expect(await holder.firstLine()).toEqual({ isLocked: true });

  const refused = startHolder();
  const { reason, message } = await refused.firstLine();

  expect(reason).toBe("data_locked");
  expect(message).toContain(`process ${holder.pid}`);
  expect(message).toContain(directory);
  holder.kill();
  await holder.exited;
  const next = startHolder();
  expect(await next.firstLine()).toEqual({ isLocked: true });
  next.kill();
  await next.exited;
});

test("the lock reports whether other users can write to the directory", () => {
  for (const [mode, isOpenToOthers] of [
    [0o700, false],
    [0o755, false],
    [0o770, true],
    [0o777, true],
  ] as const) {
    chmodSync(directory, mode);
    const lock = lockDirectory(directory);
    expect({ mode, isOpen: lock.isOpenToOthers }).toEqual({ mode, isOpen: isOpenToOthers });
    lock.release();
  }
});

test("a child process does not keep the lock after its parent has released it", async () => {
  const lock = lockDirectory(directory);
  const child = Bun.spawn(["sh", "-c", "echo up; exec sleep 60"], { stdout: "pipe" });
  // Between fork and exec, the child process has copies of all file descriptors. Its output shows that exec has happened.
  await child.stdout.getReader().read();
  lock.release();

  lockDirectory(directory).release();
  child.kill();
  await child.exited;
});

test("a second lock in the same process is also refused", () => {
  const lock = lockDirectory(directory);

  expect(refusalOf(() => lockDirectory(directory))).toBe("data_locked");
  lock.release();
  lockDirectory(directory).release();
});

test("the directory is created for its owner only, and the lock file contains the process id", () => {
  const inner = join(directory, "not", "there");
  const lock = lockDirectory(inner);

  expect(statSync(inner).mode & 0o777).toBe(0o700);
  expect(statSync(join(inner, "lock")).mode & 0o777).toBe(0o600);
  expect(readFileSync(join(inner, "lock"), "utf8")).toBe(`${process.pid}\n`);
  lock.release();
});

test("a directory that cannot be created is reported as unusable", () => {
  const file = join(directory, "file");
  writeFileSync(file, "");
  chmodSync(file, 0o600);

  expect(refusalOf(() => lockDirectory(join(file, "data")))).toBe("data_unusable");
});

test("without the JIT compiler, a node and a repair refuse a directory, and name the cause", async () => {
  const env = { BUN_JSC_useJIT: "0" };
  await using node = await startNode({ dataDir: directory });
  await node.kill("SIGTERM");
  const files = readdirSync(directory);

  for (const words of [
    ["--port", "0", "--data", directory],
    ["repair", directory],
  ]) {
    const { code, output } = await runCommand(words, { env, boundMs: 15_000 });

    expect(code).toBe(10);
    expect(output).toMatch(/JIT compiler.*MemoryDenyWriteExecute.*ulimit -v/);
  }
  expect(readdirSync(directory)).toEqual(files);
});

function refusalOf(act: () => void): string | undefined {
  try {
    act();
  } catch (error) {
    if (error instanceof FatalError) return error.reason;
    throw error;
  }
  return undefined;
}

function startHolder() {
  const script = Bun.fileURLToPath(
    new URL("../../../support/process/lock-holder.ts", import.meta.url),
  );
  const child = Bun.spawn([process.execPath, script, directory], { stdin: "pipe", stdout: "pipe" });
  return {
    pid: child.pid,
    exited: child.exited,
    kill: () => child.kill("SIGKILL"),
    firstLine: async (): Promise<Record<string, string>> => {
      const { value } = await child.stdout.getReader().read();
      return JSON.parse(new TextDecoder().decode(value));
    },
  };
}

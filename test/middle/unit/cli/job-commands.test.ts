// A command that cannot start is told from one that fails, because only a failure may cost a job an attempt.

import { expect, spyOn, test } from "bun:test";
import type { Job } from "../../../../src/client/mod.ts";
import { JobCommands } from "../../../../src/tools/cli/commands/job-commands.ts";
import { hasTools } from "../../../support/available.ts";

const withShell = test.if(hasTools("sh", "env", "sleep"));
const { signal } = new AbortController();
const JOB = { partition: 0, offset: 0, attempt: 1, bytes: new Uint8Array(1), signal } as Job;

/** Runs a command while nobody reads the worker's standard error. */
async function runUnread(...command: string[]): Promise<string | undefined> {
  using _write = spyOn(process.stderr, "write").mockReturnValue(false);
  using commands = new JobCommands(command);
  return await commands.run(JOB);
}

withShell("the complaint of env is seen while the worker's standard error is full", async () => {
  // Like env, the script writes its line in pieces.
  const script = "printf 'env: ' >&2; sleep 0.1; echo 'sh: Gone' >&2; exit 127";
  await expect(runUnread("sh", "-c", script)).rejects.toThrow("Cannot start sh: Gone");
});

withShell("the complaint of env is seen when it is read long after the exit", async () => {
  const script = "(sleep 0.3; echo 'env: sh: Gone' >&2) & exit 127";
  await expect(runUnread("sh", "-c", script)).rejects.toThrow("Cannot start sh: Gone");
});

withShell(
  "the complaint of env is recognised when it escapes the name of the program",
  async () => {
    const script = String.raw`printf '%s\n' "env: './pr\303\274fen': Gone" >&2; exit 127`;
    const { spawn } = Bun;
    using _spawn = spyOn(Bun, "spawn").mockReturnValue(
      spawn(["sh", "-c", script], { stderr: "pipe" }),
    );
    await expect(runUnread("A=b", "./prüfen")).rejects.toThrow("Cannot start ./prüfen: Gone");
  },
);

withShell("a command cannot start when the system refuses another process", async () => {
  using _spawn = spyOn(Bun, "spawn").mockImplementation(() => {
    throw new Error("EMFILE: too many open files");
  });
  await expect(runUnread("sh")).rejects.toThrow("Cannot start sh: EMFILE");
});

withShell("a command that does not find another program has failed", async () => {
  const reason = await runUnread("sh", "-c", "echo 'env: other: Gone' >&2; exit 127");
  expect(reason).toBe("exit status 127: env: other: Gone");
});

/** The reason of a command that writes this to standard error, and fails. */
async function reasonAfter(text: string): Promise<string> {
  using _write = spyOn(process.stderr, "write").mockImplementation((_piece, written) => {
    (written as () => void)();
    return true;
  });
  using commands = new JobCommands(["sh", "-c", "cat >&2; exit 1"]);
  return (await commands.run({ ...JOB, bytes: Buffer.from(text) } as unknown as Job)) ?? "";
}

withShell("a reason has a summary, and then the last whole lines that fit", async () => {
  expect(await reasonAfter("Trace:\n  at a\nBroken\n")).toBe(
    "exit status 1: Broken\nTrace:\n  at a\nBroken",
  );
  const lines = Array.from({ length: 5000 }, (_, n) => `行 ${n}`);
  const reason = await reasonAfter(lines.join("\n"));
  const [first, ...rest] = reason.split("\n");
  expect([first, rest]).toEqual(["exit status 1: 行 4999", lines.slice(-rest.length)]);
  expect(reason.length).toBeWithin(3990, 4001);
});

withShell("a reason has the end of a line that is too long, in whole characters", async () => {
  const reason = await reasonAfter(`${"😀".repeat(3000)} end`);
  expect([reason.length, reason.isWellFormed(), reason.slice(-4)]).toEqual([4000, true, " end"]);
});

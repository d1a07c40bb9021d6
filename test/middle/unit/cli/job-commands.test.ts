// A command that cannot start is told from one that fails, because only a failure may cost a job an attempt.

import { expect, spyOn, test } from "bun:test";
import type { Job } from "../../../../src/client/client/mod.ts";
import { JobCommands } from "../../../../src/tools/cli/client/job-commands.ts";
import { hasTools } from "../../../support/available.ts";

const withShell = test.if(hasTools("sh", "env", "sleep"));
const JOB = { partition: 0, offset: 0, attempt: 1, bytes: new Uint8Array(1) } as Job;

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

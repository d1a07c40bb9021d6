// Loads numbered records with kcat's idempotent producer beside busy processors, and counts how often each is stored.

import { availableParallelism } from "node:os";
import { killAtExit } from "../load/servers.ts";
import { LOADED_TOPIC } from "./systems.ts";
import type { Trio } from "./trio.ts";

/** The size of a record with its key. */
export const RECORD_BYTES = 1000;
const KCAT_MS_MAX = 180_000;

/** Writes `count` records. kcat prints its own errors, and `countWrong` finds what they cost. */
export async function loadRecords(trio: Trio, count: number): Promise<void> {
  const input = Buffer.alloc(count * RECORD_BYTES, "x");
  for (let number = 0; number < count; number++) {
    input.write(`${number}:`, number * RECORD_BYTES);
    input.write("\n", (number + 1) * RECORD_BYTES - 1);
  }
  await using spinners = new AsyncDisposableStack();
  for (let i = 0; i < availableParallelism(); i++)
    killAtExit(spinners.use(Bun.spawn(["sh", "-c", "while :; do :; done"], { detached: true })));
  await kcat(trio, ["-P", "-K", ":", "-X", "enable.idempotence=true"], input).exited;
}

/** Reads the topic back. */
export async function countWrong(
  trio: Trio,
  count: number,
): Promise<{ readonly missing: number; readonly surplus: number }> {
  const reader = kcat(trio, ["-C", "-e", "-q", "-o", "beginning", "-f", "%k\\n"]);
  const keys = (await reader.stdout.text()).split("\n").slice(0, -1);
  if ((await reader.exited) !== 0) throw new Error("kcat cannot read the records back");
  const stored = new Set(keys);
  let found = 0;
  for (let number = 0; number < count; number++) if (stored.has(String(number))) found += 1;
  return { missing: count - found, surplus: keys.length - found };
}

function kcat(
  trio: Trio,
  args: readonly string[],
  input?: Buffer,
): Bun.Subprocess<Buffer | "ignore", "pipe", "inherit"> {
  const brokers = trio.members.map(({ kafkaAddress }) => kafkaAddress).join(",");
  const child = Bun.spawn(["kcat", "-b", brokers, "-t", LOADED_TOPIC, ...args], {
    stdin: input ?? "ignore",
    timeout: KCAT_MS_MAX,
    killSignal: "SIGKILL",
  });
  killAtExit(child);
  return child;
}

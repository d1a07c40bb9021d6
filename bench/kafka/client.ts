// Builds and runs the load program in `client/`.

import { join } from "node:path";
import type { ClientWork } from "./loads.ts";

const PROGRAM = join(import.meta.dir, "../../dist/kafka-bench-client");
const RUN_MS_MAX = 180_000;

/** What the client has seen in one run. The percentiles are in milliseconds. */
export interface Seen
  extends Readonly<
    Record<"seconds" | "records" | "batches" | "fetchedBytes" | "p50" | "p99", number>
  > {
  /** Whether a reader has given up at its time limit. */
  readonly hasStopped: boolean;
}

/** Builds the program. @returns the name and version of its library. */
export async function buildClient(): Promise<string> {
  const folder = join(import.meta.dir, "client");
  await Bun.$`go build -buildvcs=false -o ${PROGRAM} .`.cwd(folder);
  const modules = await Bun.file(join(folder, "go.mod")).text();
  return `franz-go ${/franz-go v(\S+)/.exec(modules)?.[1]}`;
}

/** Starts a client and waits until it is connected. @returns a function that runs the load. Both reject if the client fails. */
export async function connectClient(
  address: string,
  topic: string,
  { kind, ...work }: ClientWork,
): Promise<() => Promise<Seen>> {
  const flags = Object.entries({ address, topic, ...work }).map(([name, it]) => `-${name}=${it}`);
  const child = Bun.spawn([PROGRAM, ...flags, kind], { stdin: "pipe", timeout: RUN_MS_MAX });
  const output = child.stdout.getReader();
  // The client writes each of its two lines at once, and the second only when it is told to run.
  const nextLine = async (): Promise<string> => {
    const { value } = await output.read();
    if (value === undefined) throw new Error(`The client has failed: ${flags.join(" ")} ${kind}`);
    return Buffer.from(value).toString();
  };
  await nextLine();
  return async () => {
    await child.stdin.end();
    const seen = JSON.parse(await nextLine());
    await child.exited;
    return seen;
  };
}

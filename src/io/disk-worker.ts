// The thread that may block: runs jobs for every disk, and appends for the disk without io_uring. Between jobs it watches the
// event loop of the serving thread: another thread for that alone would take 4 MiB. This file is the entry of a worker thread:
// `worker-client.ts` starts it, and no file imports it.

import { fdatasyncSync } from "node:fs";
import { setPriority } from "node:os";
import { assertNever } from "../lib/assert.ts";
import { FileError, type JobResult, runJob } from "../log/mod.ts";
import { asFileError, attempt } from "./file-errors.ts";
import { NodeFiles, writeFully } from "./files.ts";
import { watchLoop } from "./loop-watch.ts";
import type { FromWorker, ToWorker } from "./worker-messages.ts";

declare const self: Worker;

/** At this nice value, a worker gets a third of the CPU time of the serving thread when both compete for one CPU. */
const NICENESS = 5;

const slabs = new Map<number, Uint8Array>();
let files: NodeFiles | undefined;

self.onmessage = ({ data }: MessageEvent<ToWorker>) => {
  switch (data.kind) {
    case "start":
      files = new NodeFiles(data.directory);
      if (data.yields) yieldToOthers();
      return;
    case "slab":
      slabs.set(data.slab, data.bytes);
      return;
    case "watch":
      watchLoop(data.order);
      return;
    case "append":
      answer(data.token, `append to ${data.name}`, () => append(data));
      return;
    case "job":
      answer(data.token, `run the job ${data.job.kind}`, () => job(data));
      return;
    default:
      assertNever(data);
  }
};

/**
 * On Linux, process id 0 stands for this thread alone. Where the system forbids the change, all threads run at the same
 * priority.
 */
function yieldToOthers(): void {
  try {
    setPriority(0, NICENESS);
  } catch {}
}

function append(order: Extract<ToWorker, { kind: "append" }>): undefined {
  const { name, descriptor, start, end, position } = order;
  const bytes = slabs.get(order.slab);
  if (bytes === undefined) throw new FileError("io", `Cannot append to ${name}: unknown slab`);
  attempt(`write ${end - start} bytes at ${position} of ${name}`, () =>
    writeFully(descriptor, bytes, start, end, position),
  );
  attempt(`sync ${name}`, () => fdatasyncSync(descriptor));
}

function job(order: Extract<ToWorker, { kind: "job" }>): JobResult {
  if (files === undefined) throw new FileError("io", "Cannot run a job before the start");
  return runJob(files, order.job);
}

/** Answers even when the operation fails: the caller would otherwise wait for ever. */
function answer(token: number, act: string, run: () => JobResult | undefined): void {
  const reply = (message: FromWorker): void => self.postMessage(message);
  try {
    const result = run();
    reply(result === undefined ? { token } : { token, result });
  } catch (error) {
    const { kind, message } = asFileError(error, act);
    reply({ token, failure: { kind, message } });
  }
}

// The worker thread for blocking file I/O: runs background jobs for every disk backend, and log appends where io_uring is
// not used. Between jobs it is the watchdog of the serving thread's event loop: a separate watchdog thread would take 4
// MiB. This file is the thread's entry point: `worker-client.ts` starts it, and no file imports it.

import { fullGC } from "bun:jsc";
import { assertNever } from "../../base/lib/assert.ts";
import { yieldToOthers } from "../../base/lib/runtime/thread-priority.ts";
import { FileError, type JobResult, runJob } from "../../engine/log/mod.ts";
import { scheduleAsBatch } from "./batch-scheduling.ts";
import { asFileError, attempt } from "./file-errors.ts";
import { NodeFiles, writeFully } from "./files.ts";
import { watchLoop } from "./loop-watch.ts";
import { platform } from "./platform.ts";
import type { FromWorker, ToWorker } from "./worker-messages.ts";

declare const self: Worker;

/** At this nice value, a disk worker thread gets a third of the CPU time of the serving thread when both compete for one CPU. */
const NICENESS = 5;

const slabs = new Map<number, Uint8Array>();
let files: NodeFiles | undefined;

self.onmessage = ({ data }: MessageEvent<ToWorker>) => {
  switch (data.kind) {
    case "start":
      files = new NodeFiles(data.directory);
      if (data.yields) {
        yieldToOthers(NICENESS);
        scheduleAsBatch("thread");
      }
      return;
    case "slab":
      slabs.set(data.slab, data.bytes);
      return;
    case "drop":
      slabs.delete(data.slab);
      fullGC();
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

function append(order: Extract<ToWorker, { kind: "append" }>): undefined {
  const { name, descriptor, start, end, position } = order;
  const bytes = slabs.get(order.slab);
  if (bytes === undefined) throw new FileError("io", `Cannot append to ${name}: unknown slab`);
  attempt(`write ${end - start} bytes at ${position} of ${name}`, () =>
    writeFully(descriptor, bytes, start, end, position),
  );
  attempt(`sync ${name}`, () => platform.syncData(descriptor));
}

function job(order: Extract<ToWorker, { kind: "job" }>): JobResult {
  if (files === undefined) throw new FileError("io", "Cannot run a job before the start");
  return runJob(files, order.job);
}

/** Runs a disk operation and replies to the serving thread, even if the operation fails: the caller would otherwise wait for ever. */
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

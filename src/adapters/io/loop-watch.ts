// Watches the event loop from another thread, and ends the process when the loop has been blocked for too long. Such a node
// answers no request, but keeps its connections, its lock and possibly its role in a cluster. A supervisor can restart it once
// it has ended.

import { readFileSync } from "node:fs";
import { EXIT_CODES } from "../../base/lib/fatal.ts";
import { createLogger } from "../../base/lib/runtime/logger.ts";
import { type LoopState, readLoop } from "../../base/lib/runtime/loop-trace.ts";
import { loadLibc } from "./ffi-libc.ts";

/** Number of checks in a row that must find the event loop blocked before the process is ended. */
const CHECKS = 30;
/** Milliseconds that the watchdog waits to write its last log line. Then it ends the process, even if nobody reads standard error. */
const LAST_LINE_MS = 1000;

/** The message that tells the watchdog thread which event loop to watch. */
export interface LoopWatchOrder {
  /** The shared memory of the watched event loop's `LoopTrace`. */
  readonly memory: SharedArrayBuffer;
  /** Milliseconds for which the event loop may be blocked before the watchdog ends the process. */
  readonly stillMsMax: number;
}

/**
 * Counts consecutive watchdog checks that found the event loop blocked. It counts checks, not time:
 * a stopped process or a suspended machine runs no checks, so such a pause counts as only one.
 */
export class StillChecks {
  #beats = -1;
  #checks = 0;

  /** Records one watchdog check. Returns whether the event loop was blocked at `CHECKS` checks in a row. */
  isOver({ beats, isPaused }: LoopState, isTraced: () => boolean): boolean {
    if (beats !== this.#beats || isPaused) {
      this.#beats = beats;
      this.#checks = 0;
      return false;
    }
    this.#checks += 1;
    if (this.#checks < CHECKS) return false;
    // A debugger stops the threads of the process one by one, so under a debugger a blocked event loop may be a false alarm.
    if (!isTraced()) return true;
    this.#checks = 0;
    return false;
  }
}

/** Starts the event-loop watchdog in the calling thread. */
export function watchLoop({ memory, stillMsMax }: LoopWatchOrder): void {
  const checks = new StillChecks();
  setInterval(() => {
    const state = readLoop(memory);
    if (checks.isOver(state, isTraced)) endProcess(state, stillMsMax);
  }, stillMsMax / CHECKS);
}

/** Whether a debugger such as gdb or strace is attached. */
function isTraced(): boolean {
  try {
    return /^TracerPid:\t[1-9]/m.test(readFileSync("/proc/self/status", "utf8"));
  } catch {
    return false;
  }
}

/** The kernel's scheduling state of the serving thread, whose thread id equals the process id. */
function threadState(): string {
  const words: Record<string, string> = { R: "running", S: "waiting", D: "waiting for a device" };
  try {
    const letter = readFileSync(`/proc/self/task/${process.pid}/stat`, "utf8").split(") ")[1]?.[0];
    return words[letter ?? ""] ?? "unknown";
  } catch {
    return "unknown";
  }
}

/** Logs that the event loop is blocked and ends the process, without any help from the blocked thread. */
function endProcess({ request, part }: LoopState, stillMsMax: number): void {
  const reason = "event_loop_stalled";
  let line = "";
  const logger = createLogger({
    level: "error",
    component: "main",
    write: (text) => {
      line = text;
    },
    now: Date.now,
  });
  logger.error("fatal", {
    reason,
    message: `The event loop was blocked for ${stillMsMax} ms: the node exits, so that it can be restarted`,
    turn_part: part,
    last_request: request,
    thread: threadState(),
  });
  try {
    const libc = loadLibc();
    libc.writeSoon(2, line, LAST_LINE_MS);
    libc.exitNow(EXIT_CODES[reason]);
  } catch {
    // Without libc, the exit status cannot be chosen: the process kills itself, then aborts. The kernel ignores SIGKILL
    // for the first process of a container, but not a crash.
    process.stderr.write(line);
    process.kill(process.pid, "SIGKILL");
    process.abort();
  }
}

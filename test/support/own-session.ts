// Loaded before every test file: each worker of a parallel run gets a session of its own. Linux shares the processors among
// sessions first (autogroup), so a nice value then counts only within one test. Otherwise the nodes' threads of low priority,
// which serve queries and the bucket, starve behind other tests, and a browser takes as much time as all workers together.

import { dlopen } from "bun:ffi";

if (process.platform === "linux" && process.env["BUN_TEST_WORKER_ID"] !== undefined) {
  try {
    const { getpgid, setpgid, setsid } = dlopen("libc.so.6", {
      getpgid: { args: ["i32"], returns: "i32" },
      setpgid: { args: ["i32", "i32"], returns: "i32" },
      setsid: { returns: "i32" },
    }).symbols;
    // The leader of a process group cannot start a session. Afterwards the worker leads a group with the same id again.
    setpgid(0, getpgid(process.ppid));
    if (setsid() < 0) setpgid(0, 0);
  } catch {
    // Without glibc, the workers share the runner's session.
  }
}

// Asks Linux whether the reader of a pipe or a socket has taken what was written to it.

import { ptr } from "bun:ffi";
import { fstatSync } from "node:fs";
import { openLibc } from "./ffi-libc.ts";

const SYMBOLS = {
  ioctl: { args: ["i32", "u64", "ptr"], returns: "i32" },
  poll: { args: ["ptr", "u64", "i32"], returns: "i32" },
} as const;

// These have the same values on x64 and arm64.
const FIONREAD = 0x54_1b;
const SIOCOUTQ = 0x54_11;
const POLLERR = 8;

/** `abandoned`: the reader has gone, and has left bytes unread. */
type OutputState = "taken" | "unread" | "abandoned";

let libc: ReturnType<typeof openLibc<typeof SYMBOLS>> | undefined;

/** What has become of the bytes that were written to a descriptor. Files and terminals take them at once, and other systems do not tell. */
export function outputState(descriptor: number): OutputState {
  const stat = fstatSync(descriptor);
  const isPipe = stat.isFIFO();
  if (process.platform !== "linux" || !(isPipe || stat.isSocket())) return "taken";
  libc ??= openLibc(SYMBOLS);
  const { ioctl, poll } = libc;
  // The buffer holds a `struct pollfd`, then the count. A smaller one could move.
  const pinned = new DataView(new ArrayBuffer(1024));
  pinned.setInt32(0, descriptor, true);
  const isEmpty = (): boolean =>
    ioctl(descriptor, isPipe ? FIONREAD : SIOCOUTQ, ptr(pinned, 8)) !== 0 ||
    pinned.getInt32(8, true) === 0;
  const wasEmpty = isEmpty();
  poll(ptr(pinned), 1, 0);
  if ((pinned.getInt16(6, true) & POLLERR) === 0) return wasEmpty ? "taken" : "unread";
  // A pipe has the error once its reader has gone, and keeps its bytes. A socket has it only if bytes were unread, and drops them.
  return isPipe && isEmpty() ? "taken" : "abandoned";
}

// Tells systemd that the node has started (sd_notify(3)), so that `systemctl start` waits until the node answers requests, and
// fails if it does not start.

import { loadLibc } from "./ffi-libc.ts";

/**
 * Tells systemd that the node has started.
 * @param socket The value of `NOTIFY_SOCKET`, which systemd sets for services of `Type=notify`.
 * @returns Whether systemd got the message.
 */
export function reportStarted(socket: string): boolean {
  try {
    return loadLibc().sendDatagram(socket, "READY=1") === 0;
  } catch {
    return false;
  }
}

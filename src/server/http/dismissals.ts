// Ends the connection of a client that gets a 503 from a node that fails `/ready`. A balancer then gives its next one to another node.
//
// In HTTP/1.1 the reply says `Connection: close`. Bun 1.4.5 can neither tell that a request has come over HTTP/2, nor end one such
// connection: it sends `GOAWAY` only to all idle ones. That also closes those of local readers, so it waits for the sign of
// HTTP/2: a second 503 on a connection that the first should have closed.

import { limits } from "../../base/config/mod.ts";
import type { Alarms } from "../serving/mod.ts";
import { asReceived } from "./exact-path.ts";

interface DismissalServices {
  readonly alarms: Alarms;
  readonly isReady: () => boolean;
  /** The servers of this thread. */
  readonly servers: () => readonly (Bun.Server<unknown> | undefined)[];
}

/** Sends the clients of one thread away. */
export class Dismissals {
  readonly #services: DismissalServices;
  /** The addresses and ports of the connections that were told to close. */
  readonly #told = new Set<string>();
  #isClosing = false;

  constructor(services: DismissalServices) {
    this.#services = services;
  }

  /** Call it for each 503. Returns whether the reply must say `Connection: close`. */
  readonly dismiss = (request: Request | undefined): boolean => {
    const { isReady, servers } = this.#services;
    if (isReady()) return false;
    const client = request && servers()[0]?.requestIP(asReceived(request));
    if (!client) return true;
    const connection = `${client.address} ${client.port}`;
    if (this.#told.delete(connection)) this.#closeIdleSoon();
    else {
      if (this.#told.size >= limits.DISMISSED_MAX) this.#told.clear();
      this.#told.add(connection);
    }
    return true;
  };

  #closeIdleSoon(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    const { alarms, isReady, servers } = this.#services;
    alarms.after(limits.DISMISS_MS, () => {
      this.#isClosing = false;
      if (!isReady()) for (const server of servers()) server?.closeIdleConnections();
    });
  }
}

// Slow clients that run next to the fuzzer: they send requests byte by byte, send nothing at all, or do not read large
// replies and streams.

import type { Prng } from "../prng.ts";
import { Wire } from "./wire.ts";

const AUTH = "Host: node\r\nAuthorization: Bearer fuzz\r\n";
const BYTE_MS = 40;
const LIFETIME_MS_MAX = 4000;

/** The HTTP requests that slow clients send byte by byte. */
const SLOW = [
  `GET /health HTTP/1.1\r\n${AUTH}X: ${"slow".repeat(100)}`,
  `POST /broker/topics/fuzz.slow/produce HTTP/1.1\r\n${AUTH}Content-Length: 9000\r\n\r\nslow`,
  `POST /broker/commit HTTP/1.1\r\n${AUTH}Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n`,
];
/** The HTTP requests of slow clients that never read the reply. */
const DEAF = [
  `GET /broker/consume/fuzz.big/g/0?offset=0&limit=1000 HTTP/1.1\r\n${AUTH}\r\n`,
  `GET /broker/tail/fuzz.big/0?offset=0 HTTP/1.1\r\n${AUTH}\r\n`,
  `GET /swagger/swagger-ui-bundle.js HTTP/1.1\r\n${AUTH}\r\n`,
  `GET /kv/fuzz.big?watch=1 HTTP/1.1\r\n${AUTH}\r\n`,
];
const KINDS = [
  ...SLOW.map((head) => ({ head, isSlow: true, isDeaf: false })),
  { head: "", isSlow: false, isDeaf: false },
  ...DEAF.map((head) => ({ head, isSlow: false, isDeaf: true })),
];

/** Keeps `count` slow HTTP clients running next to the fuzzer until `stop` is called. */
export class SlowClients {
  started = 0;
  readonly #port: number;
  readonly #random: Prng;
  readonly #running: Promise<unknown>;
  #isStopping = false;

  constructor(port: number, random: Prng, count: number) {
    this.#port = port;
    this.#random = random;
    this.#running = Promise.all(Array.from({ length: count }, () => this.#live()));
  }

  /** Stops the slow clients and waits until all have ended. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  async #live(): Promise<void> {
    while (!this.#isStopping) {
      const kind = KINDS[this.#random.below(KINDS.length)];
      const ends = performance.now() + this.#random.below(LIFETIME_MS_MAX);
      const wire = await Wire.open(this.#port);
      this.started += 1;
      if (kind?.isDeaf === true) wire.stopReading();
      if (kind?.isSlow === false) wire.send(Buffer.from(kind.head));
      let at = 0;
      while (performance.now() < ends && !this.#isStopping && !wire.isClosed) {
        if (kind?.isSlow === true && at < kind.head.length)
          wire.send(Buffer.from(kind.head.slice(at, ++at)));
        await Bun.sleep(BYTE_MS);
      }
      if (this.#random.chance(0.5)) wire.reset();
      else wire.close();
    }
  }
}

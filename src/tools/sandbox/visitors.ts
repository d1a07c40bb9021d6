// Manages the visitors of the sandbox: limits their number, and ends expired visits.

import { Allowance } from "./allowance.ts";
import {
  SWEEP_MS,
  VISITORS_MAX,
  VISITORS_PER_CLIENT_MAX,
  VISITS_BURST,
  VISITS_PER_MINUTE,
} from "./bounds.ts";
import { type NodeOptions, Visitor } from "./visitor.ts";

const ID_BYTES = 32;
const MINUTE_S = 60;

/** All sandbox visitors by id. The ids are random, so they cannot be guessed. */
export class Visitors implements AsyncDisposable {
  readonly #options: NodeOptions;
  readonly #visitors = new Map<string, Visitor>();
  /** The IP address of each sandbox visitor, if known. */
  readonly #clients = new Map<string, string>();
  readonly #clock: () => number;
  readonly #visits: Allowance;
  readonly #sweeping: Timer;
  /** Departed sandbox visitors whose nodes are still stopping. They count towards the limit of visitors. */
  readonly #leaving = new Set<Promise<void>>();

  /** @param clock A monotonic clock in milliseconds. */
  constructor(options: NodeOptions, clock: () => number = () => performance.now()) {
    this.#options = options;
    this.#clock = clock;
    this.#visits = new Allowance(VISITS_BURST, VISITS_PER_MINUTE / MINUTE_S, clock());
    this.#sweeping = setInterval(() => this.#sweep(), SWEEP_MS);
  }

  /** Finds a sandbox visitor by id, unless the visit has expired. */
  find(id: string | undefined): Visitor | undefined {
    const visitor = id === undefined ? undefined : this.#visitors.get(id);
    return visitor !== undefined && visitor.leftMs(this.#clock()) > 0 ? visitor : undefined;
  }

  /**
   * Starts a visit and returns its id; undefined when the sandbox is full, or has too many visitors from the same IP
   * address.
   * @param client IP address of the visitor; undefined for a visitor on this machine.
   */
  enter(client?: string): string | undefined {
    const nowMs = this.#clock();
    this.#sweep();
    if (this.#visitors.size + this.#leaving.size >= VISITORS_MAX) return undefined;
    const others = this.#clients.values().filter((known) => known === client);
    if (client !== undefined && others.toArray().length >= VISITORS_PER_CLIENT_MAX)
      return undefined;
    if (!this.#visits.take(nowMs)) return undefined;
    const id = crypto.getRandomValues(new Uint8Array(ID_BYTES)).toHex();
    this.#visitors.set(id, new Visitor(this.#options, nowMs));
    if (client !== undefined) this.#clients.set(id, client);
    return id;
  }

  /** Ends a sandbox visit and stops the visitor's node. */
  async leave(id: string): Promise<void> {
    const visitor = this.#visitors.get(id);
    if (visitor === undefined) return;
    this.#visitors.delete(id);
    this.#clients.delete(id);
    const left: Promise<void> = visitor[Symbol.asyncDispose]().finally(() =>
      this.#leaving.delete(left),
    );
    this.#leaving.add(left);
    await left;
  }

  #sweep(): void {
    const nowMs = this.#clock();
    for (const [id, visitor] of this.#visitors)
      if (visitor.leftMs(nowMs) === 0) this.leave(id).catch(() => undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#sweeping);
    await Promise.all([
      ...[...this.#visitors.keys()].map((id) => this.leave(id)),
      ...this.#leaving,
    ]);
  }
}

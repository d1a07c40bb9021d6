// One visitor: a node with a temporary directory, the usage so far, and the end of the visit.

import { makeScratch, type NodeProcess, type Scratch, startNode } from "../proof/mod.ts";
import { Allowance } from "./allowance.ts";
import {
  CALL_MS_MAX,
  CALLS_BURST,
  CALLS_PER_SECOND,
  IDLE_MS_MAX,
  NODE_SETTINGS,
  VISIT_MS_MAX,
} from "./bounds.ts";

const TOKEN_BYTES = 24;

/** How visitors' nodes are started. */
export interface NodeOptions {
  readonly program: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** The reply of a visitor's node. */
export interface NodeReply {
  readonly status: number;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** A visitor with a node. Disposing of it stops the node and deletes its directory. */
export class Visitor implements AsyncDisposable {
  readonly calls: Allowance;
  readonly #scratch: Scratch;
  readonly #node: NodeProcess;
  readonly #token = crypto.getRandomValues(new Uint8Array(TOKEN_BYTES)).toHex();
  readonly #leaving = new AbortController();
  readonly #bornMs: number;
  #seenMs: number;
  #url: string | undefined;
  /** Bytes of values written so far. */
  writtenBytes = 0;
  /** When the visitor's last crash test started or ended. */
  provedMs = Number.NEGATIVE_INFINITY;
  isProving = false;

  constructor({ program, env }: NodeOptions, nowMs: number) {
    this.calls = new Allowance(CALLS_BURST, CALLS_PER_SECOND, nowMs);
    this.#bornMs = nowMs;
    this.#seenMs = nowMs;
    this.#scratch = makeScratch("sandbox");
    this.#node = startNode({
      program,
      env: { ...env, ...NODE_SETTINGS, RF_BEARER_TOKENS: this.#token },
      dataDir: this.#scratch.directory("node1"),
    });
    this.#node.ready(this.#leaving.signal).then(
      (url) => {
        this.#url = url;
      },
      () => undefined, // `state` reports a node that has ended; otherwise the visit is over.
    );
  }

  /** Whether the visitor's node is starting, is ready or has exited. */
  get state(): "starting" | "ready" | "ended" {
    if (!this.#node.isAlive) return "ended";
    return this.#url === undefined ? "starting" : "ready";
  }

  /** Records that the visitor is active. */
  seen(nowMs: number): void {
    this.#seenMs = nowMs;
  }

  /** Milliseconds until the visit ends if the visitor does nothing; 0: it has ended. */
  leftMs(nowMs: number): number {
    // A visitor counts as active during a crash test.
    const idleMs = this.isProving ? 0 : nowMs - this.#seenMs;
    return Math.max(0, Math.min(IDLE_MS_MAX - idleMs, VISIT_MS_MAX - (nowMs - this.#bornMs)));
  }

  /** Sends a request to the node with its only token. Undefined when the node does not answer. */
  async call(method: "GET" | "POST", path: string, body?: string): Promise<NodeReply | undefined> {
    if (this.#url === undefined) return undefined;
    try {
      const reply = await fetch(`${this.#url}${path}`, {
        method,
        headers: { authorization: `Bearer ${this.#token}` },
        // If a kept-alive connection breaks, `fetch` would send the request a second time.
        keepalive: false,
        redirect: "error",
        signal: AbortSignal.timeout(CALL_MS_MAX),
        ...(body !== undefined && { body }),
      });
      return { status: reply.status, fields: (await reply.json()) as NodeReply["fields"] };
    } catch {
      return undefined;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#leaving.abort(new Error("The visit is over"));
    await this.#node[Symbol.asyncDispose]();
    this.#scratch[Symbol.dispose]();
  }
}

// One visitor of the sandbox: a node with a temporary directory, the visitor's usage so far, and when the visit expires.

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

/** How the sandbox starts the nodes of its visitors. */
export interface NodeOptions {
  readonly program: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** The HTTP reply of a sandbox visitor's node. */
export interface NodeReply {
  readonly status: number;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** A sandbox visitor with a trial node. Disposing of the visitor stops the node and deletes its directory. */
export class Visitor implements AsyncDisposable {
  readonly calls: Allowance;
  readonly #scratch: Scratch;
  readonly #node: NodeProcess;
  readonly #token = crypto.getRandomValues(new Uint8Array(TOKEN_BYTES)).toHex();
  readonly #leaving = new AbortController();
  readonly #bornMs: number;
  #seenMs: number;
  #url: string | undefined;
  /** Bytes that count against the sandbox visitor's write quota so far: record values, plus a fixed amount per record. */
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
      () => undefined, // Ignore the failure: either the node has exited, which `state` reports, or the visit is over.
    );
  }

  /** Whether the visitor's node is starting, is ready or has exited. */
  get state(): "starting" | "ready" | "ended" {
    if (!this.#node.isAlive) return "ended";
    return this.#url === undefined ? "starting" : "ready";
  }

  /** Notes activity of the sandbox visitor, which resets the visit's idle timeout. */
  seen(nowMs: number): void {
    this.#seenMs = nowMs;
  }

  /** Milliseconds until the sandbox visit expires if the visitor stays idle; 0 if it has expired. */
  leftMs(nowMs: number): number {
    // A visitor counts as active during a crash test.
    const idleMs = this.isProving ? 0 : nowMs - this.#seenMs;
    return Math.max(0, Math.min(IDLE_MS_MAX - idleMs, VISIT_MS_MAX - (nowMs - this.#bornMs)));
  }

  /** Sends a request to the visitor's node with that node's bearer token. Returns undefined when the node does not answer. */
  async call(method: "GET" | "POST", path: string, body?: string): Promise<NodeReply | undefined> {
    if (this.#url === undefined) return undefined;
    try {
      const reply = await fetch(`${this.#url}${path}`, {
        method,
        proxy: false,
        headers: { authorization: `Bearer ${this.#token}` },
        // Disable keep-alive: if a reused connection breaks, `fetch` would send the request a second time.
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

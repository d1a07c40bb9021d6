// One simulated node with its HTTP routes, which can be restarted, or restored from a backup.

import { loadConfig } from "../../../src/base/config/mod.ts";
import { backupOf, Restore, readParts } from "../../../src/engine/log/mod.ts";
import type { Prng } from "../../support/prng.ts";
import type { SimDisk } from "../../support/sim/disk.ts";
import { SimNode, simDisk, TestClock } from "../../support/sim/node.ts";
import { EventLoop } from "../listeners/event-loop.ts";
import { type HttpRequest, targetOf } from "../listeners/http-requests.ts";
import { Listeners } from "../listeners/node.ts";

const ENV = { RF_KAFKA_ADDR: "127.0.0.1:9092" };
const { config } = loadConfig({ argv: [], env: ENV, readFile: () => undefined }).value;

export class Site {
  readonly clock = new TestClock();
  readonly loop = new EventLoop(() => this.clock.monotonic);
  node: SimNode;
  listeners: Listeners;
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  start(disk: SimDisk = simDisk()): void {
    this.listeners?.kill();
    const listeners = new Listeners("node1", config, this.loop.fail);
    const options = { sink: listeners.sink, brokerLimits: { shares: listeners.shares } };
    this.node = SimNode.ready(disk, options, this.clock);
    listeners.use(this.node.broker);
    this.listeners = listeners;
  }

  restart(): void {
    this.node.rest();
    this.start(this.node.disk);
  }

  backup() {
    this.node.rest();
    const pieces = Array.from(backupOf(this.node.disk.files, {}), (piece) => Buffer.from(piece));
    const bytes = Buffer.concat(pieces);
    const read = (at: number, into: Uint8Array) => bytes.copy(into, 0, at, at + into.length);
    return { name: "the backup", bytes: bytes.length, read };
  }

  restore(backup): void {
    const disk = simDisk();
    const id = Array.from({ length: 32 }, () => this.#prng.below(16).toString(16)).join("");
    const restore = new Restore(disk.files, { nodeId: "node1", randomId: () => id });
    readParts(backup, undefined, restore, () => undefined);
    restore.finish();
    this.start(disk);
  }

  until(isDone: () => boolean): void {
    this.node.until(() => {
      this.loop.pass();
      this.listeners.tick();
      return isDone();
    });
  }

  pass(elapsedMs: number): void {
    const endMs = this.clock.monotonic + elapsedMs;
    this.until(() => this.clock.monotonic >= endMs);
  }

  wait<T>(work: Promise<T>): T {
    work.catch(() => undefined);
    this.until(() => Bun.peek.status(work) !== "pending");
    if (Bun.peek.status(work) === "rejected") throw Bun.peek(work);
    return Bun.peek(work) as T;
  }

  open(request: HttpRequest): Response {
    const { method, path, params = {}, headers } = request;
    const body = method === "GET" ? undefined : JSON.stringify(request.body ?? {});
    const length = body && { "content-length": `${body.length}` };
    const init = { method, body, headers: { authorization: "Bearer dev", ...length, ...headers } };
    const route = this.listeners.routes.find((one) => one.method === method && one.path === path);
    const sent = new Request(`http://localhost${targetOf(request)}`, init);
    return this.wait(Promise.resolve(route.serve(sent, params)));
  }

  /** Returns the JSON of the reply. */
  call(request: HttpRequest) {
    return this.wait(this.open(request).json());
  }

  /** Sends a change that must succeed. */
  change(path: string, body: object) {
    const reply = this.call({ method: "POST", path, body });
    if (reply.ok !== true) throw new Error(`${path} is refused: ${reply.message}`);
    return reply;
  }
}

// Sends requests to the listeners of simulated nodes, and judges each reply.

import * as v from "valibot";
import { limits } from "../../../src/base/config/mod.ts";
import { InvariantError } from "../../../src/base/lib/assert.ts";
import { FEATURE_LEVEL_MIN } from "../../../src/base/model/features.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import type { Connection } from "../../../src/server/kafka/connection.ts";
import type { Trace } from "../trace.ts";
import { TAIL_TOPIC } from "./aborted-tail.ts";
import type { EventLoop } from "./event-loop.ts";
import { type HttpRequest, targetOf } from "./http-requests.ts";
import type { KafkaRequest } from "./kafka-requests.ts";
import { LIVE_TOPIC } from "./live-readers.ts";
import type { Listeners } from "./node.ts";
import { PASSED_TOPIC } from "./passed-reader.ts";
import { type Facts, gather, type Values } from "./values.ts";
import { WIDE_TOPIC } from "./wide-topic.ts";

/** A request of either protocol. */
export type Drawn = HttpRequest | KafkaRequest;

/** A request whose reply has not ended. */
interface Open {
  readonly name: string;
  readonly node: Listeners;
}

/** A connection of Kafka's protocol, and its requests in their order. */
interface Line {
  readonly node: Listeners;
  readonly connection: Connection;
  readonly waiting: { readonly open: Open; readonly request: KafkaRequest }[];
  hasLeft?: boolean;
  /** When the last reply came, after which the next request could begin. */
  repliedMs?: number;
}

const TEXT_SHOWN = 400;
const shown = (value: unknown): string =>
  (
    JSON.stringify(value, (_, item) =>
      item?.type === "Buffer" || ArrayBuffer.isView(item) ? "bytes" : item,
    ) ?? ""
  )
    .replaceAll(/x{20,}/g, (run) => `x*${run.length}`)
    .slice(0, TEXT_SHOWN);

/** The values that a request names. */
export const factsOf = (request: Drawn): Facts =>
  gather(
    new Map(),
    "dialect" in request ? request.body : [request.params, { url: request.query }, request.body],
  );

/** All clients of one seed. */
export class Clients {
  readonly open = new Set<Open>();
  /** Number of requests that have succeeded. */
  succeeded = 0;
  /** Set once the cluster has been whole for so long that a timeout means that something is stuck. */
  isCalm = false;
  wholeSinceMs = 0;
  /** When the last request ended. */
  repliedMs = 0;
  /** The time that all clocks have last skipped. */
  lastJump = { fromMs: 0, toMs: 0 };
  /** Undefined: `dev`. */
  token: string | undefined;
  readonly #values: Values;
  readonly #loop: EventLoop;
  readonly #trace: Trace;
  readonly #lines = new Set<Line>();
  #sent = 0;

  constructor(values: Values, loop: EventLoop, trace: Trace) {
    this.#values = values;
    this.#loop = loop;
    this.#trace = trace;
  }

  /** Sends a request. A client with `patienceMs` disconnects after that time. */
  send(node: Listeners, request: Drawn, patienceMs?: number): void {
    if ("dialect" in request) this.#sendKafka(node, request, patienceMs);
    else void this.call(node, request, patienceMs);
  }

  /** Forgets the requests to a node that was killed. */
  cutOff(node: Listeners): void {
    for (const open of this.open) if (open.node === node) this.open.delete(open);
    for (const line of this.#lines) if (line.node === node) this.#lines.delete(line);
  }

  #begin(node: Listeners, what: string, body: unknown): Open {
    const open = { node, name: `#${++this.#sent} ${what} at ${node.id}` };
    this.#trace.event("request", `${open.name} ${shown(body)}`);
    this.open.add(open);
    return open;
  }

  #end(open: Open, outcome: string, facts?: Facts): void {
    if (!this.open.delete(open)) return;
    this.repliedMs = this.#trace.now;
    this.#trace.event("reply", `${open.name}: ${outcome}`);
    if (facts === undefined) return;
    this.succeeded += 1;
    const isReserved = (all: unknown[]) =>
      [TAIL_TOPIC, WIDE_TOPIC, PASSED_TOPIC, LIVE_TOPIC].some((topic) => all.includes(topic));
    if (!facts.values().some(isReserved)) this.#values.remember(facts);
  }

  #claim(isTrue: boolean, open: Open, what: string): void {
    if (!isTrue && open.node.isAlive) this.#loop.fail(new Error(`${open.name} ${what}`));
  }

  /** Whether the last jump of the clocks has passed the end of a long poll, which then had no time to answer before its deadline. */
  #isJumpedOver(drawn: HttpRequest, sentMs: number): boolean {
    const [waitMs = 0] = factsOf(drawn).get("waitms") ?? [];
    const endMs = sentMs + Math.min(Number(waitMs), limits.LONG_POLL_MS_MAX);
    return endMs >= this.lastJump.fromMs && endMs <= this.lastJump.toMs;
  }

  /** Sends an HTTP request. Resolves with the JSON of its reply, if it has any. */
  call(node: Listeners, drawn: HttpRequest, patienceMs?: number): Promise<unknown> {
    const { method, path, body } = drawn;
    const sentMs = this.#trace.now;
    const target = targetOf(drawn);
    const open = this.#begin(node, `${method} ${target.slice(0, TEXT_SHOWN)}`, body);
    const bytes = Buffer.from(typeof body === "string" ? body : (JSON.stringify(body) ?? ""));
    const left = new AbortController();
    const leaveAfter = (delayMs: number) =>
      this.#loop.after(delayMs, () => node.isAlive && left.abort());
    const request = new Request(`http://${node.id}${target}`, {
      method,
      headers: {
        ...drawn.headers,
        authorization: `Bearer ${drawn.token ?? this.token ?? "dev"}`,
        "content-length": `${bytes.length}`,
      },
      signal: left.signal,
      ...(method !== "GET" && { body: bytes }),
    });
    if (patienceMs !== undefined) leaveAfter(patienceMs);
    const route = node.routes.find((one) => one.method === method && one.path === path);
    const exchange = async (): Promise<unknown> => {
      if (route === undefined) throw new Error("There is no such route");
      const reply = await route.serve(request, drawn.params ?? {});
      const type = reply.headers.get("content-type") ?? "";
      const isJson = type.startsWith("application/json");
      // A stream of events has no end.
      if (!isJson) leaveAfter(this.#values.pick([0, 50, 1000]));
      const text = await textOf(reply, left.signal);
      const json = isJson && text !== undefined ? JSON.parse(text) : undefined;
      this.#claim(reply.status !== 500, open, `gets 500: ${text}`);
      const isStuck =
        this.isCalm && json?.error === "timeout" && !this.#isJumpedOver(drawn, sentMs);
      this.#claim(!isStuck, open, "gets nothing but a timeout");
      if (reply.status === 200 && json !== undefined && typeof route.reply !== "string") {
        const [issue] = v.safeParse(route.reply, json).issues ?? [];
        const wrong = issue && `${v.getDotPath(issue)}: ${issue.message}`;
        this.#claim(wrong === undefined, open, `gets a reply against its schema: ${wrong}`);
      }
      const facts = reply.ok
        ? gather(factsOf(drawn), method === "GET" && !path.startsWith("/broker") ? {} : json)
        : undefined;
      // Only leases that were handed out are worth following. Those that a request has named are mostly over.
      const leases = gather(new Map(), json?.messages).get("lease");
      if (leases === undefined) facts?.delete("lease");
      else facts?.set("lease", leases);
      this.#end(open, `${reply.status} ${json?.error ?? ""}`, facts);
      return json;
    };
    return exchange().catch((error: unknown) =>
      this.#claim(false, open, `fails: ${(error as Error).stack}`),
    );
  }

  #sendKafka(node: Listeners, request: KafkaRequest, patienceMs: number | undefined): void {
    const { dialect, body } = request;
    const lines = [...this.#lines].filter((line) => line.node === node);
    const isNew = lines.length === 0 || this.#values.prng.chance(0.5);
    // The listener accepts no connection then.
    if (isNew && (node.serving.liveBroker?.featureLevel ?? 0) < FEATURE_LEVEL_MIN) return;
    const line = isNew ? this.#connect(node) : this.#values.pick(lines);
    const open = this.#begin(node, `${dialect.api.name} v${dialect.version}`, body);
    if ((body as { acks?: number }).acks === 0) this.#end(open, "expects none");
    else line.waiting.push({ open, request });
    // After a login, successful or not, the connection may take no other request.
    if (dialect.api.name.startsWith("Sasl")) this.#lines.delete(line);
    line.connection.receive(dialect.encode(body));
    if (patienceMs === undefined) return;
    this.#loop.after(patienceMs, () => {
      if (!node.isAlive) return;
      line.hasLeft = true;
      this.#drop(line, "the client leaves");
      line.connection.ended();
    });
  }

  #drop(line: Line, why: string): void {
    this.#lines.delete(line);
    for (const { open } of line.waiting.splice(0)) this.#end(open, why);
  }

  #connect(node: Listeners): Line {
    const receive = (frames: Buffer): void => {
      if (line.hasLeft === true) return;
      for (let at = 0; at < frames.length && node.isAlive; at += 4 + frames.readInt32BE(at)) {
        const first = line.waiting.shift();
        if (first === undefined) throw new Error(`${node.id} sends a reply that nobody expects`);
        const { open, request } = first;
        const reply = request.dialect.decode(
          frames.subarray(at + 4, at + 4 + frames.readInt32BE(at)),
        );
        const errors = [...new Set(gather(new Map(), reply).get("error"))];
        this.#claim(
          !errors.includes(CODE.unknownServerError),
          open,
          `gets UNKNOWN_SERVER_ERROR: ${shown(reply)}`,
        );
        const hadTime = (line.repliedMs ?? 0) <= this.wholeSinceMs;
        const isStuck = this.isCalm && hadTime && errors.includes(CODE.requestTimedOut);
        line.repliedMs = this.#trace.now;
        this.#claim(!isStuck, open, "gets nothing but a timeout");
        const isGood =
          errors.length > 0 &&
          errors.every((code) => code === CODE.none || code === CODE.memberIdRequired);
        // What the reply says, such as a new epoch, replaces what the request has said.
        const facts = new Map([...factsOf(request), ...gather(new Map(), reply)]);
        this.#end(open, errors.join(), isGood ? facts : undefined);
      }
    };
    const connection = node.connect({
      receive: (frames) => {
        try {
          receive(frames);
        } catch (error) {
          this.#loop.fail(error);
        }
      },
      // The node logs it if a handler's error is the reason.
      closed: () => this.#drop(line, "the node closes the connection"),
    });
    if (this.token !== undefined) connection.session.logIn(Buffer.from(`\0\0${this.token}`));
    const line: Line = { node, connection, waiting: [] };
    this.#lines.add(line);
    return line;
  }
}

/** Reads the body of a reply. Undefined if the client leaves, or the node breaks it off. */
async function textOf({ body }: Response, left: AbortSignal): Promise<string | undefined> {
  if (body === null) return undefined;
  const reader = body.getReader();
  const cancel = (): void => void reader.cancel().catch(() => undefined);
  if (left.aborted) cancel();
  left.addEventListener("abort", cancel);
  const pieces: Uint8Array[] = [];
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read())
      pieces.push(Buffer.from(next.value));
  } catch (error) {
    if ([TypeError, RangeError, InvariantError].some((bug) => error instanceof bug)) throw error;
    return undefined;
  }
  return left.aborted ? undefined : Buffer.concat(pieces).toString();
}

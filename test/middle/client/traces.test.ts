// The client's spans and the headers that connect them, with OpenTelemetry's own SDK and a running node.

import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  expect,
  setDefaultTimeout,
  test,
} from "bun:test";
import * as otel from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { Ayder, type Message } from "../../../src/client/mod.ts";
import { delegating } from "../../../src/client/tasks/elsewhere.ts";
import { Tracing } from "../../../src/client/tracing.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const FOREIGN = { traceparent: `00-${"a".repeat(32)}-${"b".repeat(16)}-01`, tracestate: "shop=1" };
const ONCE = { untilEmpty: true, onError: () => undefined };
const exporter = new InMemorySpanExporter();
const { path: dataDir, clean } = temporaryDirectory();
let node: RunningNode;
let ayder: Ayder;

beforeAll(async () => {
  node = await startNode({ dataDir });
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  clean();
});
beforeEach(() => {
  exporter.reset();
  const spanProcessors = [new SimpleSpanProcessor({ exporter })];
  otel.trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }));
  ayder = new Ayder({ nodes: [node.url], trace: otel });
});
afterEach(() => {
  otel.trace.disable();
  otel.context.disable();
});

const spans = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);
const parentOf = (span: { spanContext(): otel.SpanContext } | undefined): string =>
  `00-${span?.spanContext().traceId}-${span?.spanContext().spanId}-01`;

async function read(topic: string, count: number): Promise<Message[]> {
  const messages: Message[] = [];
  for await (const message of ayder.tail(topic, { from: "earliest" }))
    if (messages.push(message) === count) break;
  return messages;
}

test("a job continues its producer's trace, and a page links to it, without a propagator or a context manager", async () => {
  await ayder.topics.create("a.out");
  void ayder.produce("a", 1, { headers: { kind: "x" } });
  await ayder.flush();
  const [sent] = spans("send a");
  await ayder.work(
    "a",
    "q",
    (_, txn) => txn.produce("a.out", 2).schedule("a.out", "s", { at: Date.now() }),
    ONCE,
  ).done;
  const consumer = ayder.consume("a", "g", () => undefined);
  await waitUntil("the page", () => spans("process a").length === 2);
  await consumer.stop();

  const [job, page] = spans("process a");
  const id = sent?.spanContext().spanId;
  expect([sent?.kind, job?.kind]).toEqual([otel.SpanKind.PRODUCER, otel.SpanKind.CONSUMER]);
  expect([job, page].map((span) => span?.parentSpanContext?.spanId)).toEqual([id, undefined]);
  expect([job, page].map((span) => span?.links.map((link) => link.context.spanId))).toEqual([
    [id],
    [id],
  ]);
  expect(job?.attributes).toEqual({
    "messaging.system": "ayder",
    "messaging.operation.name": "process",
    "messaging.operation.type": "process",
    "messaging.destination.name": "a",
    "messaging.consumer.group.name": "q",
    "messaging.destination.partition.id": "0",
    "messaging.message.id": "0/0",
  });
  expect(page?.attributes["messaging.batch.message_count"]).toBe(1);
  expect((await read("a", 1))[0]?.headers).toEqual({ kind: "x", traceparent: parentOf(sent) });
  const results = await read("a.out", 2);
  expect(results.map(({ headers }) => headers["traceparent"])).toEqual([parentOf(job), undefined]);
});

test("a handler runs in its span, and passes on tracestate; a caller's traceparent is kept", async () => {
  otel.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  await ayder.produce("b", 1, { headers: FOREIGN });
  const headerList = [{ name: "n", value: null }];
  await ayder.work("b", "q", () => ayder.produce("b.out", 2, { headerList }), ONCE).done;

  const [[job], [sent]] = [spans("process b"), spans("send b.out")];
  expect((await read("b", 1))[0]?.headers).toEqual(FOREIGN);
  expect(job?.parentSpanContext).toMatchObject({ spanId: "b".repeat(16), isRemote: true });
  expect(sent?.parentSpanContext?.spanId).toBe(job?.spanContext().spanId);
  const [result] = await read("b.out", 1);
  expect(result?.headers).toEqual({ n: "", traceparent: parentOf(sent), tracestate: "shop=1" });
});

test("a call is repeated under its idempotency key in another span", async () => {
  otel.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  await ayder.topics.create("c");
  const options = { idempotencyKey: "k" };
  const attempt = () =>
    otel.trace.getTracer("shop").startActiveSpan("request", async (span) => {
      const { duplicate } = await ayder.transact((txn) => txn.produce("c", 1), options);
      return [parentOf(span), duplicate];
    });
  const [[traceparent, first], [, second]] = [await attempt(), await attempt()];

  expect([first, second]).toEqual([false, true]);
  expect((await read("c", 1))[0]?.headers).toEqual({ traceparent: `${traceparent}` });
});

test("a failure marks its span, and the trace outlasts a dead letter and a redrive", async () => {
  const queue = { maxAttempts: 1, deadLetter: "d.dead" };
  await ayder.topics.create("d.bad");
  await ayder.produce("d", 1);
  await ayder.work("d", "q", () => Promise.reject(new RangeError("No")), { ...ONCE, queue }).done;
  const [letter] = await read("d.dead", 1);
  await ayder.queues.redrive("d", "q");
  await ayder.work("d", "q", () => new Promise(() => undefined), { ...ONCE, timeoutMs: 1 }).done;
  const consumer = ayder.consume("d", "g", () => Promise.reject("No"), {
    limit: 1,
    maxAttempts: 1,
    deadLetter: "d.bad",
    onError: ONCE.onError,
  });
  const [bad] = await read("d.bad", 1);
  await consumer.stop();

  const [sent] = spans("send d");
  const failed = spans("process d").slice(0, 3);
  expect([letter, bad].map((one) => one?.headers["traceparent"])).toEqual([
    parentOf(sent),
    parentOf(sent),
  ]);
  expect(failed.map((span) => span.attributes["error.type"])).toEqual([
    "RangeError",
    "handler_timeout",
    "_OTHER",
  ]);
  expect(failed[0]?.status).toEqual({ code: otel.SpanStatusCode.ERROR, message: "RangeError: No" });
  expect(failed[1]?.parentSpanContext?.spanId).toBe(sent?.spanContext().spanId);
});

test("the trace counts towards the limit of headers, and what is refused without it still is", async () => {
  const headers = { big: "x".repeat(16_350) };
  await new Ayder({ nodes: [node.url] }).produce("e", 1, { headers });
  for (const refused of [headers, ["x"], new Map([["a", "b"]])])
    await ayder.produce("e", 1, { headers: refused as never }).catch(() => undefined);

  const types = spans("send e").map((span) => span.attributes["error.type"]);
  expect(types).toEqual(["invalid_parameter", "invalid_parameter", "TypeError"]);
  expect(() => new Ayder({ trace: true as never })).toThrow("@opentelemetry/api");
});

test("records have no trace without the option or an SDK, and an invalid traceparent is no parent", async () => {
  const invalid = ["x", `00-${"0".repeat(32)}-${"b".repeat(16)}-01`, `${FOREIGN.traceparent}-1`];
  const plain = new Ayder({ nodes: [node.url] });
  for (const traceparent of invalid) await plain.produce("f", 1, { headers: { traceparent } });
  await plain.produce("f", 1);
  await ayder.work("f", "q", () => undefined, ONCE).done;
  otel.trace.disable();
  await new Ayder({ nodes: [node.url], trace: otel }).produce("f", 1);

  expect(spans("process f").map(({ links }) => links)).toEqual([[], [], [], []]);
  expect((await read("f", 5)).slice(3).map(({ headers }) => headers)).toEqual([{}, {}]);
});

test("an instrumentation of fetch sees no poll and no probe of an idle worker, but the calls of its handler", async () => {
  otel.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  const asked: string[] = [];
  const client = new Ayder({
    nodes: [node.url],
    silenceMs: 400,
    fetch: (url, init) => {
      const { pathname } = new URL(url);
      asked.push(pathname);
      otel.trace.getTracer("fetch").startSpan(pathname).end();
      return fetch(url, init);
    },
  });
  const worker = client.work("idle", "q", () => client.keys.get("idle/k"));

  await waitUntil("it has probed", () => asked.includes("/health"));
  expect([...spans("/health"), ...spans("/broker/lease")]).toEqual([]);
  await ayder.produce("idle", 1);
  await waitUntil("the handler's call is traced", () => spans("/kv/idle/k").length === 1);
  await worker.stop();
});

test("a task whose process is lost gets its span from the worker", async () => {
  await ayder.produce("lost", "job", { headers: FOREIGN });
  const report = { isLost: true, error: "Its process was killed" };
  const handler = delegating(() => Promise.resolve(report), new Tracing(otel));
  await new Ayder({ nodes: [node.url] }).work("lost", "w", handler, ONCE).done;

  expect(spans("process lost")[0]?.status.message).toBe("Its process was killed");
  expect(spans("process lost")[0]?.spanContext().traceId).toBe("a".repeat(32));
});

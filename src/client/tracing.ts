// Makes spans by OpenTelemetry's conventions for messaging, with the API that the application passes in. It writes and reads
// W3C Trace Context itself: a global propagator may be missing, or add baggage, which would be stored with the record.

import { AyderError } from "./errors.ts";
import { type Job, reasonOf } from "./job.ts";
import { type Message, refuseOpaque } from "./messages.ts";
import type { RecordOptions, Stamp } from "./transaction.ts";

interface SpanContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
  readonly traceState?: { serialize(): string } | undefined;
}

interface ApiSpan {
  spanContext(): SpanContext;
  setAttribute(name: string, value: string): unknown;
  setStatus(status: { code: number; message?: string }): unknown;
  recordException(error: Error | string): unknown;
  end(): unknown;
}

interface Tracer {
  startSpan(name: string, options: object, context: unknown): ApiSpan;
}

/** What the client uses of the module `@opentelemetry/api`. */
export interface OpenTelemetryApi {
  readonly ROOT_CONTEXT: unknown;
  readonly context: {
    active(): unknown;
    with(context: unknown, run: () => unknown): unknown;
  };
  readonly trace: {
    getTracer(name: string): Tracer;
    getSpanContext(context: unknown): SpanContext | undefined;
    setSpanContext(context: unknown, span: SpanContext): unknown;
    setSpan(context: unknown, span: ApiSpan): unknown;
  };
  createTraceState?(header: string): { serialize(): string };
}

/** A span that has begun. */
export interface Span {
  readonly stamp: Stamp;
  /** Calls a handler with this as the active span. */
  run(handler: () => unknown): unknown;
  /** Only the first call counts. */
  end(failure?: { readonly error: unknown }): void;
}

/** Values of OpenTelemetry's `SpanKind` and `SpanStatusCode`. */
const KINDS = { send: 3, process: 4 };
const STATUS_ERROR = 2;
const LINKS_MAX = 128;
/** W3C Trace Context §3.2: only a version after 00 may have more fields, and no id is all zeros. */
const TRACEPARENT =
  /^\s*(?!ff|00.{53}-)[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:-|\s*$)/;

/** The spans of one client. */
export class Tracing {
  readonly #api: OpenTelemetryApi;
  readonly #tracer: Tracer;

  constructor(api: OpenTelemetryApi) {
    if (typeof api?.trace?.getTracer !== "function")
      throw new TypeError('trace must be the module: import * as otel from "@opentelemetry/api"');
    this.#api = api;
    this.#tracer = api.trace.getTracer("ayder");
  }

  /** Stamps records with the span that is active then. Without a context manager none ever is, and `outer` counts. */
  stamp(outer?: Span): Stamp {
    const { trace, context } = this.#api;
    return (options) => {
      const active = trace.getSpanContext(context.active());
      return active === undefined ? (outer?.stamp(options) ?? options) : stamped(options, active);
    };
  }

  sending(topic: string): Span {
    return this.#begin("send", topic, {}, this.#api.context.active());
  }

  /** A job continues its producer's trace. @param startTime If it has begun earlier. */
  working(job: Job, startTime?: Date): Span {
    const { trace, ROOT_CONTEXT } = this.#api;
    const origins = this.#originsOf([job]);
    const attributes = {
      "messaging.consumer.group.name": job.group,
      "messaging.destination.partition.id": `${job.partition}`,
      "messaging.message.id": `${job.partition}/${job.offset}`,
    };
    const parent = origins[0] ? trace.setSpanContext(ROOT_CONTEXT, origins[0]) : ROOT_CONTEXT;
    return this.#begin("process", job.topic, attributes, parent, origins, startTime);
  }

  /** A page has many producers, and begins a trace of its own. */
  consuming(topic: string, group: string, page: readonly Message[]): Span {
    const attributes = {
      "messaging.consumer.group.name": group,
      "messaging.batch.message_count": page.length,
    };
    return this.#begin("process", topic, attributes, this.#api.ROOT_CONTEXT, this.#originsOf(page));
  }

  /** The distinct spans that have produced these records. */
  #originsOf(messages: readonly Message[]): SpanContext[] {
    const origins = new Map<string, SpanContext>();
    for (const { headers } of messages) {
      const { traceparent = "", tracestate } = headers;
      const [, traceId, spanId, flags] = TRACEPARENT.exec(traceparent) ?? [];
      if (traceId === undefined || spanId === undefined) continue;
      const traceState = tracestate ? this.#api.createTraceState?.(tracestate) : undefined;
      const origin = {
        traceId,
        spanId,
        traceFlags: Number(`0x${flags}`),
        traceState,
        isRemote: true,
      };
      if (origins.set(spanId, origin).size === LINKS_MAX) break;
    }
    return [...origins.values()];
  }

  #begin(
    operation: keyof typeof KINDS,
    topic: string,
    more: object,
    parent: unknown,
    origins: readonly SpanContext[] = [],
    startTime?: Date,
  ): Span {
    const { trace, context } = this.#api;
    const attributes = {
      "messaging.system": "ayder",
      "messaging.operation.name": operation,
      "messaging.operation.type": operation,
      "messaging.destination.name": topic,
      ...more,
    };
    const links = origins.map((origin) => ({ context: origin }));
    const options = { kind: KINDS[operation], attributes, links, startTime };
    const span = this.#tracer.startSpan(`${operation} ${topic}`, options, parent);
    let isOver = false;
    return {
      stamp: (record) => stamped(record, span.spanContext()),
      run: (handler) => context.with(trace.setSpan(parent, span), handler),
      end: (failure) => {
        if (isOver) return;
        isOver = true;
        if (failure !== undefined) mark(span, failure.error);
        span.end();
      },
    };
  }
}

function stamped(options: RecordOptions, span: SpanContext): RecordOptions {
  const flags = span.traceFlags.toString(16).padStart(2, "0");
  const traceparent = `00-${span.traceId}-${span.spanId}-${flags}`;
  // Without an SDK, the ids of a span are zeros.
  if (!TRACEPARENT.test(traceparent)) return options;
  const tracestate = span.traceState?.serialize();
  const added = { traceparent, ...(tracestate ? { tracestate } : {}) };
  const { headers, headerList } = options;
  if (headerList) {
    if (headerList.some(({ name }) => name === "traceparent")) return options;
    const listed = Object.entries(added).map(([name, value]) => ({ name, value }));
    return { ...options, headerList: [...headerList, ...listed] };
  }
  if (headers === undefined) return { ...options, headers: added };
  // The record has the headers as JSON writes them, and the node must still refuse what is no object.
  const own: RecordOptions["headers"] = JSON.parse(JSON.stringify(refuseOpaque(headers)));
  if (typeof own !== "object" || Array.isArray(own) || own?.["traceparent"] !== undefined)
    return options;
  return { ...options, headers: { ...own, ...added } };
}

function mark(span: ApiSpan, error: unknown): void {
  const message = reasonOf(error) ?? "Failed";
  const kind = error instanceof Error ? error.constructor.name : "";
  span.setAttribute("error.type", error instanceof AyderError ? error.code : kind || "_OTHER");
  span.recordException(error instanceof Error ? error : message);
  span.setStatus({ code: STATUS_ERROR, message });
}

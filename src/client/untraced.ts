// Keeps polls and health probes out of an application's traces. An instrumentation of `fetch` would begin a trace for each,
// whether or not the client has the option `trace`, so this uses what OpenTelemetry has registered globally.

interface ContextManager {
  active(): { setValue(key: symbol, value: unknown): unknown };
  with<T>(context: unknown, run: () => T): T;
}

const API = Symbol.for("opentelemetry.js.api.1");
const SUPPRESSED = Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");

/** Calls `send` in a context in which OpenTelemetry's SDK records no span. */
export function untraced<T>(send: () => T): T {
  const manager = (globalThis as { [API]?: { readonly context?: ContextManager } })[API]?.context;
  return manager ? manager.with(manager.active().setValue(SUPPRESSED, true), send) : send();
}

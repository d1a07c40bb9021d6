// The load generator: sends requests to an HTTP server as fast as it answers, or at a fixed rate, and measures throughput
// and latency. It checks only the status of replies and does not import the server. At a fixed rate, latency is measured
// from when a request was due, so that a stall of the server counts in full.
// `bench/` and `ayder bench` call it; `proof` uses its connections, but not its measurements.

export { Http1Reply } from "../../base/lib/codecs/http1-reply.ts";
export { connect, Outbox, type SocketUser } from "./connection.ts";
export { encodeHttp1 } from "./http1-connection.ts";
export { LatencyHistogram, type LatencySummary } from "./latency-histogram.ts";
export {
  type CpuTime,
  cpuBetween,
  readProcessCpu,
  readProcessesCpu,
} from "./process-cpu.ts";
export {
  type CpuFigures,
  type LoadOptions,
  type LoadProgress,
  type LoadResult,
  runLoad,
} from "./run-load.ts";
export {
  batchWork,
  consumeWork,
  produceWork,
  type RequestShape,
  recordsWork,
  tailWork,
  type Work,
  type WorkTarget,
} from "./work.ts";

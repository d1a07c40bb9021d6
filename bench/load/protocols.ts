// The load generator over HTTP/1.1 or HTTP/2. Only benchmarks use HTTP/2, so its client is not in the program.

import { type LoadOptions, type LoadResult, runLoad } from "../../src/tools/load/mod.ts";
import { Http2Connection } from "./http2-connection.ts";

export interface ProtocolOptions extends LoadOptions {
  readonly protocol: "http1" | "http2";
  /** Requests in flight per HTTP/2 connection. */
  readonly streams?: number;
}

export const runLoadOver = (options: ProtocolOptions): Promise<LoadResult> =>
  options.protocol === "http1"
    ? runLoad(options)
    : runLoad(options, (run) => new Http2Connection(run, options.streams ?? 1));

// The upper limit for throughput in the benchmark against other systems: a route that reads the body, replies and stores
// nothing. It uses the same HTTP
// server as Ayder, so no system on this server can be faster.

import { produceWork } from "../../src/tools/load/mod.ts";
import { startNoop } from "../load/servers.ts";
import type { Peer, RunningPeer } from "./peer.ts";
import { httpSlice } from "./slices.ts";

/** A no-op server as a benchmarked system. It gets the same single-record requests as Ayder, and its replies have the same length. */
export const ceiling: Peer = {
  name: "No-op baseline",
  durability: "none",
  sizes: [1],
  missing: () => undefined,
  start,
};

async function start(): Promise<RunningPeer> {
  const server = await startNoop();
  const work = (valueBytes: number) =>
    produceWork({ topic: "bench", partition: 0, token: "dev" }, valueBytes);
  return {
    version: `Bun ${Bun.version}`,
    command: server.command,
    ways: (["http1", "http2"] as const).map((protocol) => ({
      name: `No-op baseline, HTTP/${protocol === "http1" ? "1.1" : "2"}`,
      takesBatches: false,
      slice: (asked) =>
        httpSlice({ url: server.url, protocol, work: work(asked.valueBytes) }, [server.pid], asked),
    })),
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
  };
}

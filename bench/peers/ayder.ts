// Runs Ayder in the benchmark against other systems, behind the same interface as those systems.

import { batchWork, produceWork } from "../../src/tools/load/mod.ts";
import { program } from "../../test/support/process/node.ts";
import { startMeasured, TARGET } from "../cluster-nodes.ts";
import type { Peer, PeerWork, RunningPeer } from "./peer.ts";
import { httpSlice } from "./slices.ts";

/** Ayder as a benchmarked system. Single records are sent over HTTP/1.1 and HTTP/2, batches as NDJSON over HTTP/1.1. */
export const ayder: Peer = {
  name: "Ayder",
  durability: "written to the log and synced, on a majority",
  sizes: [1, 3],
  missing: () => undefined,
  start,
};

async function start(nodes: number): Promise<RunningPeer> {
  await using stack = new AsyncDisposableStack();
  const { cluster, leader } = stack.use(await startMeasured({ nodes }));
  const pids = cluster.nodes.map((node) => node.process.pid);
  const version = Bun.spawnSync([...program, "--version"])
    .stdout.toString()
    .trim();
  const way = (name: string, protocol: "http1" | "http2"): RunningPeer["ways"][number] => ({
    name,
    takesBatches: protocol === "http1",
    slice: (asked: PeerWork) => {
      const work =
        asked.records === 1
          ? produceWork(TARGET, asked.valueBytes)
          : batchWork(TARGET, asked.valueBytes, asked.records);
      return httpSlice({ url: leader.url, protocol, work }, pids, asked);
    },
  });
  const owned = stack.move();
  return {
    version: `Ayder ${version}`,
    command: "ayder --port P --data D",
    ways: [way("Ayder, HTTP/1.1", "http1"), way("Ayder, HTTP/2", "http2")],
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

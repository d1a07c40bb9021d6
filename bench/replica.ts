// Runs a complete replica without HTTP for benchmarks. It uses a real disk and the event loop, and only counts its
// replies.

import { silentLogger } from "../src/base/lib/logger.ts";
import type { ProduceRequest } from "../src/base/model/produce.ts";
import type { Broker } from "../src/engine/broker/mod.ts";
import { Node } from "../src/engine/lifecycle/mod.ts";
import type { Disk } from "../src/engine/log/mod.ts";
import { noPeers, type Replica } from "../src/engine/replica/mod.ts";
import { BROKER_LIMITS, liveOf } from "../test/support/sim/limits.ts";

/** A running replica with one topic, `bench`. `answered` returns the number of successful produce requests. */
export interface BenchReplica {
  readonly broker: Broker;
  readonly replica: Replica;
  readonly answered: () => number;
  /**
   * A produce request with a 64-byte record. The object is reused. With `partition` -1, the broker selects the
   * partitions in turn.
   */
  readonly request: ProduceRequest;
  readonly stop: () => void;
}

/** Waits for the next turn of the event loop. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Starts a replica on `disk` and creates its topic. */
export async function startReplica(
  disk: Disk,
  options: { readonly partitions: number; readonly segmentBytes: number },
): Promise<BenchReplica> {
  let answered = 0;
  const node: Node = new Node({
    nodeId: "node1",
    disk,
    transport: noPeers(),
    random: Math.random,
    clock: { wallMs: Date.now, monotonicMs: () => performance.now() },
    sink: {
      submittedMs: 0,
      produced: () => {
        answered += 1;
      },
      refused: (_, refusal) => {
        throw new Error(JSON.stringify(refusal));
      },
    },
    requestTurn: setImmediate,
    logger: silentLogger,
    limits: {
      segmentBytes: options.segmentBytes,
      reserveBytes: 0,
      slabBytes: Math.min(4 << 20, options.segmentBytes / 2),
      tailBytes: 32 << 20,
    },
    settings: { idempotencyTtlMs: 86_400_000, idempotencyKeysMax: 1_000_000 },
    brokerLimits: { ...BROKER_LIMITS, topicsMax: 10 },
    randomId: () => crypto.getRandomValues(new Uint8Array(16)).toHex(),
    randomSalt: () => crypto.getRandomValues(new Uint32Array(1))[0]!,
  });
  node.open();
  const { replica, broker } = liveOf(node);
  const timer = setInterval(() => replica.tick(), 50);
  replica.tick();
  while (!replica.isReady) await nextTurn();
  const shape = { name: "bench", mode: "sealed", ttlMs: 0, maxBytes: 0 } as const;
  await broker.createTopic({ ...shape, partitions: options.partitions });
  const request: ProduceRequest = {
    topicId: broker.topic("bench")!.id,
    partition: -1,
    key: undefined,
    idempotencyKey: undefined,
    expectedOffset: -1,
    ack: "configured",
    headers: undefined,
    body: new Uint8Array(64).fill(97),
    ranges: undefined,
    count: 1,
  };
  const stop = (): void => {
    clearInterval(timer);
    // Detach the replica: the caller closes the disk next, so a disk job that completes now must not start another job.
    replica.detach();
  };
  return { broker, replica, answered: () => answered, request, stop };
}

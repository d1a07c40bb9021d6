// One run of the simulated node, from its start until it stops: the production code on a simulated disk and clock.

import { silentLogger } from "../../src/base/lib/runtime/logger.ts";
import type { Refusal } from "../../src/base/model/errors.ts";
import type { Broker } from "../../src/engine/broker/mod.ts";
import { Node as ProductionNode } from "../../src/engine/lifecycle/mod.ts";
import { type Clock, noPeers, type Replica } from "../../src/engine/replica/mod.ts";
import type { Prng } from "../support/prng.ts";
import type { SimDisk } from "../support/sim/disk.ts";
import { BROKER_LIMITS, liveOf } from "../support/sim/limits.ts";
import type { Produced } from "./outcomes.ts";
import type { Plan } from "./plan.ts";

/** Options for one start of the simulated node. */
export interface NodeOptions {
  readonly startNumber: number;
  readonly plan: Plan;
  readonly disk: SimDisk;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly onProduced: (startNumber: number, waiter: number, outcome: Produced) => void;
  readonly onRefused: (startNumber: number, waiter: number, refusal: Refusal) => void;
}

/** One run of a simulated node, from its start until it stops or crashes. */
export class Node {
  readonly startNumber: number;
  readonly disk: SimDisk;
  readonly replica: Replica;
  readonly broker: Broker;
  readonly settings: Plan["settings"][number];
  isTurnRequested = false;
  /** Whether the node's recovered state was checked and copied into the simulation's model. */
  isSettled = false;
  /** Time since which the node has had at least one request in flight without interruption. No pending log entry is older. */
  busySinceMs = 0;
  /** Number of client requests that the simulated node has not answered yet. */
  inFlight = 0;

  /** Starts the simulated node. Throws if the recovery of its log fails. */
  constructor(options: NodeOptions) {
    const { startNumber, plan, disk, prng, onProduced, onRefused } = options;
    this.startNumber = startNumber;
    this.disk = disk;
    this.settings = plan.settings[startNumber % plan.settings.length] as Plan["settings"][number];
    const segmentBytes = plan.segmentSizes[startNumber % plan.segmentSizes.length] as number;
    const node = new ProductionNode({
      nodeId: "node1",
      disk,
      transport: noPeers(),
      random: () => 0.5,
      clock: options.clock,
      sink: {
        submittedMs: 0,
        produced: (waiter, firstOffset, count, partition, raftIndex, synced, duplicate) =>
          onProduced(startNumber, waiter, {
            firstOffset,
            count,
            partition,
            raftIndex,
            synced,
            duplicate,
          }),
        refused: (waiter, refusal) => onRefused(startNumber, waiter, refusal),
      },
      requestTurn: () => {
        this.isTurnRequested = true;
      },
      logger: silentLogger,
      limits: { ...plan.limits, segmentBytes, reserveBytes: 2 * segmentBytes },
      tuning: plan.tuning,
      settings: this.settings,
      brokerLimits: BROKER_LIMITS,
      randomId: () =>
        Array.from({ length: 4 }, () => prng.u32().toString(16).padStart(8, "0")).join(""),
      randomSalt: () => prng.u32(),
    });
    node.open();
    ({ replica: this.replica, broker: this.broker } = liveOf(node));
  }

  /** Runs the event loop pass (turn) that the simulated node has requested. */
  turn(): void {
    this.isTurnRequested = false;
    this.replica.turn();
  }
}

// A simulated node with a work queue, for the tests of queues.

import type { QueueSettings, SettlementOutcome } from "../../../src/base/model/queue.ts";
import { SimNode, type SimNodeOptions, simDisk } from "./node.ts";

export const QUEUE = { topic: "jobs", group: "g" };
/** Two keys with one hash. */
export const COLLIDING = ["cdi6m954", "c3559s8fk"];
const SETTINGS = { leaseMs: 1000, attemptsMax: 3, backoffMs: [100, 500] };

/** A test fixture: a simulated node with a work queue on a topic. */
export class Jobs {
  node: SimNode;
  readonly topicId: number;

  constructor(
    settings: Partial<QueueSettings> = {},
    partitions = 1,
    freeBytesLimit = Number.MAX_SAFE_INTEGER,
    options: SimNodeOptions = {},
  ) {
    this.node = SimNode.ready(simDisk(1, { freeBytesLimit }), options);
    this.topicId = this.node.topic("jobs", partitions);
    this.node.topic("dead");
    const request = { ...QUEUE, settings: { ...SETTINGS, ...settings }, from: "earliest" } as const;
    this.node.good(this.node.broker.queues.set(request));
  }

  put(text: string, key?: string, partition = 0): void {
    this.node.produce(this.topicId, text, { partition, ...(key !== undefined && { key }) });
  }

  /** Leases messages from the work queue. @returns their offsets. */
  offsets(limit = 10): number[] {
    return this.lease(limit).map(({ offset }) => offset);
  }

  lease(limit = 10, leaseMs?: number) {
    const request = { ...QUEUE, limit, leaseMs, isWaiting: false };
    return this.node.good(this.node.broker.queues.lease(request).leased).messages;
  }

  settle(
    kind: "ack" | "retry" | "release" | "reject" | "extend",
    lease = "",
  ): SettlementOutcome | undefined {
    const fields = { kind, lease, delayMs: undefined, reason: "why", leaseMs: undefined };
    return this.node.good(this.node.broker.queues.settle({ ...QUEUE, settlements: [fields] }))[0];
  }

  status() {
    const shown = this.node.broker.queues.show("jobs", "g");
    if (!shown.ok) throw new Error(shown.error.code);
    return shown.value.status;
  }
}

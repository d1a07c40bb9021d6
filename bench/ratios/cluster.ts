// Measures the CPU time that replication and forwarding add to a durable single record.

import type { ClusterNode } from "../../test/support/process/cluster.ts";
import { NODES, startMeasured } from "../cluster-nodes.ts";
import { byTurns, type Measure, produce, rowOf, type Settings, UNITS } from "./turns.ts";

/** With the long election timeout, the leader stays the same on a machine that the load fills. */
const env = { RF_HA_WRITES: "forward" };

export const forward: Measure = async (settings) => {
  await using three = await startMeasured({ nodes: NODES, env });
  const { leader } = three;
  const follower = three.cluster.nodes.find((node) => node !== leader)!;
  const both = [leader, follower];
  const { own, other } = await byTurns(
    { own: turn(settings, follower, both), other: turn(settings, leader, both) },
    settings.rounds,
  );
  if ((await three.cluster.leader()) !== leader) throw new Error("The leader has changed");
  const measure = "CPU time of leader and follower per forwarded write ÷ per direct write";
  return [rowOf(measure, UNITS.microseconds, own, other)];
};

export const cluster: Measure = async (settings) => {
  await using three = await startMeasured({ nodes: NODES, env });
  await using one = await startMeasured({ nodes: 1, env });
  const { own, other } = await byTurns(
    {
      own: turn(settings, three.leader, three.cluster.nodes),
      other: turn(settings, one.leader, [one.leader]),
    },
    settings.rounds,
  );
  if ((await three.cluster.leader()) !== three.leader) throw new Error("The leader has changed");
  const measure = "CPU time per record of three nodes ÷ one node";
  return [rowOf(measure, UNITS.microseconds, own, other)];
};

/** A turn that writes to `door`, and returns the microseconds that the `counted` nodes spend per record. */
const turn =
  (settings: Settings, door: ClusterNode, counted: readonly ClusterNode[]) =>
  async (): Promise<number> => {
    const serverPids = counted.map((node) => node.process.pid);
    return (await produce(door.url, settings, { serverPids })).server!.microseconds;
  };

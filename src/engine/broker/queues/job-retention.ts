// Tells how long retention leaves an unsettled job alone.

import type { Replica } from "../../replica/mod.ts";

/** Milliseconds after which retention may delete an unsettled job; `Infinity`: never. Partition -1: in any partition. */
export function jobsKeptMs({ state }: Replica, topicId: number, partition: number): number {
  const topic = state.byId(topicId);
  const queues = [...state.queues.all(topicId)];
  const isRetained = queues.length > 0 && queues.every(({ settings }) => settings.isRetaining);
  if (topic === undefined || isRetained) return Infinity;
  const partitions = partition < 0 ? Array.from(topic.nextOffset.keys()) : [partition];
  return Math.min(...partitions.map((at) => state.ruleOf(topic, at).ttlMs || Infinity));
}

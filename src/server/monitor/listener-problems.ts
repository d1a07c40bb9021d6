// The problems of a node's named listeners for Kafka.

import { FEATURE } from "../../base/model/features.ts";
import type { Problem } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { problem } from "./problems.ts";

/** The listeners that other members have and this node lacks, and its own that wait for the feature level. */
export function* problemsOfListeners(node: string, broker: Broker): Iterable<Problem> {
  const { missing, pending } = broker.listenerGaps();
  for (const name of missing) {
    const message = `Node ${node} lacks the listener ${name || "of RF_KAFKA_ADDR"}, which other nodes have. Its clients cannot work while ${node} leads.`;
    yield problem("listener_missing", { node }, message);
  }
  if (pending.length === 0) return;
  const message = `Node ${node} refuses the clients of its named listeners (${pending.join(", ")}) until the cluster has feature level ${FEATURE.namedListeners}.`;
  yield problem("listener_pending", { node }, message);
}

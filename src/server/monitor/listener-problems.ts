// The problems of a node's named listeners for Kafka.

import type { Problem } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { problem } from "./problems.ts";

/** The listeners that other members have and this node lacks. */
export function* problemsOfListeners(node: string, broker: Broker): Iterable<Problem> {
  for (const name of broker.kafkaBrokers.missingListeners()) {
    const message = `Node ${node} lacks the listener ${name || "of RF_KAFKA_ADDR"}, which other nodes have. Its clients cannot work while ${node} leads.`;
    yield problem("listener_missing", { node }, message);
  }
}

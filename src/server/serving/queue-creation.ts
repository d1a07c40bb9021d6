// Creates a work queue or changes its settings for a client, after its dead-letter topic.

import { fail } from "../../base/lib/result.ts";
import {
  type Broker,
  lettersTopicOf,
  type QueueRequest,
  safeSettingsOf,
} from "../../engine/broker/mod.ts";
import type { ServingDependencies } from "./dependencies.ts";
import type { Grant } from "./grant.ts";
import { newTopicDefaults } from "./topic-access.ts";

/** Sets a queue up. A new one keeps its jobs, unless the request says otherwise. */
export async function setQueue(
  services: ServingDependencies,
  grant: Grant,
  asked: QueueRequest,
): ReturnType<Broker["queues"]["set"]> {
  const { broker, deadlines } = services;
  const request: QueueRequest = {
    ...asked,
    defaults: safeSettingsOf(asked.topic),
    may: (need, topic) => grant.may(need, topic),
  };
  const gate = broker.leaderGate();
  if (gate !== undefined) return fail(gate);
  // A request that is refused must leave no topic behind. Only `set` refuses, because it first confirms the state.
  const planned = broker.queues.plan(request);
  const name = planned.ok ? planned.value.settings.deadLetter : "";
  if (name !== "" && broker.topic(name) === undefined && grant.may("write", name)) {
    const { partitions } = newTopicDefaults(services);
    const created = await deadlines.bound(broker.createTopic(lettersTopicOf(name, partitions)));
    if (!created.ok) {
      const { error } = created;
      const message = `Cannot create the dead_letter topic ${name}. ${error.message}`;
      return fail(error.code === "limit_exceeded" ? { ...error, message } : error);
    }
  }
  return deadlines.bound(broker.queues.set(request));
}

// Requests of Kafka's clients whose topic is replaced while they wait.

import { expect, spyOn, test } from "bun:test";
import type { Broker } from "../../../../src/engine/broker/mod.ts";
import { DELETE_TOPICS } from "../../../../src/server/kafka/admin/topics.ts";
import type { Call } from "../../../../src/server/kafka/api.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { topicIdOf } from "../../../../src/server/kafka/topics.ts";
import { ADMIN_GRANT } from "../../../support/grant.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

/** A request of a client with all rights. */
function callOn(broker: Broker) {
  const call = {
    broker,
    grant: ADMIN_GRANT,
    signal: new AbortController().signal,
    version: 6,
    serving: {
      config: { writeTimeoutMs: 5000 },
      deadlines: { bound: (write: unknown) => write },
      audit: { changed: () => undefined },
    },
  };
  return call as unknown as Call;
}

test.each(["its turn", "an earlier topic of the request"])(
  "DeleteTopics by id spares a topic that is created again while it waits for %s",
  (awaited) => {
    // A handler that has run for 5 ms waits for the real event loop, which the simulation does not turn.
    using _stopped = spyOn(performance, "now").mockReturnValue(0);
    const node = SimNode.ready(simDisk());
    const { broker } = node;
    const names = awaited === "its turn" ? ["t"] : ["earlier", "t"];
    const topics = names.map((name) => ({ name: null, id: topicIdOf(broker, node.topic(name)) }));
    node.rest();
    const deleteTopic = broker.deletions.deleteTopic.bind(broker.deletions);
    broker.deletions.deleteTopic = (...first) => {
      broker.deletions.deleteTopic = deleteTopic;
      void deleteTopic(broker.topic("t")!);
      void broker.createTopic({ name: "t", partitions: 2 });
      return deleteTopic(...first);
    };

    const reply = node.wait(
      DELETE_TOPICS.handle({ topics, names: [], timeoutMs: 0 }, callOn(broker)),
    );

    expect(broker.topic("t")?.partitions).toBe(2);
    const earlier = names.slice(1).map(() => ({ error: CODE.none }));
    expect(reply).toMatchObject({ topics: [...earlier, { error: CODE.unknownTopicId }] });
  },
);

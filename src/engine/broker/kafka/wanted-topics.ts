// Creates the topics that Kafka's clients ask for in their metadata. They ask any node and never turn to the leader for
// that, so a follower passes the names on.

import type { Replica } from "../../replica/mod.ts";
import { isKafkasOwn, type TopicRequest } from "../../topics/mod.ts";
import type { TopicChanges } from "../topic-changes.ts";

const requestFor = (name: string, partitions: number): TopicRequest => ({
  name,
  defaults: { partitions, mode: "sealed" },
});

/** Creates topics on demand, from any node. */
export class WantedTopics {
  readonly #replica: Replica;
  readonly #changes: TopicChanges;

  constructor(replica: Replica, changes: TopicChanges) {
    this.#replica = replica;
    this.#changes = changes;
  }

  /** On the leader, resolves to the outcome for each topic. A follower sends the names and returns undefined. */
  create(
    names: readonly string[],
    partitions: number,
  ): ReturnType<TopicChanges["create"]> | undefined {
    const { consensus, raft, self } = this.#replica;
    const { leaderId } = raft;
    if (leaderId === self.nodeId)
      return this.#changes.create(names.map((name) => requestFor(name, partitions)));
    if (leaderId !== undefined)
      consensus.sendControl(leaderId, { kind: "topicsWanted", names, partitions });
    return undefined;
  }

  /** A follower has passed names on. Its client asks again if they are not created, so nothing is answered. */
  told(names: readonly string[], partitions: number): void {
    if (this.#replica.isLeading)
      void this.create(
        names.filter((name) => !isKafkasOwn(name)),
        partitions,
      );
  }
}

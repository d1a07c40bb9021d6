// Simulated clients of an in-memory ("rocket") topic, for which the log contains only reserved blocks of offsets. No leader may
// assign an offset twice.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { Client, Clients } from "./clients.ts";
import type { ClusterWorld } from "./world.ts";

const NAME = "rocket";
const PARTITIONS = 2;

export class RocketCalls {
  /** The offsets that leaders have assigned in the in-memory topic, by partition. */
  readonly #given = Array.from({ length: PARTITIONS }, () => new Set<number>());
  readonly #world: ClusterWorld;
  readonly #clients: Clients;
  readonly #prng: Prng;
  #produces = 0;

  constructor(world: ClusterWorld, clients: Clients, prng: Prng) {
    this.#world = world;
    this.#clients = clients;
    this.#prng = prng;
  }

  /** Starts a client request that creates the in-memory topic, or writes to it if it exists. */
  begin(client: Client): void {
    const topicId = this.#world.ledger.rocketId;
    if (topicId === undefined) {
      const shape = { name: NAME, partitions: PARTITIONS, mode: "rocket" as const };
      this.#clients.ask(client, {
        what: `create ${NAME} ${PARTITIONS}`,
        isRepeatable: true,
        ask: (node) => node.broker?.createTopic({ ...shape, ttlMs: 0, maxBytes: 0 }),
      });
      return;
    }
    const partition = this.#prng.below(PARTITIONS);
    const count = 1 + this.#prng.below(5);
    const what = `rocket ${++this.#produces} to ${topicId}/${partition} count ${count}`;
    const body = encodeText("r".repeat(count));
    // The start and end position of each record in the batch: every value is one byte long.
    const ranges = Int32Array.from({ length: 2 * count }, (_, i) => (i + 1) >> 1);
    const request = {
      topicId,
      partition,
      key: undefined,
      idempotencyKey: undefined,
      expectedOffset: -1,
      ack: "configured" as const,
      headers: undefined,
      body,
      ranges: count === 1 ? undefined : ranges,
      count,
    };
    this.#clients.start(client, {
      what,
      isRepeatable: false,
      end: () => undefined,
      send: (node, attempt, call) =>
        this.#clients.keys.hand(
          { what, client, call, attempt, node },
          (waiter) =>
            // The node may not have applied the topic's creation yet.
            node.broker?.topic(NAME) === undefined
              ? { code: "topic_not_found" }
              : node.broker.produce(waiter, request),
          (outcome) => {
            const given = this.#given[partition];
            for (let offset = outcome.firstOffset; offset < outcome.firstOffset + count; offset++) {
              claim(given?.has(offset) === false, `${what}: offset ${offset} is given twice`);
              given.add(offset);
            }
          },
          () => undefined,
        ),
    });
  }
}

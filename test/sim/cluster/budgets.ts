// The budgets of a simulated cluster: the committed state stays within the limits, each node's real memory stays in proportion
// to what the limits count, and deleting everything gives every budget back.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { KEY_OVERHEAD_BYTES } from "../../../src/engine/broker/kv/key-budget.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { KvState } from "../../../src/engine/kv/mod.ts";
import { KV_TUNING } from "../../../src/engine/kv/tuning.ts";
import type { Replica } from "../../../src/engine/replica/mod.ts";
import { claim } from "../shadow.ts";
import type { Client } from "./clients.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterWorld } from "./world.ts";

/** Keys may take this many times the bytes that they count, and `SPARE_PAGES` more. */
const MEMORY_FACTOR = 2;
const SPARE_PAGES = 64;
const DELETIONS_MAX = 25;
const CLEAR_MS_MAX = 120_000;

const liveBytesOf = (kv: KvState): number => kv.liveBytes + kv.liveCount * KEY_OVERHEAD_BYTES;

/** Checks the budgets of one simulation. */
export class Budgets {
  readonly #world: ClusterWorld;
  /** The most that keys and tombstones have counted. Memory returns only with later writes. */
  #countedBytesMax = 0;

  constructor(world: ClusterWorld) {
    this.#world = world;
  }

  /** Checks the committed state after a new entry. */
  committed(): void {
    const { ledger, plan } = this.#world;
    const { kv, state, lastIndex } = ledger;
    const { bytesMax, keysMax, topicsMax, partitionsMax } = plan.brokerLimits;
    const within = (what: string, used: number, limit: number): void => {
      if (used > limit) claim(false, `Entry ${lastIndex} makes ${used} ${what} of ${limit}`);
    };
    within("bytes of keys", liveBytesOf(kv), bytesMax);
    within("keys", kv.liveCount, keysMax);
    within("topics", state.topicCount, topicsMax);
    within("partitions", state.partitionCount, partitionsMax);
    const tombstoneBytes = kv.tombstoneBytes + kv.tombstoneCount * KEY_OVERHEAD_BYTES;
    this.#countedBytesMax = Math.max(this.#countedBytesMax, liveBytesOf(kv) + tombstoneBytes);
  }

  /** Checks the memory of a node's keys. */
  check({ id, replica }: ClusterNode): void {
    const { pageBytes = KV_TUNING.pageBytes } = this.#world.plan.tuning.kv ?? {};
    const memoryBytes = replica?.kv.memoryBytes ?? 0;
    if (memoryBytes > MEMORY_FACTOR * this.#countedBytesMax + SPARE_PAGES * pageBytes)
      claim(false, `${id} takes ${memoryBytes} bytes for keys that count ${this.#countedBytesMax}`);
  }

  /** Deletes all topics and keys. No member may then count anything. */
  clear(): void {
    const world = this.#world;
    const { ledger } = world;
    world.clients.reopen({ count: 1, pauseMs: 0, begin: (client) => this.#deleteSome(client) });
    const isEmpty = (): boolean => ledger.state.topicCount + ledger.kv.liveCount === 0;
    world.until(isEmpty, CLEAR_MS_MAX, "Topics or keys cannot be deleted");
    world.close();
    const left = (): string[] =>
      world.nodes.flatMap((node) =>
        node.replica === undefined || node.broker === undefined || !world.members.has(node)
          ? []
          : Object.entries(usedBy(node.replica, node.broker))
              .filter(([, used]) => used !== 0)
              .map(([name, used]) => `${node.id} counts ${used} ${name}`),
      );
    world.until(
      () => left().length === 0,
      CLEAR_MS_MAX,
      () => `Everything is deleted, and ${left().join(", ")}`,
    );
  }

  #deleteSome(client: Client): void {
    const { clients, hoarders, ledger, now } = this.#world;
    const [topic] = ledger.state.topics();
    if (topic !== undefined) {
      clients.ask(client, {
        what: `delete ${topic.name}`,
        isRepeatable: true,
        ask: ({ broker }) => broker?.deletions.deleteTopic(topic),
      });
      return;
    }
    const steps = ledger
      .liveKeys()
      .slice(0, DELETIONS_MAX)
      .map(([namespace, key]) => ({ namespace, key: encodeText(key), value: undefined, ttlMs: 0 }));
    if (steps.length > 0) hoarders.send(client, "the last deletions", steps);
    else client.nextMs = now + CLEAR_MS_MAX;
  }
}

/** What a node counts towards its limits. Idempotency keys and producers stay for a time by design. */
function usedBy({ state, kv }: Replica, broker: Broker): Record<string, number> {
  return {
    topics: state.topicCount,
    partitions: state.partitionCount,
    groups: state.groups.size,
    "bytes of groups' notes": state.groups.notes.bytes,
    queues: state.queues.size,
    "messages of queues": state.queues.trackedCount,
    "cancel marks": state.queues.cancelMarkCount,
    "bytes of schedules": state.schedules.bytes,
    "events of webhooks": broker.hooks.usage.events,
    keys: kv.liveCount,
    "bytes of keys": kv.liveBytes,
    deadlines: kv.deadlineCount,
    namespaces: kv.occupiedCount,
    "bytes of the budget of keys": Math.max(0, broker.keyValues.budget.countedBytes),
  };
}

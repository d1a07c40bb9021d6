// Planted bugs that only an odd request reveals. Each was once in the product.

import type { Refusal } from "../../../src/base/model/errors.ts";
import { KafkaGroups } from "../../../src/engine/broker/groups/kafka-groups.ts";
import { KafkaTransactions } from "../../../src/engine/broker/kafka/kafka-transactions.ts";
import { Queues } from "../../../src/engine/broker/queues/queues.ts";
import { Redrive } from "../../../src/engine/broker/queues/redrive.ts";
import { Transactions } from "../../../src/engine/broker/transactions.ts";
import { Leadership, type Term } from "../../../src/engine/replica/leader/leadership.ts";
import { QueueTable } from "../../../src/engine/topics/queues.ts";
import { TailSource } from "../../../src/server/http/reply/tail-stream.ts";
import { BatchWriter } from "../../../src/server/kafka/batches/batch-writer.ts";
import { Grant } from "../../../src/server/serving/mod.ts";
import type { Findable } from "../search.ts";
import { LISTENER_FEATURES, type ListenerFeature } from "./features.ts";
import { replace } from "./replace.ts";

/** Few seeds show the bugs of queues, so no other feature takes their requests. */
const QUEUES = {
  ...Object.fromEntries(Object.keys(LISTENER_FEATURES).map((name) => [name, false])),
  queues: true,
  keys: true,
};

const LIVE = { live: true, teams: false, membership: false };

/** `plant` plants a bug in all nodes, and returns the functions that remove it. */
export const LISTENER_PLANTED = {
  /** A redrive misses that its topic is deleted, and reads no letters again and again. */
  endless_redrive: {
    violation: /redrive.* gets (nothing but a timeout|no answer)|A loop spins/,
    hint: 176,
    features: QUEUES,
    plant: plantEndlessRedrive,
  },
  /** A transaction logs one settlement for each time that it names a lease, and the second stops the node that applies it. */
  lease_settled_twice: {
    violation: /must be settled under only one lease/,
    hint: 76,
    features: QUEUES,
    plant: plantRepeatedSettlement,
  },
  /** A group's name means the same group for all teams. */
  teams_share_groups: {
    violation: /Team A cannot join its group|Team B has changed team A's (group|positions)/,
    hint: 16,
    features: { teams: true, groups: true },
    plant: plantSharedGroups,
  },
  /** A transactional id belongs to the team that takes it first. */
  teams_share_ids: {
    violation: /Team A cannot get its transactional id|Team B has changed team A's transaction/,
    hint: 14,
    features: { teams: true, txn: true },
    plant: () => [replace(KafkaTransactions.prototype, { keyOf: (name) => name })],
  },
  /** The right `consume` includes `produce`. */
  consumer_produces: {
    violation: /Team B has changed the topic \w+ beyond its rights/,
    hint: 6,
    features: { teams: true, txn: true },
    plant: () => {
      const { may } = Grant.prototype;
      return [
        replace(Grant.prototype, {
          may(need, name) {
            return may.call(this, need === "produce" ? "transact" : need, name);
          },
        }),
      ];
    },
  },
  /** A hole at the end of a partition is only a batch without records. */
  hole_without_marker: {
    violation: /A reader stays at offset/,
    hint: 1,
    features: { tails: true, membership: false },
    plant: () => [
      replace(BatchWriter.prototype, {
        addMarker(offset, bytesMax) {
          this.passHole(offset, offset + 1, "empty", bytesMax);
        },
      }),
    ],
  },
  /** Clients that stay behind go on from where the others are. */
  fork_moves_along: {
    violation: /A live reader moves/,
    hint: 1,
    features: LIVE,
    plant: () => [
      replace(TailSource.prototype, {
        fork() {
          return this;
        },
      }),
    ],
  },
  /** Tails share a feed whatever their positions. */
  place_without_offsets: {
    violation: /A live reader moves/,
    hint: 1,
    features: LIVE,
    plant: plantPlaceWithoutOffsets,
  },
} satisfies Record<string, Findable<ListenerFeature> & { plant(): (() => void)[] }>;

/** The name of a planted bug. */
export type ListenerBug = keyof typeof LISTENER_PLANTED;

/** The names of all planted bugs. */
export const LISTENER_BUGS = Object.keys(LISTENER_PLANTED) as ListenerBug[];

/** The check is in private code, so a redrive gets a term whose waits drop what the check has found. */
function plantEndlessRedrive(): (() => void)[] {
  const { run } = Redrive.prototype;
  const { term } = Leadership.prototype;
  const isGone = (value: unknown): boolean => (value as Refusal)?.code === "topic_not_found";
  const blind = (real: Term): unknown => ({
    get isOver() {
      return real.isOver;
    },
    after: (result: unknown) => real.after(result).then((got) => (isGone(got) ? undefined : got)),
    settled: real.settled.bind(real),
    outcomeOf: real.outcomeOf.bind(real),
  });
  return [
    replace(Redrive.prototype, {
      run(request) {
        const restore = replace(Leadership.prototype, {
          term() {
            return blind(term.call(this)) as Term;
          },
        });
        try {
          return run.call(this, request);
        } finally {
          restore();
        }
      },
    }),
  ];
}

function plantRepeatedSettlement(): (() => void)[] {
  const { transact } = Transactions.prototype;
  const { leasedJob, acknowledge } = Queues.prototype;
  const { settlementOf } = QueueTable.prototype;
  let named: string[] = [];
  let hasRepeated = false;
  const nameOf = ({ queue, job }: Parameters<typeof acknowledge>[0]): string =>
    `${queue.id} ${job.partition} ${job.offset}`;
  return [
    replace(Transactions.prototype, {
      transact(...all) {
        named = [];
        return transact.apply(this, all);
      },
    }),
    replace(Queues.prototype, {
      leasedJob(ack) {
        const found = leasedJob.call(this, ack);
        if (found.ok) named.push(nameOf(found.value));
        return found;
      },
      acknowledge(one) {
        hasRepeated ||= named.filter((name) => name === nameOf(one)).length > 1;
        for (const name of named) if (name === nameOf(one)) acknowledge.call(this, one);
      },
    }),
    // Without this, a node accepts the second settlement, because logs of version 0.2.0 can contain one.
    replace(QueueTable.prototype, {
      settlementOf(...all) {
        const found = settlementOf.apply(this, all);
        return hasRepeated && found !== undefined ? { ...found, tag: found.tag + 1 } : found;
      },
    }),
  ];
}

function plantPlaceWithoutOffsets(): (() => void)[] {
  const real = Object.getOwnPropertyDescriptor(TailSource.prototype, "place");
  Object.defineProperty(TailSource.prototype, "place", {
    get() {
      // A place ends with its offsets, and the topic's id and name.
      return real.get.call(this)?.split(" ").toSpliced(-3, 1).join(" ");
    },
  });
  return [() => void Object.defineProperty(TailSource.prototype, "place", real)];
}

function plantSharedGroups(): (() => void)[] {
  const { find } = KafkaGroups.prototype;
  return [
    replace(KafkaGroups.prototype, {
      find(name, scope, hints) {
        return { ...find.call(this, name, scope, hints), id: name };
      },
    }),
  ];
}

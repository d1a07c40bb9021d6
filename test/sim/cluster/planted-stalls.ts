// Planted bugs that lose no data, but stop a cluster or keep a member out. Only the circumstances of a seed reveal them: limits
// that the clients reach, or a recovery under load.

import { readFileSync } from "node:fs";
import { assert } from "../../../src/base/lib/assert.ts";
import { OrderedAddresses } from "../../../src/base/lib/collections/ordered-addresses.ts";
import { succeed } from "../../../src/base/lib/result.ts";
import type { TransactionKey } from "../../../src/base/model/transaction.ts";
import { decodeIdState, encodeIdState } from "../../../src/base/model/transactional-id.ts";
import { ConsumerGroup } from "../../../src/engine/broker/groups/consumer-group.ts";
import { ConsumerRoster } from "../../../src/engine/broker/groups/consumer-roster.ts";
import { Coordinator } from "../../../src/engine/broker/groups/coordinator.ts";
import { GroupStore } from "../../../src/engine/broker/groups/group-store.ts";
import { KafkaCoordinator } from "../../../src/engine/broker/groups/kafka-coordinator.ts";
import { NO_PARTITIONS } from "../../../src/engine/broker/groups/partition-sets.ts";
import { KeyValues } from "../../../src/engine/broker/kv/key-values.ts";
import { Transactions } from "../../../src/engine/broker/transactions.ts";
import { KvState } from "../../../src/engine/kv/mod.ts";
import { KV_TUNING } from "../../../src/engine/kv/tuning.ts";
import type { Manifest } from "../../../src/engine/log/format/manifest.ts";
import { LogHolds } from "../../../src/engine/log/holds.ts";
import { ManifestOwner } from "../../../src/engine/log/maintenance/manifest-owner.ts";
import { DiskSpace } from "../../../src/engine/log/maintenance/space.ts";
import { SegmentLog } from "../../../src/engine/log/mod.ts";
import { IdTable } from "../../../src/engine/topics/id-table.ts";
import { BATCH_BUGS } from "./planted-batches.ts";
import { COMPRESSION_BUGS } from "./planted-compression.ts";
import { END_BUGS } from "./planted-ends.ts";
import { HOOK_BUGS } from "./planted-hooks.ts";
import { INDEX_BUGS } from "./planted-indexes.ts";
import { LOSS_BUGS } from "./planted-losses.ts";
import { NEWCOMER_BUGS } from "./planted-newcomers.ts";
import { ORPHAN_BUGS } from "./planted-orphans.ts";
import { READER_BUGS } from "./planted-readers.ts";
import { SCHEDULE_BUGS } from "./planted-schedules.ts";
import { SORTING_BUGS } from "./planted-sorting.ts";
import { STEERING_BUGS } from "./planted-steering.ts";
import { WAKE_BUGS } from "./planted-wakes.ts";
import { replace, type Stall } from "./replace.ts";

/** The bugs by name. */
export const STALLS = {
  /** A token finds no transactional id under the full name of another scope. */
  full_names_missed: {
    plant: () => [replace(IdTable.prototype, { suffixes: () => [] })],
  },
  /** A restored log takes the epochs of its transactional ids for current. */
  restored_epochs_trusted: {
    plant: () => {
      const { get } = IdTable.prototype;
      return [
        replace(IdTable.prototype, {
          get(key) {
            const value = get.call(this, key);
            return value && encodeIdState(decodeIdState(value), true);
          },
        }),
      ];
    },
  },
  /** A new leader does not take over the groups of one protocol. */
  kafka_members_forgotten: {
    plant: () => [replace(KafkaCoordinator.prototype, { restore: () => undefined })],
  },
  http_members_forgotten: {
    plant: () => [replace(Coordinator.prototype, { restore: () => undefined })],
  },
  /** A new leader rebalances the groups of the consumer protocol. */
  epoch_raised_by_leader: {
    plant: () => {
      const { restore } = ConsumerGroup.prototype;
      return [
        replace(ConsumerGroup.prototype, {
          restore(this: ConsumerGroup, loaded, nowMs) {
            restore.call(this, { ...loaded, isWhole: false }, nowMs);
          },
        }),
      ];
    },
  },
  /** A partition goes to its next owner before the last one has given it up. */
  epoch_without_revocation: {
    plant: () => {
      const { reconcile } = ConsumerRoster.prototype;
      return [
        replace(ConsumerRoster.prototype, {
          reconcile(this: ConsumerRoster, member, _, epochs, nowMs) {
            // The second report follows the revocation, and so is believed.
            for (const _ of [1, 2]) reconcile.call(this, member, NO_PARTITIONS, epochs, nowMs);
          },
        }),
      ];
    },
  },
  /** Members get their answers before their group is committed. */
  assignment_before_commit: {
    plant: () => [
      replace(GroupStore.prototype, { stored: () => Promise.resolve(succeed(undefined)) }),
    ],
  },
  /** A key behind any full block of a sorted list gets a block of its own. */
  block_per_key: {
    plant: plantSparseBlocks,
  },
  /** Compaction and reclaiming remove entries that a follower or a transfer still needs. */
  members_hold_nothing: {
    plant: () => {
      const { all } = LogHolds.prototype;
      return [
        replace(LogHolds.prototype, {
          *all() {
            for (const hold of all.call(this)) if (hold.nodeId === undefined) yield hold;
          },
        }),
      ];
    },
  },
  /** Each deletion of a key in a transaction frees the key's bytes anew. */
  deletion_credited_again: {
    plant: plantRepeatedCredit,
  },
  /** Reclaiming writes the compaction point of the last durable manifest, although a newer one is on its way. */
  stale_compaction_point: {
    plant: plantStalePoint,
  },
  /** A leader whose files a follower has rejected verifies only its base. */
  rejected_file_unchecked: {
    plant: () => {
      const { scrubFiles } = SegmentLog.prototype;
      return [
        replace(SegmentLog.prototype, {
          scrubFiles(names) {
            scrubFiles.call(
              this,
              names.filter((name) => name.endsWith(".base")),
            );
          },
        }),
      ];
    },
  },
  ...READER_BUGS,
  ...STEERING_BUGS,
  ...WAKE_BUGS,
  ...ORPHAN_BUGS,
  ...SCHEDULE_BUGS,
  ...HOOK_BUGS,
  ...NEWCOMER_BUGS,
  ...END_BUGS,
  ...LOSS_BUGS,
  dead_letters_wait_for_space: { plant: () => [replace(DiskSpace.prototype, { roomBytes: 0 })] },
  ...COMPRESSION_BUGS,
  ...INDEX_BUGS,
  ...BATCH_BUGS,
  ...SORTING_BUGS,
} satisfies Record<string, Stall>;

export type StallBug = keyof typeof STALLS;

export const isStall = (bug: string | undefined): bug is StallBug =>
  bug !== undefined && bug in STALLS;

function plantRepeatedCredit(): (() => void)[] {
  const { transact } = Transactions.prototype;
  const { overBudget } = KeyValues.prototype;
  let asked: readonly TransactionKey[] | undefined;
  return [
    replace(Transactions.prototype, {
      transact(waiter, transaction, note) {
        asked = transaction.kv;
        const refusal = transact.call(this, waiter, transaction, note);
        asked = undefined;
        return refusal;
      },
    }),
    replace(KeyValues.prototype, {
      overBudget(steps) {
        return overBudget.call(this, asked ?? steps);
      },
    }),
  ];
}

function plantStalePoint(): (() => void)[] {
  const { note, save } = ManifestOwner.prototype;
  const durable = new WeakMap<ManifestOwner, Manifest>();
  return [
    replace(ManifestOwner.prototype, {
      save(then) {
        const { current } = this;
        save.call(this, () => {
          durable.set(this, current);
          then();
        });
      },
      note(edit) {
        const { compacted } = durable.get(this) ?? this.current;
        note.call(this, (newest) => edit({ ...newest, compacted }));
      },
    }),
  ];
}

/** The rule is in private code, so every list passes its calls to a twin that is compiled from changed source. */
function plantSparseBlocks(): (() => void)[] {
  const path = new URL("../../../src/base/lib/collections/ordered-addresses.ts", import.meta.url);
  const source = readFileSync(path, "utf8");
  const rule = " && this.#block === this.#blocks.length - 1;";
  assert(source.includes(rule), "The sorted list must have the rule that this bug removes");
  const changed = source.replace(rule, ";").replaceAll(/^import .*|^export /gm, "");
  const code = new Bun.Transpiler({ loader: "ts" }).transformSync(changed);
  const Sparse: typeof OrderedAddresses = new Function(
    "assert",
    `${code}; return OrderedAddresses;`,
  )(assert);
  const twins = new WeakMap<object, { list: OrderedAddresses; memory: { bytes: number } }>();
  const twinOf = (list: object) => {
    const memory = { bytes: 0 };
    const twin = twins.get(list) ?? {
      list: new Sparse(KV_TUNING.blockAddressesMax, memory),
      memory,
    };
    twins.set(list, twin);
    return twin;
  };
  const calls: Record<string, unknown> & ThisType<object> = {
    get size() {
      return twinOf(this).list.size;
    },
  };
  for (const name of Object.getOwnPropertyNames(Sparse.prototype))
    if (name !== "constructor" && name !== "size")
      calls[name] = function (this: object, ...args: unknown[]) {
        return Reflect.apply(Reflect.get(Sparse.prototype, name), twinOf(this).list, args);
      };
  const others = Object.getOwnPropertyDescriptor(KvState.prototype, "memoryBytes")?.get;
  return [
    replace(OrderedAddresses.prototype, calls),
    replace(KvState.prototype, {
      get memoryBytes() {
        let bytes: number = others?.call(this);
        for (const { keys } of this.namespaces()) bytes += twinOf(keys).memory.bytes;
        return bytes;
      },
    }),
  ];
}

// Simulated clients that set, cancel, pause and run schedules, and the checks that what is due gets fired: in the healed cluster, and
// on a node that starts from a restore. `schedule-ledger.ts` judges each firing.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import type { ScheduleChange, Timing } from "../../../src/base/model/schedule.ts";
import { EMPTY_TRANSACTION, type Transaction } from "../../../src/base/model/transaction.ts";
import type { EntryHeader } from "../../../src/engine/log/mod.ts";
import type { Prng } from "../../support/prng.ts";
import type { SimDirectory } from "../../support/sim/directory.ts";
import { SimDisk } from "../../support/sim/disk.ts";
import { SimNode, TestClock } from "../../support/sim/node.ts";
import { claim } from "../shadow.ts";
import type { Client } from "./clients.ts";
import { observeApplied } from "./ledger.ts";
import type { ClusterPlan } from "./plan.ts";
import { type Accepted, CRONS, ScheduleLedger, TIMED_TOPICS } from "./schedule-ledger.ts";
import type { ClusterWorld } from "./world.ts";

const PARTITIONS = 2;
const DAY_MS = 86_400_000;
/** Time within which a cluster without faults must have fired what is due. */
const FIRING_MS_MAX = 120_000;
/** Schedules that are due this soon are cancelled in the end, so that the log comes to rest. */
const SOON_MS = 600_000;

/** Changes a plan so that schedules meet their thresholds and wrong clocks. */
export function withSchedules(plan: ClusterPlan, prng: Prng): ClusterPlan {
  const pick = (...values: number[]): number => values[prng.below(values.length)] as number;
  const { faults, tuning } = plan;
  return {
    ...plan,
    faults: { ...faults, clock: faults.clock || prng.chance(0.4) },
    brokerLimits: {
      ...plan.brokerLimits,
      scheduleBytesMax: pick(800, 1500, 1 << 26, 1 << 26, 1 << 26),
    },
    tuning: {
      ...tuning,
      topics: { ...tuning.topics, schedulePageBytes: pick(256, 1024, 1 << 16) },
      broker: {
        ...tuning.broker,
        firingWorkMax: pick(1, 5, 30, 1000),
        firingWorkBytes: pick(64, 1024),
        firingAgainMs: pick(1, 100, 1000),
        // Always small, since a clock may step by a year.
        lateFiringsMax: pick(1, 5, 40),
        firedTimerKeptMs: pick(400, 3000, 14 * DAY_MS),
      },
    },
  };
}

/** Chooses and sends the requests for schedules. */
export class ScheduleCalls {
  readonly ledger: ScheduleLedger;
  /** Refusals by their code, and firings after restores. */
  readonly counts: Record<string, number> = {};
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  /** By the index and the term of their entry. */
  readonly #accepted = new Map<string, Accepted[]>();
  /** The model after each entry. */
  readonly #history: ScheduleLedger[] = [];
  readonly #sent: Transaction[] = [];
  #values = 0;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    const { lateFiringsMax = 0, firedTimerKeptMs = 0 } = world.plan.tuning.broker ?? {};
    this.ledger = new ScheduleLedger({ lateFiringsMax, firedTimerKeptMs });
    world.ledger.onEntry.push((_, __, header, bytes) => this.#committed(header, bytes));
  }

  /** Judges a newly committed entry. */
  #committed(header: EntryHeader, bytes: Uint8Array): void {
    const { ledger, plan, bucket } = this.#world;
    const { index, term } = header;
    this.ledger.take(header, bytes, this.#accepted.get(`${index} ${term}`) ?? []);
    this.ledger.check(ledger.state, `Entry ${index}`);
    const used = ledger.state.schedules.bytes;
    claim(
      used <= plan.brokerLimits.scheduleBytesMax,
      `Entry ${index} makes ${used} bytes of schedules`,
    );
    if (bucket !== undefined) this.#history[index] = this.ledger.copy();
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  #count(what: string, count = 1): void {
    this.counts[what] = (this.counts[what] ?? 0) + count;
  }

  begin(client: Client): void {
    const { clients, ledger, nodes } = this.#world;
    const name = this.#pick(TIMED_TOPICS.slice(0, this.#sent.length > 1 ? 2 : 1));
    const topic = ledger.state.byName(name);
    const draw = this.#prng.below(100);
    if (this.#prng.chance(0.2)) client.target = this.#pick(nodes);
    if (topic === undefined || draw < 3)
      clients.ask<unknown>(client, {
        what: `${topic ? "delete" : "create"} ${name}`,
        isRepeatable: true,
        ask: ({ broker }) =>
          topic
            ? broker?.deletions.deleteTopic(topic)
            : broker?.createTopic({ name, partitions: PARTITIONS }),
      });
    else if (draw < 25 && this.#sent.length > 0)
      this.#send(client, this.#pick(this.#sent.slice(-8)));
    else {
      const transaction = this.#transaction(name);
      this.#sent.push(transaction);
      this.#send(client, transaction);
    }
  }

  #value(): Uint8Array {
    return encodeText(`v${this.#values++}`.padEnd(this.#pick([0, 0, 60, 300]), "."));
  }

  #transaction(topic: string): Transaction {
    const prng = this.#prng;
    const first = prng.below(5);
    const schedules = Array.from(
      { length: this.#pick(this.ledger.known.size < 3 ? [2, 4] : [1, 1, 1, 3]) },
      (_, part) =>
        this.#change(part === 0 ? topic : this.#otherTopic(topic), `s${(first + part) % 5}`, part),
    );
    const idempotencyKey = prng.chance(0.2) ? encodeText(`timed ${this.#sent.length}`) : undefined;
    const alone = { ...EMPTY_TRANSACTION, schedules, idempotencyKey, ack: "majority" as const };
    if (prng.chance(0.7)) return alone;
    const lock = { namespace: "timed", key: encodeText("lock") };
    return {
      ...alone,
      expect: prng.chance(0.5) ? [{ kind: "key", ...lock, cas: 0 }] : [],
      kv: [{ ...lock, value: prng.chance(0.5) ? encodeText("1") : undefined, ttlMs: 0 }],
      produce: [{ topic, partition: -1, key: undefined, headers: undefined, value: this.#value() }],
    };
  }

  #otherTopic(topic: string): string {
    const other = this.#pick(TIMED_TOPICS);
    return this.#world.ledger.state.byName(other) === undefined ? topic : other;
  }

  #change(topic: string, name: string, part: number): ScheduleChange {
    const prng = this.#prng;
    const old = this.ledger.known.get(`${topic}/${name}`);
    if (old !== undefined && prng.chance(old.isPaused ? 0.6 : 0.25))
      return { topic, name, part, op: prng.chance(old.isPaused ? 0.9 : 0.1) ? "resume" : "pause" };
    if (prng.chance(old === undefined ? 0.08 : 0.5))
      return { topic, name, part, op: this.#pick(["cancel", "cancel", "run"] as const) };
    const key = prng.chance(0.3) ? encodeText(name) : undefined;
    const timing = old !== undefined && prng.chance(0.5) ? old.timing : this.#timing();
    const hasEnd = timing.kind !== "at" && prng.chance(0.3);
    const schedule = {
      timing,
      untilMs: hasEnd ? this.ledger.timeMs + prng.below(3000) : undefined,
      missed: this.#pick(["last", "all"] as const),
      partition: prng.below(PARTITIONS + 1) - 1,
      record: { key, headers: undefined, value: this.#value() },
    };
    return { topic, name, part, op: "set", schedule };
  }

  #timing(): Timing {
    const kind = this.#pick(["at", "at", "every", "every", "cron"] as const);
    if (kind === "every") return { kind, everyMs: this.#pick([100, 130, 500, 1700, DAY_MS]) };
    if (kind === "at") {
      const aheadMs = this.#prng.below(this.#pick([300, 1500, 6000, 30 * DAY_MS])) - 100;
      return { kind, atMs: Math.max(0, this.ledger.timeMs + aheadMs) };
    }
    const [cron, [timeZone]] = this.#pick(Object.entries(CRONS));
    return { kind, cron, timeZone };
  }

  /** Sends a transaction, and repeats it while its outcome is unknown. */
  #send(client: Client, transaction: Transaction): void {
    const { clients } = this.#world;
    const { schedules: changes = [], produce } = transaction;
    const values = produce.map(({ value }) => Buffer.from(value).toString());
    const what = changes
      .map((one) => {
        const how =
          one.op === "set" ? [one.schedule.missed, ...Object.values(one.schedule.timing)] : [];
        return [one.op, `${one.topic}/${one.name}`, ...how].join(" ");
      })
      .join(", ");
    clients.start(client, {
      what,
      isRepeatable: true,
      end: () => undefined,
      send: (node, attempt, call) => {
        let accepted: Accepted | undefined;
        clients.keys.hand(
          { what, client, call, attempt, node },
          (waiter) => {
            const nowMs = node.replica?.writes.entryMs ?? 0;
            return node.broker?.transactions.transact(
              waiter,
              transaction,
              ({ raftIndex, scheduled }) => {
                // A repeat by idempotency key changes nothing.
                if (scheduled === undefined) return;
                accepted = { changes, values, nowMs, isCommitted: false };
                const entry = `${raftIndex} ${node.replica?.raft.term}`;
                this.#accepted.set(entry, [...(this.#accepted.get(entry) ?? []), accepted]);
              },
            );
          },
          () =>
            claim(accepted?.isCommitted !== false, `${what} is acknowledged, and not committed`),
          ({ code }) => this.#count(code),
        );
      },
    });
  }

  /** Checks that the healed cluster fires what is due, and then cancels what would keep it from resting. */
  finish(): void {
    const world = this.#world;
    const { ledger } = this;
    const dueMs = ledger.timeMs + 300;
    world.until(
      () => ledger.dueAt(dueMs).length === 0,
      FIRING_MS_MAX,
      () => `Due at ${dueMs}, and not fired: ${ledger.dueAt(dueMs)}`,
    );
    const busy = (): ScheduleChange[] =>
      [...ledger.known.values()]
        .filter((one) => one.dueMs < ledger.timeMs + SOON_MS)
        .map(({ topic, name }, part) => ({ topic, name, part, op: "cancel" }));
    const begin = (client: Client): void => {
      const schedules = busy();
      if (schedules.length === 0) client.nextMs = world.now + 100;
      else this.#send(client, { ...EMPTY_TRANSACTION, schedules, ack: "majority" });
    };
    const isQuiet = (): boolean => world.clients.isIdle && busy().length === 0;
    // A request that its client has given up can still set a schedule while the cluster comes to rest.
    do {
      world.clients.reopen({ count: 1, pauseMs: 0, begin });
      world.until(isQuiet, FIRING_MS_MAX, "Schedules cannot be cancelled");
      world.close();
    } while (busy().length > 0);
  }

  /** Starts a node on a restore to an index, with a clock that may be behind or far ahead. It must go on from that index. */
  resume(files: SimDirectory, index: number): void {
    const ledger = this.#history[index]?.copy();
    if (ledger === undefined || ledger.known.size === 0) return;
    const clock = new TestClock();
    clock.wall = ledger.timeMs + this.#pick([-DAY_MS, 0, 5000, 200 * DAY_MS]);
    const dueMs = Math.max(clock.wall, ledger.timeMs + 300);
    const before = observeApplied((header, bytes, at) => {
      if (header.index > index) ledger.take(header, bytes.slice(at, at + header.bytes), []);
    });
    try {
      const { tuning, limits } = this.#world.plan;
      const disk = new SimDisk({ prng: this.#prng.fork(`restored ${index}`) }, files);
      const node = SimNode.ready(disk, { tuning, limits }, clock);
      const endMs = clock.monotonic + FIRING_MS_MAX;
      node.until(() => ledger.dueAt(dueMs).length === 0 || clock.monotonic > endMs);
      const due = ledger.dueAt(dueMs);
      claim(due.length === 0, `The restore to ${index} does not fire ${due}`);
      ledger.check(node.replica.state, `The node on the restore to ${index}`);
      this.#count("restored", ledger.counts.timers + ledger.counts.periods + ledger.counts.crons);
    } finally {
      observeApplied(before);
    }
  }
}

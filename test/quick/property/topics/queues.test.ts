// Tests the work queue state that is derived from the log: a random leader leases and settles messages. The queues must agree
// with a simple model. Loading state files (deltas and merged snapshots) must give the same queues as applying every log entry.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { ByteWriter, viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { PrintSum } from "../../../../src/base/lib/codecs/checksum.ts";
import { cancelMarkRemoved, cancelMarkSet } from "../../../../src/base/model/cancel-mark.ts";
import { CommandCursor, putCommand } from "../../../../src/base/model/command-codec.ts";
import type { TrackedJob } from "../../../../src/base/model/queue.ts";
import {
  HELD,
  putMessageHeld,
  putMessageSettled,
  SETTLED,
} from "../../../../src/base/model/queue-codec.ts";
import { KvState } from "../../../../src/engine/kv/mod.ts";
import { Applier } from "../../../../src/engine/replica/entries/apply.ts";
import { type Queue, TopicsState } from "../../../../src/engine/topics/mod.ts";
import { DerivedLog } from "../../../support/log/derived-log.ts";
import { runs } from "../../../support/seeded.ts";

const TUNING = { queuePageBytes: 96, queueHeapMin: 1, settlementsKept: 7 };

/** A random operation on a work queue. */
interface Step {
  readonly kind:
    | "create"
    | "change"
    | "delete"
    | "drop"
    | "lease"
    | "settle"
    | "put aside"
    | "mark";
  readonly pick: number;
  readonly number: number;
  /** Whether this operation is the last one in its log segment. */
  readonly isLast: boolean;
}

const step: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom(
    "create",
    "change",
    "delete",
    "drop",
    ...Array<"lease">(8).fill("lease"),
    ...Array<"settle">(8).fill("settle"),
    ...Array<"mark">(5).fill("mark"),
    "put aside",
    "put aside",
  ),
  pick: fc.nat({ max: 1000 }),
  number: fc.nat({ max: 6 }),
  isLast: fc.nat({ max: 7 }).map((draw) => draw === 0),
});

const settingsOf = ({ number, pick }: Step) => ({
  leaseMs: number,
  attemptsMax: 3,
  backoffMs: [pick],
  isOrderedByKey: number % 2 === 0,
  deadLetter: "",
});

/** Turns random operations into log commands based on the applied state, as a leader does. */
class Leader {
  readonly #state: TopicsState;
  #index = 0;
  #names = 0;

  constructor(state: TopicsState) {
    this.#state = state;
  }

  /** Encodes the log commands for one random queue operation. */
  decide(writer: ByteWriter, step: Step): void {
    this.#index += 1;
    const { queues, topicIdMax } = this.#state;
    const all = [...queues.all()];
    const queue = all[step.pick % Math.max(1, all.length)];
    if (queue === undefined || step.kind === "create") {
      this.#names += 1;
      const topicId = topicIdMax + 1;
      const topic = { partitions: 2, mode: 0, createdMs: 0, name: `t${this.#names}` };
      putCommand(writer, { kind: "topicCreated", topicId, ...topic });
      const settings = settingsOf(step);
      putCommand(writer, { kind: "queueSet", queueId: topicId + 1, topicId, group: "g", settings });
    } else if (step.kind === "change") {
      const { id: queueId, topicId, group } = queue;
      const settings = { ...queue.settings, leaseMs: step.pick };
      putCommand(writer, { kind: "queueSet", queueId, topicId, group, settings });
    } else if (step.kind === "delete")
      putCommand(writer, { kind: "queueDeleted", queueId: queue.id });
    else if (step.kind === "drop")
      putCommand(writer, { kind: "topicDeleted", topicId: queue.topicId });
    else if (step.kind === "mark") {
      const place = { partition: step.pick % 2, offset: step.number };
      const isMarked = queue.cancelMarks.has(place.partition, place.offset);
      putCommand(
        writer,
        isMarked ? cancelMarkRemoved(queue, place) : cancelMarkSet(queue, place, step.pick % 3),
      );
    } else this.#message(writer, queue, step);
  }

  #message(writer: ByteWriter, queue: Queue, { kind, pick, number }: Step): void {
    const ready = dueOf(queue);
    const known = ready[pick % Math.max(1, ready.length)];
    if (kind === "settle") {
      if (known !== undefined) putMessageSettled(writer, queue.id, known, SETTLED.done);
      return;
    }
    const isLeased = kind === "lease";
    const tag = this.#index;
    const times = { readyMs: pick + 100, leasedUntilMs: isLeased ? pick + 90 : 0, tag };
    if (known !== undefined && number < 2) {
      const attempts = known.attempts + 1;
      putMessageHeld(writer, queue.id, { ...known, ...times, attempts }, HELD.again);
      return;
    }
    const partition = pick % 2;
    const offset = queue.nextOf(partition);
    const keyHash = queue.settings.isOrderedByKey ? number : 0;
    const isBlocked = queue.tracked.hasKey(partition, keyHash);
    const attempts = isLeased && !isBlocked ? 1 : 0;
    const state = isBlocked ? { ...times, leasedUntilMs: 0 } : times;
    putMessageHeld(
      writer,
      queue.id,
      { partition, offset, attempts, keyHash, ...state },
      HELD.first,
    );
    const next = {
      nextOffset: offset + 1,
      deadCount: number,
      redrivenCount: 0,
      lostCount: number % 2,
    };
    putCommand(writer, { kind: "queueAdvanced", queueId: queue.id, partition, ...next });
  }
}

/** The complete state of all work queues as plain data, so that two states can be compared. */
function summaryOf(state: TopicsState): unknown {
  const sum = new PrintSum();
  state.queues.addTo(sum);
  const queues = Array.from(state.queues.all(), (queue) => ({
    id: queue.id,
    settings: queue.settings,
    next: [queue.nextOf(0), queue.nextOf(1)],
    dead: [queue.total("deadCount"), queue.total("lostCount")],
    counts: [
      queue.tracked.size,
      queue.tracked.list(false, Number.MAX_SAFE_INTEGER).toArray().length,
    ],
    marks: [
      queue.cancelMarks.unreadCount,
      inOrder(queue.cancelMarks.obsolete(() => undefined, 1000)),
    ],
    ready: inOrder(dueOf(queue)),
  }));
  return { hash: sum.text(), held: state.queues.trackedCount, queues };
}

function dueOf({ tracked }: Queue) {
  tracked.advance(Number.MAX_SAFE_INTEGER, 1000);
  return tracked.due(1000);
}

const inOrder = (messages: readonly TrackedJob[]): readonly TrackedJob[] =>
  messages.toSorted(
    (left, right) => left.partition - right.partition || left.offset - right.offset,
  );

test("deltas and merged bases have the same queues as the log", () => {
  fc.assert(
    fc.property(
      fc.array(step, { minLength: 1, maxLength: 120, size: "max" }),
      fc.array(fc.integer({ min: 1, max: 3 }), { maxLength: 12 }),
      (steps, merges) => {
        const log = new DerivedLog();
        const applied = new TopicsState(TUNING);
        const applier = new Applier(applied, new KvState(), 0);
        // The leader's state, which is updated after each log entry. The test's log applies its entries only at the end of a segment.
        const present = new TopicsState(TUNING);
        const leader = new Leader(present);
        for (const step of steps) {
          const commands = new ByteWriter();
          leader.decide(commands, step);
          const bytes = commands.written();
          const cursor = new CommandCursor().reset(bytes, viewOf(bytes), 0, bytes.length);
          while (cursor.next()) present.apply(cursor);
          log.segment.write([{ commands: (writer) => writer.raw(bytes) }]);
          if (step.isLast) log.endSegment(applier);
        }
        log.endSegment(applier);
        const wanted = summaryOf(applied);
        expect(summaryOf(present)).toEqual(wanted);
        expect(summaryOf(log.loadTopics().state)).toEqual(wanted);
        for (const count of merges) {
          if (!log.merge(count)) break;
          expect(summaryOf(log.loadTopics().state)).toEqual(wanted);
        }
      },
    ),
    { numRuns: runs(200) },
  );
});

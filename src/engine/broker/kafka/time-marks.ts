// Keeps the highest time of the records in stretches of each partition, so that a search by event time can skip them, on the
// disks and in the bucket alike. A mark is a fact about offsets, which stays true. Kafka's batches are marked
// as they are written. All other records are marked by the first search that reads them, which costs their writes nothing.
//
//   value: for each mark, in the order of offsets: first offset f64 | next offset f64 | highest time f64

import { KEYED_TABLE, NO_KEY } from "../../../base/model/keyed-commands.ts";
import type { Replica } from "../../replica/mod.ts";
import { storedBytesOf, type Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** No record from `first` up to `next` has a time above `timeMs`. */
interface TimeMark {
  readonly first: number;
  next: number;
  timeMs: number;
}

/** A partition at the leader: its marks with those that are not applied yet, and the stretch behind them. */
interface Marking {
  marks: TimeMark[];
  open: TimeMark | undefined;
  bytes: number;
}

const FIELDS = 3;

const placeOf = (topicId: number, partition: number) => ({
  table: KEYED_TABLE.timeMarks,
  topicId,
  partition,
  key: NO_KEY,
});

/** Reads the time marks of partitions, and adds to them on the leader. */
export class TimeMarks {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  #marking = new WeakMap<Topic, Marking[]>();

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
    replica.leadership.onEnd(() => {
      this.#marking = new WeakMap();
    });
  }

  /**
   * Divides the offsets from `from` up to `to` by the applied marks. A stretch without one has the time `Infinity`, and is no
   * longer than a mark should be.
   */
  stretches(topicId: number, partition: number, from: number, to: number): TimeMark[] {
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode !== "sealed") return divide([], from, to);
    const { timeMarkBytesMin, timeMarksMax } = this.#tuning;
    const share = Math.max(timeMarkBytesMin / storedBytesOf(topic, partition), 1 / timeMarksMax);
    const span = Math.ceil(share * (to - (topic.startOffset[partition] ?? 0)));
    return divide(this.#applied(topicId, partition), from, to, Math.max(span, 1));
  }

  /** Stores what a search has read of stretches without a mark, if this node can write. Call it between changes. */
  learn(topicId: number, partition: number, marks: readonly TimeMark[]): void {
    const { gate, state } = this.#replica;
    const topic = state.byId(topicId);
    if (marks.length === 0 || topic?.mode !== "sealed" || topic.isBeingDeleted) return;
    if ((gate.refusal ?? gate.diskRefusal) !== undefined) return;
    this.#add(topic, partition, marks);
  }

  #applied(topicId: number, partition: number): TimeMark[] {
    const value = this.#replica.state.keyed.get(placeOf(topicId, partition)) ?? NO_KEY;
    const numbers = new Float64Array(new Uint8Array(value).buffer);
    return Array.from({ length: numbers.length / FIELDS }, (_, i) => {
      const [first = 0, next = 0, timeMs = 0] = numbers.subarray(FIELDS * i);
      return { first, next, timeMs };
    });
  }

  /** Notes a batch that was just added to the log. Call it between changes. */
  note(topic: Topic, partition: number, batch: TimeMark, bytes: number): void {
    const marking = this.#markingOf(topic, partition);
    if (marking.open?.next === batch.first) {
      marking.open.next = batch.next;
      marking.open.timeMs = Math.max(marking.open.timeMs, batch.timeMs);
      marking.bytes += bytes;
    } else {
      marking.open = batch;
      marking.bytes = bytes;
    }
    const { timeMarkBytesMin, timeMarksMax } = this.#tuning;
    if (marking.bytes < timeMarkBytesMin) return;
    if (marking.bytes * timeMarksMax < storedBytesOf(topic, partition)) return;
    this.#add(topic, partition, [marking.open]);
    marking.open = undefined;
  }

  #markingOf(topic: Topic, partition: number): Marking {
    let all = this.#marking.get(topic);
    if (all === undefined) {
      all = [];
      this.#marking.set(topic, all);
    }
    all[partition] ??= { marks: this.#applied(topic.id, partition), open: undefined, bytes: 0 };
    return all[partition];
  }

  /** Adds marks that do not overlap each other, as far as their offsets have none yet. */
  #add(topic: Topic, partition: number, marks: readonly TimeMark[]): void {
    const marking = this.#markingOf(topic, partition);
    const added = marks.flatMap(({ first, next, timeMs }) =>
      divide(marking.marks, first, next)
        .filter((stretch) => stretch.timeMs === Infinity)
        .map((stretch) => ({ ...stretch, timeMs })),
    );
    if (added.length === 0) return;
    const startOffset = topic.startOffset[partition] ?? 0;
    marking.marks = [...marking.marks, ...added]
      .filter(({ next }) => next > startOffset)
      .sort((left, right) => left.first - right.first);
    while (marking.marks.length > this.#tuning.timeMarksMax) shorten(marking.marks);
    this.#write(topic.id, partition, marking.marks);
  }

  #write(topicId: number, partition: number, marks: readonly TimeMark[]): void {
    const numbers = marks.flatMap(({ first, next, timeMs }) => [first, next, timeMs]);
    const value = new Uint8Array(Float64Array.from(numbers).buffer);
    this.#replica.writes.add({ kind: "keyedSet", ...placeOf(topicId, partition), value });
  }
}

/** Divides offsets by marks. Those without one form stretches of up to `span` offsets with the time `Infinity`. */
function divide(marks: readonly TimeMark[], from: number, to: number, span = Infinity): TimeMark[] {
  const stretches: TimeMark[] = [];
  let reached = from;
  const reach = (end: number, timeMs: number, step: number): void => {
    while (reached < Math.min(end, to)) {
      const next = Math.min(end, to, reached + step);
      stretches.push({ first: reached, next, timeMs });
      reached = next;
    }
  };
  for (const { first, next, timeMs } of marks) {
    reach(first, Infinity, span);
    reach(next, timeMs, Infinity);
  }
  reach(to, Infinity, span);
  return stretches;
}

/** Joins the two neighbours that span the fewest offsets. If no marks touch, drops the oldest. */
function shorten(marks: TimeMark[]): void {
  let best = { at: 0, span: Infinity };
  for (const [at, { first, next }] of marks.entries()) {
    const later = marks[at + 1];
    if (later?.first === next && later.next - first < best.span)
      best = { at, span: later.next - first };
  }
  const [gone] = marks.splice(best.at, 1);
  const later = marks[best.at];
  if (gone === undefined || later === undefined || best.span === Infinity) return;
  marks[best.at] = { ...gone, next: later.next, timeMs: Math.max(gone.timeMs, later.timeMs) };
}

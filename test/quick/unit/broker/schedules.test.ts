// Schedules on a simulated node: outages, refusals, replacements, and the memory of fired timers.

import { expect, spyOn, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { succeed } from "../../../../src/base/lib/result.ts";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import type { Schedule, ScheduleChange, Timing } from "../../../../src/base/model/schedule.ts";
import { isFull } from "../../../../src/base/model/share-usage.ts";
import type { SharedLimit } from "../../../../src/base/model/shares.ts";
import { EMPTY_TRANSACTION } from "../../../../src/base/model/transaction.ts";
import { Schedules } from "../../../../src/engine/broker/schedules/schedules.ts";
import { Monitor } from "../../../../src/server/monitor/mod.ts";
import { Traffic } from "../../../../src/server/serving/mod.ts";
import { decodeHeaders } from "../../../support/headers.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const DAY_MS = 86_400_000;
const EVERY_SECOND: Timing = { kind: "every", everyMs: 1000 };
const recordOf = (text: string) => ({
  key: undefined,
  headers: undefined,
  value: encodeText(text),
});
let waiters = 1e6;

class Scene {
  node: SimNode;
  readonly id: number;
  readonly #options: SimNodeOptions;

  constructor(options: SimNodeOptions = {}) {
    this.#options = options;
    this.node = SimNode.ready(simDisk(), options);
    this.id = this.node.topic("t");
  }

  get now(): number {
    return this.node.broker.now();
  }

  /** Whether the first change has changed anything, or the code of the refusal. */
  change(...schedules: ScheduleChange[]): boolean | string | undefined {
    let isChanged: boolean | undefined;
    const waiter = waiters++;
    const refused = this.node.broker.transactions.transact(
      waiter,
      { ...EMPTY_TRANSACTION, schedules },
      (done) => {
        isChanged = done.scheduled?.[0]?.isChanged;
      },
    );
    const outcome = refused ? { refused } : this.node.outcome(waiter);
    return "refused" in outcome ? outcome.refused.code : isChanged;
  }

  set(timing: Timing, more: Partial<Schedule> = {}) {
    return this.change(setting("t", "n", timing, more));
  }

  administer(op: "pause" | "resume" | "run", more = {}) {
    return this.change({ op, topic: "t", name: "n", part: 0, ...more });
  }

  pass(ms: number): void {
    const untilMs = this.node.clock.wall + ms;
    this.node.until(() => this.node.clock.wall >= untilMs);
  }

  outage(ms: number): void {
    this.node.clock.pass(ms);
    this.node = this.node.crashed(this.#options);
    this.pass(400);
  }

  /** The due times that have fired, less `fromMs`. */
  fired(fromMs: number, timeOf = (record: RecordCursor) => record.eventTimeMs): number[] {
    const request = {
      topicId: this.id,
      partition: 0,
      offset: 0,
      maxRecords: 1e4,
      maxBytes: 1 << 20,
    };
    const [cursor, times] = [new RecordCursor(), [] as number[]];
    while (request.offset < this.node.broker.records.range(this.id, 0).nextOffset) {
      for (const slice of this.node.wait(this.node.broker.records.read(request)).slices)
        for (cursor.open(slice).skipTo(request.offset); cursor.next(); )
          times.push(timeOf(cursor) - fromMs);
      request.offset = times.length;
    }
    return times;
  }
}

const previous = ({ bytes, headersStart, headersEnd }: RecordCursor): number =>
  Number(new Map(decodeHeaders(bytes, headersStart, headersEnd)).get("ayder-schedule-previous"));

const setting = (topic: string, name: string, timing: Timing, more = {}): ScheduleChange => ({
  op: "set",
  topic,
  name,
  part: 0,
  schedule: { timing, missed: "last", partition: -1, record: recordOf("v"), ...more },
});

test.each([
  ["last", [1000, 10_000]],
  ["all", [1000, 2000, 3000, 4000, 5000, 10_000]],
] as const)("after an outage, missed: %s fires %j with a limit of four", (missed, times) => {
  const scene = new Scene({ tuning: { broker: { lateFiringsMax: 4, firingWorkMax: 3 } } });
  const start = scene.now;
  scene.set(EVERY_SECOND, { missed });
  scene.pass(1200);

  scene.outage(9000);

  expect(scene.fired(start)).toEqual([...times]);
  expect(scene.node.broker.firings.counts.skips).toBe(1);
});

test.each([
  ["last", [1000, 4000]],
  ["all", [1000, 2000, 3000, 4000]],
] as const)(
  "a pause outlasts a restart and a program's start, and missed: %s then fires %j up to the end",
  (missed, times) => {
    const scene = new Scene();
    const start = scene.now;
    const set = () => scene.set(EVERY_SECOND, { missed, untilMs: start + 4000 });
    set();
    scene.pass(1200);

    expect([scene.administer("pause"), scene.administer("pause")]).toEqual([true, false]);
    scene.outage(9000);
    expect(set()).toBe(false);
    scene.pass(1200);
    expect(scene.fired(start)).toEqual([1000]);
    expect([scene.administer("resume"), scene.administer("resume")]).toEqual([true, false]);
    scene.pass(300);
    expect([set(), scene.administer("pause")]).toEqual([false, "schedule_not_found"]);
    scene.outage(15 * DAY_MS);
    expect(scene.node.replica.state.schedules).toMatchObject({ size: 0, bytes: 0 });
    expect(set()).toBe(false);
    scene.pass(1200);

    expect(scene.fired(start)).toEqual([...times]);
    expect(scene.fired(start, previous)).toEqual([Number.NaN, ...times.slice(0, -1)]);
  },
);

test("a pause works on a full disk, and holds for another timing", () => {
  const scene = new Scene();
  const { files } = scene.node.disk;
  scene.set({ kind: "every", everyMs: DAY_MS });
  files.freeBytesLimit = 1000;
  scene.pass(3500);
  expect([scene.administer("run"), scene.administer("pause")]).toEqual(["disk_full", true]);
  files.freeBytesLimit = 2 ** 40;
  scene.pass(3500);
  const atMs = scene.now;

  expect(scene.set({ kind: "at", atMs })).toBe(true);
  scene.pass(300);
  expect(scene.fired(atMs)).toEqual([]);
  scene.administer("resume");
  scene.pass(300);
  expect(scene.fired(atMs)).toEqual([0]);
});

test.each([
  [undefined, [4000, 5000]],
  [3000, []],
])("a resume that skips keeps the phase, and the end %p", (endMs, fired) => {
  const scene = new Scene();
  const start = scene.now;
  scene.set(EVERY_SECOND, { missed: "all", untilMs: endMs && start + endMs });
  scene.administer("pause");
  scene.pass(3500);

  const skip = () => scene.administer("resume", { skipsMissed: true });
  expect([skip(), skip()]).toEqual([true, false]);
  scene.pass(1800);

  expect(scene.fired(start)).toEqual(fired);
});

test("a timer that is due cannot be skipped, and stays paused", () => {
  const scene = new Scene();
  scene.set({ kind: "at", atMs: scene.now + 1000 });
  scene.administer("pause");
  scene.pass(1500);

  expect(scene.administer("resume", { skipsMissed: true })).toBe("invalid_parameter");
  scene.pass(300);
  expect(scene.fired(0)).toEqual([]);
});

test("an end can be removed and brought forward, and a later one starts an ended schedule anew", () => {
  const scene = new Scene();
  const start = scene.now;
  scene.set(EVERY_SECOND, { untilMs: start + 1000 });
  scene.pass(500);
  expect(scene.set(EVERY_SECOND)).toBe(true);
  scene.pass(1700);
  expect(scene.set(EVERY_SECOND, { untilMs: start + 2999 })).toBe(true);
  scene.pass(2000);
  const anew = scene.now - start;
  expect(scene.set(EVERY_SECOND, { untilMs: scene.now + 1500 })).toBe(true);
  scene.pass(3000);

  expect(scene.fired(start)).toEqual([1000, 2000, anew + 1000]);
});

test.each([
  ["before the end", 1000, 1500, 1300, [1000, 2000, 3000]],
  ["after the end", 1000, 1500, 1700, [1000, 2000, 3000]],
  ["before the first firing", 1000, 500, 300, [1000, 2000, 3000]],
  ["after 20 of its 30 days", 30 * DAY_MS, 25 * DAY_MS, 20 * DAY_MS, [30 * DAY_MS]],
])(
  "an end that moves in the last period, %s, keeps the due times",
  (_, everyMs, end, at, times) => {
    const scene = new Scene();
    const start = scene.now;
    const set = (ms: number) => scene.set({ kind: "every", everyMs }, { untilMs: start + ms });
    set(end);
    if (at > DAY_MS) scene.outage(at);
    else scene.pass(at);

    set(end + 1);
    expect(set(Math.max(...times))).toBe(true);

    const { nextMs = [] } = scene.node.broker.schedules.get(scene.id, "n") ?? {};
    expect([...scene.fired(start), ...nextMs.map((ms) => ms - start)]).toEqual(times);
  },
);

test("the pause of a timer does not pass to a recurring schedule of its name", () => {
  const scene = new Scene();
  scene.set({ kind: "at", atMs: scene.now + DAY_MS });
  scene.administer("pause");
  const start = scene.now;

  scene.set(EVERY_SECOND);
  scene.pass(1200);

  expect(scene.fired(start)).toEqual([1000]);
});

test("the largest record that a topic accepts also fires with the previous due time", () => {
  const scene = new Scene();
  const changesOf = () => succeed(new Map([["max.message.bytes", "1500"]]));
  scene.node.good(scene.node.broker.topicChanges.configure([{ name: "t", changesOf }]));
  let bytes = 1500;
  while (scene.set(EVERY_SECOND, { record: recordOf("v".repeat(bytes)) }) !== true) bytes--;
  scene.pass(2200);

  expect(scene.fired(0, previous)).toEqual([Number.NaN, scene.fired(0)[0]]);
});

test("another record keeps the due times, and another timing begins anew", () => {
  const scene = new Scene();
  const start = scene.now;
  scene.set(EVERY_SECOND);
  scene.pass(1500);

  expect([scene.set(EVERY_SECOND), scene.set(EVERY_SECOND, { record: recordOf("w") })]).toEqual([
    false,
    true,
  ]);
  scene.pass(700);
  const changed = scene.now - start;
  scene.set({ kind: "every", everyMs: 2000 });
  scene.pass(2200);

  expect(scene.fired(start)).toEqual([1000, 2000, changed + 2000]);
  expect(scene.node.texts(scene.id)).toEqual(["v", "w", "v"]);
});

test("a fired timer is remembered while a program sets it weekly, and forgotten two weeks later", () => {
  const scene = new Scene();
  const timing = { kind: "at", atMs: scene.now + 100 } as const;
  scene.set(timing);
  for (let week = 0; week < 5; week++) {
    scene.outage(7 * DAY_MS - 5000);
    expect(scene.set(timing, { record: recordOf(`${week}`) })).toBe(false);
  }
  scene.outage(14 * DAY_MS);

  expect(scene.fired(timing.atMs)).toEqual([0]);
  expect(scene.node.replica.state.schedules).toMatchObject({ size: 0, bytes: 0 });
});

test("a timer that is set again after its name has moved on neither fires twice nor cancels its successor", () => {
  const scene = new Scene();
  const start = scene.now;
  const at = (ms: number) => scene.set({ kind: "at", atMs: start + ms });
  at(100);
  scene.pass(300);

  expect([at(600), at(100)]).toEqual([true, false]);
  scene.pass(600);
  expect(at(100)).toBe(false);
  scene.pass(300);
  expect(scene.fired(start)).toEqual([100, 600]);
});

test("the memory of a deleted topic's timers is freed in steps", () => {
  const scene = new Scene({
    tuning: { topics: { schedulePageBytes: 256, schedulesFreedMax: 10 } },
  });
  const { schedules } = scene.node.replica.state;
  const timing = { kind: "at", atMs: scene.now + DAY_MS } as const;
  scene.change(...Array.from({ length: 200 }, (_, i) => setting("t", `${i}`, timing)));
  const bytes = schedules.memoryBytes;

  scene.node.good(scene.node.broker.deletions.deleteTopic({ id: scene.id, name: "t" }));

  expect(schedules.size).toBe(0);
  expect(schedules.memoryBytes).toBeGreaterThan(bytes / 2);
  scene.pass(1500);
  expect(schedules.memoryBytes).toBeLessThanOrEqual(256);
});

test("a refused firing stays due and is a problem, until the cause is gone", () => {
  const scene = new Scene();
  const { broker, disk, clock } = scene.node;
  const resources = () => ({ diskBytes: 0, memoryBytes: 1, memoryBytesMax: 4 });
  const monitor = new Monitor({ broker: () => broker, traffic: new Traffic(), resources });
  const refusal = () => {
    scene.pass(3500);
    monitor.tick(clock.monotonic, clock.wall);
    const isProblem = monitor.problems().some(({ code }) => code === "schedule_refused");
    return [broker.schedules.get(scene.id, "n")?.refusal?.code, isProblem];
  };
  const limit = (bytes: string) => {
    const changesOf = () => succeed(new Map([["max.message.bytes", bytes]]));
    scene.node.good(broker.topicChanges.configure([{ name: "t", changesOf }]));
  };
  const timing = { kind: "at", atMs: scene.now + 3000 } as const;
  scene.set(timing, { record: recordOf("v".repeat(2000)) });

  disk.files.freeBytesLimit = 1000;
  expect(refusal()).toEqual(["disk_full", true]);
  expect(scene.set(timing, { record: recordOf("v".repeat(2000)) })).toBe(false);
  expect(scene.set(timing)).toBe("disk_full");
  limit("1500");
  disk.files.freeBytesLimit = 2 ** 40;
  expect(refusal()).toEqual(["payload_too_large", true]);
  expect(scene.fired(0)).toEqual([]);
  limit("5000");
  scene.pass(1000);
  expect(refusal()).toEqual([undefined, false]);
  expect(scene.fired(timing.atMs)).toEqual([0]);
});

test("a flood of due timers in one topic does not delay another topic", () => {
  const scene = new Scene({ tuning: { broker: { firingWorkMax: 10 } } });
  const flood = scene.node.topic("flood");
  const atMs = scene.now + 1000;
  const timers = Array.from({ length: 900 }, (_, i) =>
    setting("flood", `${i}`, { kind: "at", atMs }),
  );
  scene.change(...timers, setting("t", "n", { kind: "at", atMs: atMs + 100 }));

  scene.pass(1300);

  expect(scene.fired(atMs)).toEqual([100]);
  expect(scene.node.broker.records.range(flood, 0).nextOffset).toBeLessThan(100);
  scene.pass(6000);
  expect(scene.node.broker.records.range(flood, 0).nextOffset).toBe(900);
});

test("at the limit of memory, a transaction can replace one timer with another", () => {
  const scene = new Scene({ brokerLimits: { scheduleBytesMax: 200 } });
  const timing = { kind: "at", atMs: scene.now + DAY_MS } as const;
  const cancel = { op: "cancel", topic: "t", name: "n", part: 0 } as const;

  expect(scene.set(timing)).toBe(true);
  expect(scene.change(setting("t", "m", timing))).toBe("limit_exceeded");
  expect(scene.change(cancel, setting("t", "m", timing))).toBe(true);
});

test("fired timers shrink before a new one is refused, and still recognise a repeat", () => {
  const scene = new Scene({ brokerLimits: { scheduleBytesMax: 2000 } });
  const atMs = scene.now;
  const nameOf = (i: number) => `${i}`.padStart(60, "0");
  const set = (i: number, laterMs = 0) =>
    scene.change(setting("t", nameOf(i), { kind: "at", atMs: atMs + laterMs }));
  for (let i = 0; i < 20; i++) {
    expect(set(i)).toBe(true);
    scene.pass(150);
  }
  scene.outage(8 * DAY_MS);
  const { schedules } = scene.node.broker;

  expect([set(0), set(1, 5), schedules.get(scene.id, nameOf(2))?.lastMs]).toEqual([
    false,
    true,
    atMs,
  ]);
  expect(scene.change({ op: "cancel", topic: "t", name: nameOf(2), part: 0 })).toBe(true);
  expect([...schedules.list(scene.id, "")].length).toBeWithin(1, 5);
  expect(schedules.count(scene.id)).toBe([...schedules.list(scene.id, "")].length);
  scene.pass(150);
  scene.outage(8 * DAY_MS);
  expect(scene.fired(atMs)).toEqual([...Array(20).fill(0), 5]);
  expect(scene.node.replica.state.schedules.size).toBe(2);
  expect(scene.node.broker.schedules.count(scene.id)).toBe(1);
});

test("schedules fire while producers keep up a backlog, and add little to it", () => {
  const scene = new Scene({ tuning: { broker: { backlogBytes: 1000 } } });
  const { node } = scene;
  const other = node.topic("other");
  for (const name of ["a", "b"]) scene.change(setting("t", name, EVERY_SECOND));
  const { counts } = node.broker.firings;
  const tickBehindWrite = (ticks: number): void => {
    const waiter = node.send(other, "x".repeat(2000));
    node.until(() => node.broker.isBacklogged);
    for (let i = 0; i < ticks; i++) {
      node.clock.pass(100);
      node.broker.firings.tick();
    }
    node.outcome(waiter);
  };

  for (let i = 0; i < 35; i++) tickBehindWrite(1);
  expect(counts.fired).toBeGreaterThanOrEqual(6);

  const { fired } = counts;
  tickBehindWrite(50);
  expect(counts.fired - fired).toBeLessThanOrEqual(2);
});

test("a request reads the usage of scopes once, and looks at a bounded number of fired timers", () => {
  const scene = new Scene({
    brokerLimits: { scheduleBytesMax: 17_700 },
    tuning: { broker: { timersShrunkMax: 20 } },
  });
  const { broker } = scene.node;
  const timers = (from: number, length: number) =>
    Array.from({ length }, (_, i) =>
      setting("t", `${from + i}`.padStart(60, "0"), { kind: "at", atMs: scene.now }),
    );
  expect(scene.change(...timers(0, 99))).toBe(true);
  scene.pass(300);
  broker.shares.configure(["t", "u"]);
  const limit = [...broker.shares.limits()].find(({ table }) => table.name === "schedule_bytes");
  const usage = spyOn(limit as SharedLimit, "usage");
  const looks = spyOn(Schedules.prototype, "isChanging");

  // The timers that one request shrinks are still unapplied when the next one arrives.
  const work = [100, 200, 300, 400].map((from) => {
    const transaction = { ...EMPTY_TRANSACTION, schedules: timers(from, 9) };
    const refused = broker.transactions.transact(waiters++, transaction, () => {});
    const counts = [refused, usage.mock.calls.length, looks.mock.calls.length <= 20];
    for (const spy of [usage, looks]) spy.mockClear();
    return counts;
  });
  looks.mockRestore();

  expect(work).toEqual(Array(4).fill([undefined, 1, true]));
  const large = { ...EMPTY_TRANSACTION, schedules: timers(500, 12) };
  const send = () => broker.transactions.transact(waiters++, large, () => {})?.message;
  expect([send(), send()]).toEqual([expect.stringContaining("repeat the request"), undefined]);
});

// A fired timer counts 176 bytes here, and 82 in its short form.
test("the table is full from 93 fired timers, and takes 96", () => {
  const scene = new Scene({ brokerLimits: { scheduleBytesMax: 8000 } });
  const timing = { kind: "at", atMs: scene.now } as const;
  const set = (topic: string, i: number) =>
    scene.change(setting(topic, `${i}`.padStart(60, "0"), timing));
  const gone = { id: scene.node.topic("gone"), name: "gone" };
  for (let i = 0; i < 5; i++) set("gone", i);
  scene.pass(150);
  scene.node.good(scene.node.broker.deletions.deleteTopic(gone));

  const full: boolean[] = [];
  while (full.length < 200 && set("t", full.length) === true) {
    scene.pass(150);
    full.push([...scene.node.broker.shares.limits()].some(isFull));
  }

  expect([full.indexOf(true) + 1, full.length]).toEqual([93, 96]);
});

test("a log clock that is ahead is a problem", () => {
  const scene = new Scene();
  scene.node.clock.wall -= DAY_MS;
  scene.pass(3500);
  const { broker, clock } = scene.node;
  const resources = () => ({ diskBytes: 0, memoryBytes: 1, memoryBytesMax: 4 });
  const monitor = new Monitor({ broker: () => broker, traffic: new Traffic(), resources });
  monitor.tick(clock.monotonic, clock.wall);

  expect(monitor.problems().map(({ code }) => code)).toEqual(["log_clock_ahead"]);
});

// Tests the table of HTTP requests that wait for the broker's result. Each gets exactly one reply, with its own result,
// even if the result arrives in
// several steps.

import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { limits } from "../../../../src/base/config/mod.ts";
import { LoopTrace } from "../../../../src/base/lib/runtime/loop-trace.ts";
import { refuse } from "../../../../src/base/model/errors.ts";
import { ALL_TOPICS } from "../../../../src/base/model/scopes.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { ErrorReplies } from "../../../../src/server/http/errors.ts";
import { batchReply, singleReply } from "../../../../src/server/http/reply/replies.ts";
import { RouteStats } from "../../../../src/server/http/stats.ts";
import { Waiters } from "../../../../src/server/http/waiters.ts";
import { Admission } from "../../../../src/server/serving/admission.ts";
import { Alarms } from "../../../../src/server/serving/alarms.ts";
import { TopicTraffic } from "../../../../src/server/serving/traffic.ts";
import { runs } from "../../../support/seeded.ts";

const REQUEST = new Request("http://node:1/broker/topics/t/produce?partition=0");

/** A test fixture: the table of HTTP requests that wait for the broker, with the services that the table needs. */
class Desk {
  readonly admission = new Admission({ inflightBytesMax: 1 << 30, httpThreads: 0 }, new Shares(), {
    hasRoom: () => true,
  });
  readonly account = this.admission.of(ALL_TOPICS);
  readonly alarms = new Alarms();
  readonly waiters = new Waiters({
    shares: new Shares(),
    alarms: this.alarms,
    errors: new ErrorReplies("https://docs.example"),
  });
  readonly stats = new RouteStats("POST", "/produce", new LoopTrace());
  readonly traffic = new TopicTraffic();

  /** Adds a write request that the broker has accepted to the table of waiting requests. */
  take(timeoutMs = 60_000, maker = singleReply, hasTiming = false) {
    this.account.reserve(10);
    const slot = this.waiters.open(
      REQUEST,
      this.stats,
      Bun.nanoseconds(),
      this.account,
      10,
      timeoutMs,
    );
    const reply = this.waiters.reply(slot);
    this.waiters.mark(slot, maker, hasTiming);
    return { slot, waiter: this.waiters.taken(slot, this.traffic), reply };
  }

  /** Simulates the broker's result for a record at `offset`. */
  say(waiter: number, offset: number, synced: number, duplicate = -1): void {
    this.waiters.produced(waiter, offset, 1, 0, offset + 100, synced, duplicate);
  }

  [Symbol.dispose](): void {
    this.alarms.stop();
  }
}

const reply = (offset: number, synced: boolean): string =>
  `{"ok":true,"offset":${offset},"partition":0,"batch_id":${offset + 100},"sealed":true,"durable":true,"mode":"sealed","synced":${synced}}\n`;

describe("a result in two steps", () => {
  test.each([
    [1, true],
    [0, false],
  ])("is answered after the second step, %p", async (second, synced) => {
    using desk = new Desk();
    const { waiter, slot, reply: answer } = desk.take();

    desk.say(waiter, 7, 2);
    const isOpen = desk.waiters.isWaiting(slot);
    desk.say(waiter, 7, second);

    expect(isOpen).toBe(true);
    expect(await (await answer).text()).toBe(reply(7, synced));
    expect(desk.traffic).toMatchObject({ recordsIn: 1, bytesIn: 10 });
    expect([desk.waiters.waitingWrites, desk.admission.bytes]).toEqual([0, 0]);
  });

  test("returns 200 with synced:false after the timeout, because the record is stored", async () => {
    using desk = new Desk();
    const { waiter, reply: answer } = desk.take(60, batchReply, true);

    desk.say(waiter, 7, 2);
    const response = await answer;
    desk.say(waiter, 7, 1);

    expect(response.status).toBe(200);
    expect(await response.json()).toMatchObject({ first_offset: 7, count: 1, synced: false });
    expect(desk.stats.byStatus[200]).toBe(1);
    expect(desk.traffic).toMatchObject({ recordsIn: 1, bytesIn: 10 });
    expect([desk.waiters.waitingWrites, desk.admission.bytes]).toEqual([0, 0]);
  });

  test("stays successful if an error follows", async () => {
    using desk = new Desk();
    const { waiter, reply: answer } = desk.take();

    desk.say(waiter, 7, 2);
    desk.waiters.refused(waiter, refuse("timeout", undefined, { outcome: "unknown" }));

    expect(await (await answer).text()).toBe(reply(7, false));
  });

  test("that arrives after the timeout frees the resources of the request", async () => {
    using desk = new Desk();
    const { waiter, reply: answer } = desk.take(60);

    const response = await answer;
    const held = [desk.waiters.waitingWrites, desk.admission.bytes];
    desk.say(waiter, 7, 2);

    expect(response.status).toBe(504);
    expect(held).toEqual([1, 10]);
    expect([desk.waiters.waitingWrites, desk.admission.bytes]).toEqual([0, 0]);
    desk.say(waiter, 7, 1);
    expect(desk.traffic.recordsIn).toBe(1);
  });
});

test("a record that is not stored in time returns a timeout with an unknown outcome", async () => {
  using desk = new Desk();
  const { waiter, reply: answer } = desk.take(60);

  const response = await answer;
  desk.say(waiter, 7, 1);

  expect(response.status).toBe(504);
  expect(await response.json()).toMatchObject({ error: "timeout", outcome: "unknown" });
  expect(desk.stats.byStatus[200]).toBe(0);
});

test("a stopping node answers all waiting requests with what it knows", async () => {
  using desk = new Desk();
  const stored = desk.take();
  const unknown = desk.take();
  const coming = desk.waiters.open(REQUEST, desk.stats, Bun.nanoseconds(), desk.account, 0, 60_000);
  const body = desk.waiters.reply(coming);
  desk.say(stored.waiter, 7, 2);

  desk.waiters.endAll();

  expect(await (await stored.reply).text()).toBe(reply(7, false));
  expect(await (await unknown.reply).json()).toMatchObject({ outcome: "unknown" });
  // One request's body has not arrived yet, so it keeps waiting. When the body arrives, the request is refused.
  expect(desk.waiters.isWaiting(coming)).toBe(true);
  desk.waiters.refuse(coming, refuse("not_ready"));
  expect((await body).status).toBe(503);
});

test("requests that the broker never answered do not block new ones, and late results do not reach other requests", async () => {
  using desk = new Desk();
  const gone: number[] = [];
  for (let offset = 0; offset < limits.WAITERS_MAX; offset++) {
    const { waiter } = desk.take();
    desk.say(waiter, offset, 2);
    gone.push(waiter);
  }
  desk.waiters.endAll();

  const later = Array.from({ length: 3 }, () => desk.take());
  // The broker still reports results for requests that were already ended. Newer requests must not receive these results.
  for (const [offset, waiter] of gone.entries()) desk.say(waiter, offset, 1);
  for (const [i, { waiter }] of later.entries()) desk.say(waiter, 1_000_000 + i, 1);

  for (const [i, { reply: answer, waiter }] of later.entries()) {
    expect(gone).not.toContain(waiter);
    expect(await (await answer).text()).toBe(reply(1_000_000 + i, true));
  }
  expect(Math.max(...gone.slice(0, 1000), ...later.map(({ waiter }) => waiter))).toBeLessThan(
    2 ** 31,
  );
  expect([desk.waiters.waitingWrites, desk.admission.bytes]).toEqual([0, 0]);
});

test("for any order of events, each client gets one reply with its own record", async () => {
  const step = fc.record({
    what: fc.constantFrom("take", "store", "finish", "refuse", "end"),
    at: fc.nat({ max: 20 }),
  });
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 60 }), async (steps) => {
      using desk = new Desk();
      const all: { waiter: number; offset: number; text: Promise<string>; state: string }[] = [];
      for (const { what, at } of steps) {
        if (what === "take") {
          const { waiter, reply: answer } = desk.take();
          const text = answer.then((response) => response.text());
          all.push({ waiter, offset: all.length, text, state: "open" });
        } else if (what === "end") {
          desk.waiters.endAll();
        } else {
          const owed = all.filter(({ state }) => state !== "done");
          const one = owed[at % Math.max(owed.length, 1)];
          if (one === undefined) continue;
          if (what === "refuse") desk.waiters.refused(one.waiter, refuse("disk_full"));
          else desk.say(one.waiter, one.offset, what === "store" ? 2 : 1);
          one.state = what === "store" ? "stored" : "done";
        }
      }
      for (const one of all.filter(({ state }) => state !== "done")) {
        desk.say(one.waiter, one.offset, 1);
      }

      for (const { offset, text } of all) {
        const said = JSON.parse(await text) as { ok: boolean; offset?: number; error?: string };
        if (said.ok) expect(said.offset).toBe(offset);
        else expect(["timeout", "disk_full"]).toContain(said.error ?? "");
      }
      expect([desk.waiters.waitingWrites, desk.admission.bytes]).toEqual([0, 0]);
    }),
    { numRuns: runs(300) },
  );
});

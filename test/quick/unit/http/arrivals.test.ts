// Request bodies that arrive slowly: when they end, and how much memory they may hold.

import { expect, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { ALL_TOPICS } from "../../../../src/base/model/scopes.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { Arrivals } from "../../../../src/server/http/body/arrivals.ts";
import { readBody } from "../../../../src/server/http/body/read-body.ts";
import { Admission } from "../../../../src/server/serving/admission.ts";

const MIB = 1 << 20;
const CONFIG = { inflightBytesMax: 32 * MIB, bodyBytesMax: 8 * MIB, httpThreads: 1 };
const settle = () => new Promise((resolve) => setImmediate(resolve));

/** One thread of a node, with a timer that the test drives. */
function thread(scopes = [], link = undefined) {
  const admission = new Admission(CONFIG, new Shares(scopes), { hasRoom: () => true }, link);
  const sweeps = new Set<() => boolean>();
  const state = { keptAlive: 0, isValid: true };
  const arrivals = new Arrivals({
    config: CONFIG,
    admission,
    alarms: { everyTick: (sweep) => sweeps.add(sweep) },
    keepAlive: () => state.keptAlive++,
    hasValidToken: () => state.isValid,
  });
  const pass = async (ms) => {
    await settle();
    for (let at = 0; at < ms; at += limits.ALARM_TICK_MS)
      for (const sweep of sweeps) if (!sweep()) sweeps.delete(sweep);
    await settle();
  };
  const begin = (bytes, { scope = ALL_TOPICS, length = 8 * MIB } = {}) => {
    const { readable: body, writable } = new TransformStream();
    const writer = writable.getWriter();
    const headers = new Headers({ "content-length": `${length}` });
    const request = { headers, body, bytes: () => new Response(body).bytes() };
    const sender = {
      outcome: "arriving",
      send: (count) => void writer.write(new Uint8Array(count).fill(count)),
      close: () => void writer.close(),
      read: readBody({ arrivals }, request, admission.of(scope), CONFIG.bodyBytesMax),
    };
    void sender.read.then((read) => {
      sender.outcome = read.ok ? "read" : read.error.code;
    });
    sender.send(bytes);
    return sender;
  };
  return { admission, arrivals, state, pass, begin };
}

const outcomes = (senders) => senders.map(({ outcome }) => outcome);

test("a body may take as long as it keeps arriving, and holds only what has arrived", async () => {
  const { admission, state, pass, begin } = thread();
  const sender = begin(1);

  for (let i = 0; i < 20; i++) {
    await pass(29_000);
    sender.send(2);
  }
  expect(admission.bytes).toBeLessThan(8192);
  sender.close();

  expect([...(await sender.read).value.bytes]).toEqual([1, ...Array(40).fill(2)]);
  expect([admission.bytes, state.keptAlive]).toEqual([41, 19]);
});

test.each([100, MIB])("a body of %d bytes that falls silent times out", async (length) => {
  const { admission, pass, begin } = thread();
  const sender = begin(1, { length });

  await pass(29_900);
  expect(sender.outcome).toBe("arriving");
  await pass(200);

  expect([sender.outcome, admission.bytes]).toEqual(["timeout", 0]);
});

test("a slow body ends with its token, and when the node stops", async () => {
  const { admission, arrivals, state, pass, begin } = thread();
  const revoked = begin(1);
  await pass(20_000);
  revoked.send(1);
  state.isValid = false;
  await pass(10_000);
  const late = begin(1);
  arrivals.isStopping = true;
  await pass(1000);

  expect([...outcomes([revoked, late]), admission.bytes]).toEqual(["unauthorized", "not_ready", 0]);
});

test("beyond half of the memory, stalled bodies go first, and then those that have come least far", async () => {
  const { pass, begin } = thread();
  const [tiny, stalled] = [begin(10), begin(7 * MIB)];
  await pass(6000);
  stalled.send(1);
  const moving = [6, 5].map((mib) => begin(mib * MIB));
  await pass(1000);
  expect(outcomes([stalled, ...moving])).toEqual(["overloaded", "arriving", "arriving"]);

  moving.push(begin(7 * MIB));
  await pass(1000);

  expect(outcomes([tiny, ...moving])).toEqual(["arriving", "arriving", "overloaded", "arriving"]);
});

test("the furthest body stays for as long as it grows steadily", async () => {
  const { pass, begin } = thread();
  const steady = begin(7 * MIB);
  for (let second = 0; second < 20; second++) {
    await pass(1000);
    steady.send(10_000);
  }

  const others = [6, 5].map((mib) => begin(mib * MIB));
  await pass(1000);

  expect(outcomes([steady, ...others])).toEqual(["arriving", "arriving", "overloaded"]);
});

test("the bound holds over all threads, and spares a scope within its reserve", async () => {
  const scopes = ["a.*", "b.*"];
  const main = thread(scopes);
  const other = thread(scopes, { thread: 1, memory: main.admission.memory });
  const modest = main.begin(1.5 * MIB, { scope: "a.*" });
  const greedy = [7, 8].map((mib) => other.begin(mib * MIB, { scope: "b.*" }));

  for (const one of [other, main, other]) await one.pass(1000);

  expect(outcomes([modest, ...greedy])).toEqual(["arriving", "overloaded", "arriving"]);
});

test("the number of slow bodies is bounded", async () => {
  const { pass, begin } = thread();
  const senders = Array.from({ length: 5000 }, () => begin(1));

  await pass(1000);

  expect(senders.filter(({ outcome }) => outcome === "arriving").length).toBeWithin(4000, 4097);
});

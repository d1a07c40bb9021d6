// Schedules and timers: waiting, fired, paused and deleted.

import { waitUntil } from "../../support/process/node.ts";
import { HOUR_MS, pick } from "../session.ts";
import type { Part } from "./part.ts";

const IN_2100_MS = 4_102_444_800_000;
const FIELDS = ["name", "cron", "time_zone", "every_ms", "at_ms", "until_ms", "missed", "paused"];

export const schedules: Part<number> = {
  since: "0.4.0",
  async write(node, name) {
    const path = `/broker/topics/${name}/schedules`;
    const firedMs = Date.now();
    await node.ask("/broker/topics", { name, partitions: 1 });
    await node.put(`${path}/fired`, { at_ms: firedMs, value: "fired" });
    await node.put(`${path}/timer`, { at_ms: IN_2100_MS, key: "k", value: "later" });
    await node.put(`${path}/leap`, { cron: "0 3 29 2 *", time_zone: "Europe/Berlin", value: "c" });
    await node.put(`${path}/deleted`, { at_ms: IN_2100_MS, value: "never" });
    await node.delete(`${path}/deleted`);
    const every = { every_ms: 8000 * HOUR_MS, missed: "all", headers: { a: "b" }, value: "e" };
    await node.put(`${path}/every`, every);
    if (node.since("0.5.0")) {
      await node.put(`${path}/paused`, { ...every, until_ms: IN_2100_MS });
      await node.ask(`${path}/paused/pause`, "");
    }
    await waitUntil("the timer has fired", async () => (await node.records(name)).length > 0);
    return firedMs;
  },
  async read(node, name) {
    const listed = await node.ask(`/broker/topics/${name}/schedules`);
    return {
      schedules: listed.schedules.map((one) =>
        pick(one, ...FIELDS, "next_ms", "last_ms", "key", "value", "headers"),
      ),
      records: await node.records(name),
    };
  },
  /** A timer that is set again for the same time does not fire twice. */
  async use(node, name, firedMs) {
    const path = `/broker/topics/${name}/schedules`;
    const again = await node.put(`${path}/fired`, { at_ms: firedMs, value: "fired" });
    const run = await node.ask(`${path}/every/run`, "");
    return [pick(again, "changed", "last_ms", "next_ms"), pick(run, "partition", "offset")];
  },
};

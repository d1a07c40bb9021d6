// Checks that the README and the pages of benchmarks show the saved summaries, and how `npm run bench` chooses benchmarks.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { chooseLoads } from "../../../../bench/kafka/loads.ts";
import { renderFiles, renderPage } from "../../../../bench/pages/files.ts";
import { NOT_MEASURED, type Results, savedResults } from "../../../../bench/pages/summary.ts";
import { choose } from "../../../../bench/plan.ts";
import { MANUAL } from "../../../../src/server/manual/mod.ts";

const marked = (name: string, text: string): string =>
  `before\n\n<!-- figures: ${name} -->\n${text}\n<!-- end of figures -->\n\nafter\n`;

test("the pages and the chart equal what `npm run bench -- --pages` writes", async () => {
  const files = renderFiles();
  expect(files.size).toBe(5);
  for (const [path, text] of files)
    expect(await Bun.file(join(import.meta.dir, "../../../..", path)).text()).toBe(text);
});

test("a part shows the command and the rows of its summary, and the text around it stays", () => {
  const summary = {
    command: "bun x.ts",
    version: "1.2.3",
    commit: "abc",
    settings: { rounds: 9 },
    header: ["a", "b"],
    rows: [["$& | y", "12345.60"]],
  };
  const page = renderPage(marked("ratios", "old"), (() => summary) as Results);
  expect(page).toStartWith(
    "before\n\n<!-- figures: ratios -->\n```sh\nbun x.ts  # Ayder 1.2.3, at commit abc\n```\n\n",
  );
  expect(page).toContain("9 rounds");
  expect(page).toEndWith(
    "| a | b |\n| --- | --- |\n| $& \\| y | 12,345.60 |\n<!-- end of figures -->\n\nafter\n",
  );
});

test("a difference within the range of the rounds is a tie, in the full table and in the README", () => {
  const row = (load: string, unit: string, ayder: number) => ({
    load,
    unit,
    values: { ayder, kafka: 4000, "kafka-fsync": 2000 },
    lowest: { ayder: ayder - 10, kafka: 3500, "kafka-fsync": 1900 },
    highest: { ayder: ayder + 10, kafka: 4500, "kafka-fsync": 2100 },
  });
  const rows = [
    row("write 1 KB", "records/s", 1950),
    row("write 1 KB", "p99 ms", 3000),
    row("read 100 B", "records/s", 5000),
  ];
  const summary = {
    settings: { rounds: 3 },
    cores: 2,
    rows,
    sections: [],
    failed: { header: [], rows: [] },
    pauses: { header: [], rows: [] },
  };
  const tasks = { rows: [[16, 900, 800]], resultMs: { ayder: 6, bullmq: 2 } };
  const results = ((name) => (name === "tasks" ? tasks : summary)) as Results;
  const page = renderPage(marked("kafka", ""), results);
  expect(page).toContain("loses 1 of 3 figures to Kafka, and 1 to Kafka with fsync");
  expect(page).toContain("| p99 ms | 3,000 | 4,000 | 2,000 | 0.75 win | 1.50 loss |");
  expect(renderPage(marked("headline", ""), results)).toContain(
    "| a Kafka client writes 1 KB, records/s | 1,950 | Kafka: 4,000 (**loss**); Kafka with fsync: 2,000 (**tie**) |",
  );
  expect(renderPage(marked("headline", ""), results)).toContain(
    "tasks/s | 900 | BullMQ: 800 (**win**) |",
  );
});

test("the table shows background work, a read that stops, and a load without Kafka with fsync", () => {
  const rows = [
    {
      load: "a",
      unit: "µs",
      values: { ayder: 3, kafka: 4, "kafka-fsync": 6 },
      background: { ayder: 1, kafka: 0 },
    },
    { load: "b", unit: "records/s", values: { kafka: 5 }, stopped: ["ayder"] },
  ];
  const summary = {
    settings: { rounds: 3 },
    method: { compressAfterMs: 5000, limitSeconds: 20 },
    rows,
  };
  const page = renderPage(marked("kafka", ""), (() => summary) as Results);
  expect(page).toContain("loses 1 of 2 figures to Kafka, and 0 of 1 to Kafka with fsync");
  expect(page).toContain("| a | µs | 3 (1) | 4 | 6 | 0.75 win | 0.50 win |");
  expect(page).toContain("| b | records/s | stops | 5 |  | loss |  |");
  expect(page).toContain('more than 20 s "stops"');
});

test("the comparison with Kafka chooses loads by name and by set, and refuses an unknown name", () => {
  const names = chooseLoads(["wide", "singles"]).map(({ name }) => name);
  expect(names).toEqual(["singles", "write-wide", "read-tenth", "read-wide"]);
  expect(() => chooseLoads(["read"])).toThrow('not "read"');
});

test("summaries of several versions and kernels name their machine once", () => {
  const older = (name) => ({ ...savedResults(name), version: "0.0.1", kernel: "5.4.0" });
  const results = ((name) => (name === "idle" ? older(name) : savedResults(name))) as Results;
  const page = renderPage(marked("machine", ""), results);
  expect(page).toContain("Linux 5.4 or ");
  expect(page).not.toContain("0.0.1");
});

test("a part without a summary says so", () => {
  expect(renderPage(marked("ratios", "old"), () => undefined)).toBe(marked("ratios", NOT_MEASURED));
});

test("a wrong marker or a summary without a figure is an error", () => {
  expect(() => renderPage(marked("idel", ""), savedResults)).toThrow('the name "idel"');
  const open = `<!-- figures: kafka -->\n${marked("idle", "")}`;
  expect(() => renderPage(open, savedResults)).toThrow("no end marker");
  const empty = (() => ({ settings: {} })) as Results;
  expect(() => renderPage(marked("idle", ""), empty)).toThrow("in place of a number");
});

test("the built-in manual has the figures and no markers", () => {
  const page = MANUAL.find(({ path }) => path === "start/comparison")?.markdown;
  expect(page).toContain("## Failover\n\n```sh\nbun bench/cluster-failover.ts");
  expect(page).not.toContain("<!--");
});

test("--only and --without choose benchmarks, and refuse an unknown name", () => {
  const names = choose(["kafka", "idle", "peers"], ["peers"]).map(({ name }) => name);
  expect(names).toEqual(["kafka", "idle"]);
  expect(choose(undefined, ["peers"])).toHaveLength(choose().length - 1);
  expect(() => choose(undefined, ["peer"])).toThrow('No benchmark has the name "peer"');
});

// Checks that the documentation page on recovery describes every log event, exit reason and `/ready` reason that needs an operator.

import { expect, test } from "bun:test";
import { EXIT_CODES } from "../../../../src/base/lib/fatal.ts";
import { LOG_MESSAGES } from "../../../../src/base/lib/runtime/log-messages.ts";
import { ASKING_EVENTS, createLogger, inFormat } from "../../../../src/base/lib/runtime/logger.ts";

const page = await Bun.file("docs/operating/recovery.md").text();

test("the page contains every event that needs an operator, every exit reason of a node, and every reason of /ready", async () => {
  const whyNot = await Bun.file("src/engine/broker/readiness.ts").text();
  const readyReasons = [...whyNot.matchAll(/(?<!role === )"([a-z_]+)"/g)].map(
    ([, reason = ""]) => reason,
  );
  expect(readyReasons.length).toBeGreaterThan(5);
  // Only the command-line tools and earlier releases use these exit reasons.
  const ofCommands = new Set([
    "state_over_budget",
    "ok",
    "node_unavailable",
    "check_failed",
    "backup_damaged",
    "bucket_unavailable",
    "invalid_arguments",
    "endpoint_gone",
  ]);
  const reasons = new Set(Object.keys(EXIT_CODES)).difference(ofCommands);
  const words = [...ASKING_EVENTS, ...reasons, ...readyReasons, "waiting_for_peers"];
  expect(words.filter((word) => !page.includes(`\`${word}\``))).toEqual([]);
});

test("only log lines that need an operator name the page", () => {
  const lines: string[] = [];
  const write = (line: string): void => void lines.push(line);
  const logger = createLogger({ level: "info", component: "main", write, now: () => 0 });
  logger.error("fatal", { reason: "log_corrupt" });
  logger.info("started");

  expect(lines.map((line) => JSON.parse(line).see)).toEqual(["ayder docs recovery", undefined]);
});

test("every log event has a message", async () => {
  const calls = /\b(?:debug|info|warn|error|report)\("([a-z_]+)"[^;]*/g;
  const bare: string[] = [];
  for await (const file of new Bun.Glob("src/**/*.ts").scan())
    for (const [call, event = ""] of (await Bun.file(file).text()).matchAll(calls))
      if (!(event in LOG_MESSAGES) && !/[ {]message\b/.test(call)) bare.push(event);
  expect(bare).toEqual([]);
});

test("the text format shows the standard message with the fields, or only the caller's message", () => {
  const lines: string[] = [];
  const write = (line: string): void => void lines.push(inFormat("text", line));
  const logger = createLogger({ level: "info", component: "main", write, now: () => 0 });
  logger.warn("peer_unreachable", { peer: "node2" });
  logger.warn("backup_failed", { message: "Cannot read a file", index: 7 });

  expect(lines).toEqual([
    "00:00:00 Warning: Cannot reach a peer, peer node2\n",
    "00:00:00 Warning: Cannot read a file\n",
  ]);
});

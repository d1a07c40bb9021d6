// `RF_COMPAT` is refused by name: a node that ignored it would begin to drop repeated writes.

import { expect, test } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { refusedStart, runCommand, startNode } from "../../support/process/node.ts";

const PROBLEM = { variable: "RF_COMPAT", range: expect.stringContaining("Idempotency-Key") };

test("a start fails before it makes a file, and so does check-config", async () => {
  const [dataDir, env] = [`${testDirectory()}/data`, { RF_COMPAT: "0.2" }];

  const { code, lines } = await refusedStart({ dataDir, env });
  const checked = await runCommand(["check-config"], { env });

  expect([code, existsSync(dataDir), checked.code]).toEqual([64, false, 64]);
  expect(lines).toContainEqual(expect.objectContaining(PROBLEM));
  expect(checked.err).toContain("RF_COMPAT: must be removed");
});

test("an empty variable counts as none, and a reload refuses the setting in a file", async () => {
  const file = `${testDirectory()}/ayder.toml`;
  writeFileSync(file, "");
  const [env, args] = [{ RF_COMPAT: "" }, ["--config", file]];
  await using node = await startNode({ dataDir: `${file}.data`, env, args });

  writeFileSync(file, 'compat = "0.2"');
  process.kill(node.pid, "SIGHUP");

  expect(await node.line("renewal_refused")).toMatchObject(PROBLEM);
});

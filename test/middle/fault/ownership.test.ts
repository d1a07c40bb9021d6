// A data directory belongs to one process: a second one refuses to start, and a killed one leaves no process behind.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { freePorts } from "../../support/process/network.ts";
import { program, refusedStart, startNode, waitUntil } from "../../support/process/node.ts";
import { createTopic, produce, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "owners";

test("a second process on the directory ends with data_locked and names the first one, which continues", async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir });
  await createTopic(node.url, TOPIC, 1);

  const second = await refusedStart({ dataDir });

  expect(second.code).toBe(8);
  expect(second.fatal?.reason).toBe("data_locked");
  expect(second.fatal?.message).toContain(`process ${node.pid} `);
  expect((await produce(node.url, { topic: TOPIC }, "still here")).status).toBe(200);
  expect(await readAll(node.url, TOPIC, 0)).toHaveLength(1);
});

test("after SIGKILL, no process answers and the directory can be opened immediately", async () => {
  const dataDir = testDirectory();
  // The kernel could give a port of its own choice to the next node.
  const [port = 0] = freePorts("127.0.0.1", 1);
  await using first = await startNode({ dataDir, port });
  await createTopic(first.url, TOPIC, 1);
  await produce(first.url, { topic: TOPIC }, "kept");

  await first.kill("SIGKILL");
  const { url } = first;
  await using second = await startNode({ dataDir });

  expect(await fetch(`${url}/health`).catch(() => "nobody")).toBe("nobody");
  expect(await readAll(second.url, TOPIC, 0)).toEqual([{ offset: 0, value: "kept" }]);
});

test("a node is a single process, so killing it leaves no other process behind", async () => {
  const dataDir = testDirectory();
  // `sh` starts the node in the background and prints the node's process id. The test kills `sh`, and then the node by that id.
  const script = `"$@" 2>/dev/null & echo $!; wait`;
  const shell = Bun.spawn(
    ["sh", "-c", script, "sh", ...program, "--port", "0", "--data", dataDir],
    { stdout: "pipe", stderr: "ignore" },
  );
  const { value } = await shell.stdout.getReader().read();
  const pid = Number(new TextDecoder().decode(value));
  await waitUntil(
    "the node holds its directory",
    async () =>
      (await Bun.file(`${dataDir}/lock`)
        .text()
        .catch(() => "")) === `${pid}\n`,
  );
  const children = await Bun.file(`/proc/${pid}/task/${pid}/children`).text();

  shell.kill("SIGKILL");
  await shell.exited;
  process.kill(pid, "SIGKILL");
  // The killed node may remain as a zombie process for a while. Its last thread to end releases the lock.
  const status = (): Promise<string> => Bun.file(`/proc/${pid}/status`).text();
  await waitUntil("it has ended", () =>
    status().then(
      (text) => /^State:\s+Z.*^Threads:\s+1$/ms.test(text),
      () => true,
    ),
  );
  await using node = await startNode({ dataDir });

  expect(children.trim()).toBe("");
  expect(node.isAlive()).toBe(true);
});

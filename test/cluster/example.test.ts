// Runs the documentation's example of a three-node cluster with the documented commands, changing only the ports.

import { expect, setDefaultTimeout, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { hasTools, isAvailable } from "../support/available.ts";
import { testDirectory } from "../support/disk/test-directory.ts";
import { freePorts } from "../support/process/network.ts";
import { program, within } from "../support/process/node.ts";

const TEST_MS_MAX = 300_000;
setDefaultTimeout(TEST_MS_MAX);
const DOCUMENT = join(import.meta.dir, "../../docs/operating/cluster.md");
/** The ports that the documented commands use. The test replaces them with free ones. */
const PORTS = ["1109", "1110", "1111", "7001", "7002", "7003"];

test.if(
  hasTools("curl", "setsid") && isAvailable("a built binary (npm run build)", program.length === 1),
)(
  "the commands of docs/operating/cluster.md form a cluster, and all three nodes return the record",
  async () => {
    const text = await Bun.file(DOCUMENT).text();
    const block = /<!-- three nodes -->\n```sh\n([\s\S]*?)```/.exec(text)?.[1] ?? "";
    const free = freePorts("127.0.0.1", PORTS.length);
    const script = PORTS.reduce(
      (commands, port, i) => commands.replaceAll(new RegExp(`\\b${port}\\b`, "g"), String(free[i])),
      block,
    );
    const path = testDirectory();
    symlinkSync(program[0] as string, join(path, "ayder"));
    const { PATH = "", HOME = "/" } = process.env;

    // Use a process group: the nodes keep running after their shell has exited, and the test stops them by killing the group.
    const shell = Bun.spawn(["setsid", "sh", "-ec", script], {
      cwd: path,
      env: { PATH, HOME },
      stdin: "ignore",
      stdout: Bun.file(join(path, "output")),
      stderr: Bun.file(join(path, "errors")),
    });
    let output = "";
    try {
      const code = await within(TEST_MS_MAX / 2, "the commands end", shell.exited);
      output = await Bun.file(join(path, "output")).text();
      expect(code, await Bun.file(join(path, "errors")).text()).toBe(0);
    } finally {
      process.kill(-shell.pid, "SIGKILL");
    }

    const replies = output
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(replies).toHaveLength(6);
    const [membership, topic, produced, ...reads] = replies;
    expect(membership).toMatchObject({ ok: true, membership: { node_count: 3 } });
    expect(topic).toMatchObject({ ok: true, topic: "orders", partitions: 8 });
    expect(produced).toMatchObject({ ok: true, offset: 0, partition: 0, synced: true });
    for (const read of reads)
      expect(read).toMatchObject({
        count: 1,
        messages: [{ offset: 0, value: '{"item":"widget"}' }],
      });
  },
);

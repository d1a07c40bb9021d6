// A node notifies systemd that it has started. From that moment on, the node must answer requests.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { spawnNode } from "../../support/process/node.ts";

/** A helper program that prints one datagram received at the address in its argument. Bun cannot receive Unix socket datagrams. */
const RECEIVER = `
import socket, sys
receiver = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
receiver.bind(sys.argv[1].replace("@", "\\0"))
print("bound", flush=True)
print(receiver.recv(100).decode(), flush=True)`;

test.if(hasTools("python3")).each(["path", "abstract"])(
  "a node reports its start to a socket with a %s address",
  async (kind) => {
    const directory = testDirectory();
    const path = join(directory, "notify");
    const socket = kind === "path" ? path : `@${path}`;
    const receiver = Bun.spawn(["python3", "-c", RECEIVER, socket], { stdout: "pipe" });
    const reader = receiver.stdout.getReader();
    let printed = "";
    const line = async (number: number): Promise<string | undefined> => {
      // A line of the child process's output may arrive in several chunks.
      while (printed.split("\n").length < number + 1) {
        const { value, done } = await reader.read();
        if (done) break;
        printed += new TextDecoder().decode(value);
      }
      return printed.split("\n")[number - 1];
    };
    expect(await line(1)).toBe("bound");

    await using node = spawnNode({
      dataDir: join(directory, "data"),
      env: { NOTIFY_SOCKET: socket },
    });

    expect(await line(2)).toBe("READY=1");
    const { url } = await node.line("started");
    expect((await fetch(`${url}/ready`)).status).toBe(200);
  },
);

// A node of the binary on a directory that outlives it, for benchmarks that fill a log once and start the node again.

import { freePort } from "./servers.ts";

/** A running node. Disposing of it stops it and keeps its data. */
export interface OwnNode extends AsyncDisposable {
  readonly pid: number;
  readonly port: number;
  /** Sends a request and returns the text of its reply. Throws unless it succeeds. */
  readonly call: (method: string, path: string, body?: unknown) => Promise<string>;
}

/** Starts a node and waits until it is ready. @param wrapper A command that runs the node, such as one that limits its memory. */
export async function startOwnNode(
  binary: string,
  directory: string,
  wrapper: readonly string[] = [],
): Promise<OwnNode> {
  const port = freePort();
  const url = `http://127.0.0.1:${port}`;
  const command = [...wrapper, binary, "--port", `${port}`, "--data", directory];
  const child = Bun.spawn(command, { stdout: "ignore", stderr: "ignore" });
  process.on("exit", () => child.kill("SIGKILL"));
  while (!(await fetch(`${url}/ready`).catch(() => undefined))?.ok) {
    if (child.exitCode !== null) throw new Error(`The node ended with ${child.exitCode}`);
    await Bun.sleep(20);
  }
  return {
    pid: child.pid,
    port,
    call: async (method, path, body) => {
      const reply = await fetch(url + path, {
        method,
        headers: { authorization: "Bearer dev" },
        ...(body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) }),
      });
      const text = await reply.text();
      if (!reply.ok) throw new Error(`${method} ${path}: ${reply.status} ${text}`);
      return text;
    },
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGTERM");
      await child.exited;
    },
  };
}

// What the benchmarks beside Celery share: a Python that has its packages, and a Redis that fsyncs each write.

import { join } from "node:path";
import { Redis } from "ioredis";
import { freePort, scratchDirectory, startProcess } from "./load/servers.ts";

const VENV = join(import.meta.dir, "../dist/bench-python");

/** A running Redis, and a connection to it. */
export interface RunningRedis extends AsyncDisposable {
  readonly url: string;
  readonly client: Redis;
}

/** Installs `python/requirements.txt` into a virtual environment, and returns its interpreter. */
export async function installPython(): Promise<string> {
  const python = join(VENV, "bin/python");
  if (!(await Bun.file(python).exists())) await Bun.$`python3 -m venv ${VENV}`;
  await Bun.$`${python} -m pip install --quiet --requirement ${import.meta.dir}/python/requirements.txt`;
  return python;
}

/** Starts Redis with `appendfsync always`. */
export async function startRedis(): Promise<RunningRedis> {
  const port = freePort();
  const url = `redis://127.0.0.1:${port}`;
  const directory = scratchDirectory("redis");
  // The first connections come before the server listens.
  const client = new Redis(url, { lazyConnect: true }).on("error", () => undefined);
  const server = await startProcess({
    command: [
      ...["redis-server", "--bind", "127.0.0.1", "--port", `${port}`, "--dir", directory],
      ...["--appendonly", "yes", "--appendfsync", "always", "--save", ""],
    ],
    directory,
    isReady: async () => (await client.ping()) === "PONG",
  });
  return {
    url,
    client,
    [Symbol.asyncDispose]: async () => {
      client.disconnect();
      await server[Symbol.asyncDispose]();
    },
  };
}

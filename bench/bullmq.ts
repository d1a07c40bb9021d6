// Starts BullMQ on a Redis with `appendfsync always`, for the benchmarks of work queues. Needs redis-server and the npm registry.

import { join } from "node:path";

const BULLMQ = "6.7.12";
const IOREDIS = "5.8.2";

/** The operations that a benchmark needs from a work queue, in Ayder or BullMQ. */
export interface Candidate extends AsyncDisposable {
  /** Enqueues several jobs at once. */
  add(names: readonly string[]): Promise<void>;
  /** Starts queue workers that call `take` for each job. Returns a function that stops the workers. */
  work(
    workers: number,
    perCall: number,
    take: (name: string) => unknown,
  ): Promise<() => Promise<void>>;
  /** Sends one job, and waits for its result. */
  call?(): Promise<unknown>;
}

/** Installs BullMQ for the programs in a directory. */
export async function installBullmq(place: string): Promise<void> {
  await Bun.$`mkdir -p ${place} && cd ${place} && echo '{}' > package.json && ${process.execPath} add --silent bullmq@${BULLMQ} ioredis@${IOREDIS}`.quiet();
}

/** Installs BullMQ in a directory, and starts its Redis there. */
export async function bullmq(directory: string): Promise<Candidate> {
  const place = join(directory, "bullmq");
  await installBullmq(place);
  const port = 20_000 + (process.pid % 10_000);
  const redis = Bun.spawn(
    [
      "redis-server",
      "--bind",
      "127.0.0.1",
      "--port",
      `${port}`,
      "--dir",
      place,
      "--appendonly",
      "yes",
      "--appendfsync",
      "always",
      "--save",
      "",
    ],
    { stdout: "ignore", stderr: "inherit" },
  );
  process.on("exit", () => redis.kill());
  const { Queue, QueueEvents, Worker } = await import(join(place, "node_modules/bullmq"));
  const { Redis } = await import(join(place, "node_modules/ioredis"));
  const connection = new Redis({ host: "127.0.0.1", port, maxRetriesPerRequest: null });
  connection.on("error", () => undefined);
  const queue = new Queue("jobs", { connection });
  await queue.waitUntilReady();
  let events: { close(): Promise<void> } | undefined;
  return {
    call: async () => {
      events ??= new QueueEvents("jobs", { connection });
      const job = await queue.add("call", {}, { removeOnComplete: 1000 });
      return job.waitUntilFinished(events);
    },
    add: (names) =>
      queue.addBulk(names.map((name) => ({ name, data: {}, opts: { removeOnComplete: true } }))),
    work: async (workers, concurrency, take) => {
      const all = Array.from(
        { length: workers },
        () =>
          new Worker("jobs", async ({ name }: { name: string }) => take(name), {
            connection,
            concurrency,
          }),
      );
      await Promise.all(all.map((worker) => worker.waitUntilReady()));
      return async () => void (await Promise.all(all.map((worker) => worker.close())));
    },
    [Symbol.asyncDispose]: async () => {
      await events?.close();
      await queue.close();
      connection.disconnect();
      redis.kill();
      await redis.exited;
    },
  };
}

// BullMQ with an empty sandboxed processor, which is this file too. Usage: sandboxed.cjs PORT fill JOBS|work PROCESSES

module.exports = async () => undefined;

if (require.main === module) {
  const { Queue, Worker } = require("bullmq");
  const [port, action, count] = process.argv.slice(2);
  const connection = { host: "127.0.0.1", port: Number(port) };
  if (action === "fill") {
    const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
    const jobs = Array.from({ length: Number(count) }, (_, i) => ({
      name: "empty",
      data: { name: `job-${i}` },
    }));
    void queue.addBulk(jobs).then(() => queue.close());
  } else {
    const worker = new Worker("jobs", __filename, { connection, concurrency: Number(count) });
    process.on("SIGTERM", () => worker.close().then(() => process.exit()));
  }
}

// A program that uses the client library, for tests that kill it: a member that counts records, or a worker that counts jobs.
// It prints a line when it takes a page and when it is done with it. Usage: bun client-program.ts consume|work URL…

import { writeSync } from "node:fs";
import { Ayder } from "../../../src/client/mod.ts";

const [role, ...nodes] = process.argv.slice(2);
const ayder = new Ayder({ nodes });
const say = (line: object) => writeSync(1, `${JSON.stringify({ ...line, atMs: Date.now() })}\n`);
const onError = (error: unknown) => say({ error: String(error) });

const running =
  role === "consume"
    ? ayder.consume(
        "orders",
        "billing",
        async (messages, txn, signal) => {
          say({ took: [...new Set(messages.map(({ partition }) => partition))] });
          for (const message of messages)
            txn.add(`usage/${message.key}`, message.json<{ n: number }>().n);
          await Bun.sleep(Math.random() * 60);
          say({ isDone: true, wasLost: signal.aborted });
        },
        { limit: 200, sessionMs: 4000, onError },
      )
    : ayder.work(
        "jobs",
        "mailer",
        (job) => ayder.transact((txn) => txn.add(`mailed/${job.text()}`).ack(job)),
        {
          concurrency: 8,
          onError,
        },
      );

// The program must not outlive its test.
process.stdin.on("close", () => void running.stop().then(() => process.exit(0))).resume();

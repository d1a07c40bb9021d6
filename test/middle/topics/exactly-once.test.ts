// Kills the worker of docs/examples/exactly-once.sh and its node at random times. Each input must have exactly one output.
// For a long run: INPUTS=1000 KILLS=20.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { Prng } from "../../support/prng.ts";
import { freePorts } from "../../support/process/network.ts";
import {
  type RunningNode,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

const { INPUTS = "150", KILLS = "4", TXN_SEED = "1" } = process.env;
const SCRIPT = join(import.meta.dir, "../../../docs/examples/exactly-once.sh");
/** Longest time between two kills of a process in this test. */
const LIFETIME_MS_MAX = 400;
const BOUND_MS = 300_000;
setDefaultTimeout(BOUND_MS + 60_000);

test.if(hasTools("bash", "curl", "jq"))(
  "a worker creates exactly one output per input, even if it and the node are killed repeatedly",
  async () => {
    const inputs = Number(INPUTS);
    const prng = new Prng(Number(TXN_SEED));
    const dataDir = testDirectory();
    // While the node is down, the kernel could give a port of its own choice to another test.
    const [port = 0] = freePorts("127.0.0.1", 1);
    let node: RunningNode = await startNode({ dataDir, port, env: SMALL_SEGMENTS });
    const worker = () =>
      Bun.spawn(["bash", SCRIPT, "in", "out", "g"], {
        env: { ...process.env, AYDER_URL: `http://127.0.0.1:${port}` },
        stdout: "ignore",
        stderr: "ignore",
      });
    let running = worker();
    const kills = { worker: 0, node: 0 };
    try {
      await createTopic(node.url, "in", 1);
      await createTopic(node.url, "out", 1);
      const wanted = Number(KILLS);
      let produced = 0;
      const isDone = async (): Promise<boolean> => {
        if (produced < inputs || kills.worker < wanted || kills.node < wanted) return false;
        const reply = await call(node.url, "/broker/topics/out");
        return nextOffsetOf(await reply.json()) >= inputs;
      };
      const started = performance.now();
      while (!(await isDone())) {
        expect(performance.now() - started).toBeLessThan(BOUND_MS);
        const lines = Array.from(
          { length: Math.min(25, inputs - produced) },
          (_, i) => `record ${produced + i}`,
        );
        if (lines.length > 0) {
          const path = "/broker/topics/in/produce-ndjson?partition=0";
          const reply = await call(node.url, path, { method: "POST", body: lines.join("\n") });
          expect(reply.status).toBe(200);
          produced += lines.length;
        }
        await Bun.sleep(20 + prng.below(LIFETIME_MS_MAX));
        if (prng.chance(0.5)) {
          running.kill("SIGKILL");
          await running.exited;
          kills.worker += 1;
          running = worker();
        }
        if (prng.chance(0.5)) {
          await node.kill("SIGKILL");
          kills.node += 1;
          node = await startNode({ dataDir, port, env: SMALL_SEGMENTS });
        }
      }
      running.kill("SIGKILL");
      await running.exited;

      const values: string[] = [];
      await waitUntil("every output is read", async () => {
        const path = `/broker/consume/out/check/0?offset=${values.length}&limit=1000`;
        const page = (await (await call(node.url, path)).json()) as {
          readonly messages: readonly { readonly value: string }[];
        };
        values.push(...page.messages.map(({ value }) => value));
        return page.messages.length === 0;
      });
      expect(values).toEqual(Array.from({ length: inputs }, (_, i) => `RECORD ${i}`));
      console.log(
        `${inputs} inputs, ${kills.worker} kills of the worker, ${kills.node} of the node`,
      );
    } finally {
      running.kill("SIGKILL");
      await node[Symbol.asyncDispose]();
    }
  },
);

function nextOffsetOf(topic: unknown): number {
  const { partition_details: details } = topic as {
    readonly partition_details: readonly { readonly next_offset: number }[];
  };
  return details[0]?.next_offset ?? 0;
}

// Tests hundreds of writes with idempotency keys that share one log entry, whose commands outgrow their initial buffer.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";
import { createTopic, produce, readAll } from "../../support/process/node-client.ts";

const WRITES = 400;
const TOPIC = "keys";

test(`${WRITES} concurrent writes with idempotency keys are stored, and recognized after a kill`, async () => {
  const dataDir = testDirectory();
  const keyOf = (number: number): string => String(number).padStart(250, "k");
  const writeAll = (url: string) =>
    Promise.all(
      Array.from({ length: WRITES }, (_, i) =>
        produce(url, { topic: TOPIC, partition: 0, idempotencyKey: keyOf(i) }, `value ${i}`),
      ),
    );
  const first = await (async () => {
    await using node = await startNode({ dataDir });
    await createTopic(node.url, TOPIC, 1);
    const replies = await writeAll(node.url);
    await node.kill("SIGKILL");
    return replies;
  })();

  await using node = await startNode({ dataDir });
  const second = await writeAll(node.url);
  const records = await readAll(node.url, TOPIC, 0);

  expect(first.filter((reply) => reply.status !== 200)).toEqual([]);
  expect(second.filter((reply) => !reply.isDuplicate)).toEqual([]);
  expect(second.map((reply) => reply.offset)).toEqual(first.map((reply) => reply.offset));
  expect(records).toHaveLength(WRITES);
  for (const [i, reply] of first.entries()) expect(records[reply.offset]?.value).toBe(`value ${i}`);
});

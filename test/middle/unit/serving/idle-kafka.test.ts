// The end of a Kafka connection that sends no requests.

import { expect, test } from "bun:test";
import { silentLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { Connection, type Owner } from "../../../../src/server/kafka/connection.ts";
import { KafkaListener } from "../../../../src/server/kafka/mod.ts";
import { IDLE_MS } from "../../../../src/server/kafka/tuning.ts";
import { KAFKA_ENV } from "../../../support/kafka.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

test("an idle connection is closed in order, not with a reset", async () => {
  const node = await startHttpNode({ ...KAFKA_ENV, RF_HTTP_THREADS: "0" });
  const owner: Owner = new KafkaListener(node.serving, node.serving.config.kafka!, {
    logger: silentLogger,
    connectionsMax: () => 10,
    die: () => undefined,
  });
  const calls: string[] = [];
  const socket = { end: () => calls.push("end"), terminate: () => calls.push("terminate") };

  new Connection(socket as never, owner).check(performance.now() + 2 * IDLE_MS);

  await node.stop();
  expect(calls).toEqual(["end"]);
});

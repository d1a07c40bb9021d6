// Java's client logs in by both SCRAMs and by OAUTHBEARER on the binary.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../../support/disk/test-directory.ts";
import { MockIssuer, SECRET } from "../../../support/issuer.ts";
import { hasJava, jarsOf, startJava } from "../../../support/java.ts";
import { KAFKA_ENV, kafkaPort } from "../../../support/kafka.ts";
import { startNode } from "../../../support/process/node.ts";
import { createTopic } from "../../../support/process/node-client.ts";

test.if(hasJava())(
  "a consumer renews its token on its connections, without a rebalance",
  async () => {
    using issuer = new MockIssuer();
    await using node = await startNode({
      dataDir: testDirectory(),
      env: { ...KAFKA_ENV, ...issuer.env },
    });
    await createTopic(node.url, "java", 1);
    const words = [`127.0.0.1:${await kafkaPort(node)}`, SECRET, `${issuer.url}/token`];
    const source = join(import.meta.dir, "../../../kafka/java/Logins.java");
    await using java = startJava(await jarsOf("kafka"), testDirectory(), source, ...words);
    expect(await java.exited, java.output()).toBe(0);
    expect(java.output()).toContain("assignments: 1, failed: 0.0");
  },
);

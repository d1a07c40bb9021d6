// The tests of the HTTP API through a forwarding follower, in the clusters that the project ships.

import { setDefaultTimeout } from "bun:test";
import { contractSuite } from "../../suites/http.ts";
import { startShipped } from "../../support/process/shipped-clusters.ts";

setDefaultTimeout(300_000);

const SHIPPED = [
  ["Compose", "0"],
  ["Kubernetes", "2"],
] as const;

for (const [kind, RF_HTTP_THREADS] of SHIPPED)
  contractSuite(
    `HTTP through a follower of the ${kind} cluster, with ${RF_HTTP_THREADS} HTTP threads`,
    async ({ RF_BEARER_TOKENS = "" }) => {
      const cluster = await startShipped(kind, { RF_BEARER_TOKENS, RF_HTTP_THREADS });
      // The last node has the lowest priority, so leadership never moves to it.
      const follower = cluster.node(2);
      if ((await cluster.leader()) === follower) await cluster.transfer(cluster.node(0));
      return { url: follower.url, stop: () => cluster[Symbol.asyncDispose]() };
    },
    "follower",
  );

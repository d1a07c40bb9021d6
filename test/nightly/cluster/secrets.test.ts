// Changes the shared secret and the bearer tokens of a cluster under load, node by node, as docs/operating/tls.md describes.

import { expect, setDefaultTimeout, test } from "bun:test";
import { ClusterLoad } from "../../support/load/cluster.ts";
import { Prng } from "../../support/prng.ts";
import { startCluster } from "../../support/process/cluster.ts";

setDefaultTimeout(300_000);
const FORMER = "what the nodes have known so far";
const NEXT = "what they are to know from now on";

test.each([
  ["a configured secret", { RF_HA_SECRET: FORMER }, FORMER],
  ["a secret derived from the tokens", {}, "tokens"],
])(
  "%s can be replaced node by node without failed writes or disconnected nodes",
  async (_, first, former) => {
    const env = { RF_BEARER_TOKENS: "dev,another-token-of-this-test" };
    await using cluster = await startCluster({ env: { ...env, ...first } });
    const random = new Prng(4);
    const options = { topic: "secrets", partitions: 2, clients: 6, random };
    await using load = new ClusterLoad(cluster, options);
    await load.createTopic();
    load.start();
    for (const settings of [
      { ...first, RF_HA_SECRET_ALSO: NEXT },
      { RF_HA_SECRET: NEXT, RF_HA_SECRET_ALSO: former },
      { RF_HA_SECRET: NEXT },
    ])
      for (const node of [...(await cluster.followers()), await cluster.leader()]) {
        expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
        node.start(settings);
        await cluster.ready();
        await load.more(10);
      }
    await load.stop();
    expect(await load.check(true)).toEqual([]);
    await cluster.same();
  },
);

// The network namespaces of cluster tests must not disturb the tests that run beside them.

import { expect, test } from "bun:test";
import { canCut, namespaceNetwork } from "../../../support/process/network.ts";

const addresses = (): string[] =>
  Bun.spawnSync(["ip", "-o", "addr"])
    .stdout.toString()
    .match(/inet6? \S+/g) ?? [];

test.if(canCut)(
  "this machine reaches a namespace without a new address, which would abort the requests of Chromium",
  async () => {
    const before = addresses();
    using network = namespaceNetwork(1);
    const [host = ""] = network.hosts;
    const serve = `console.log(Bun.serve({ hostname: "${host}", port: 0, fetch: () => new Response("here") }).url.href)`;
    await using server = Bun.spawn([...network.wrapper(0), process.execPath, "-e", serve]);
    const { value: url } = await server.stdout.getReader().read();

    expect(await (await fetch(new TextDecoder().decode(url))).text()).toBe("here");
    expect(before).toContainValues(addresses());
  },
);

// The client library on a web page in Chromium. The page has another origin than the nodes, and knows only a follower.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { launchBrowser } from "../../support/process/browser.ts";
import { startCluster } from "../../support/process/cluster.ts";

setDefaultTimeout(300_000);

test.if(hasTools("chromium"))(
  "a page writes through a follower, and follows records and keys",
  async () => {
    const entrypoints = [join(import.meta.dir, "../../../src/client/mod.ts")];
    const script = await (await Bun.build({ entrypoints, target: "browser" })).outputs[0]?.text();
    await using site = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      routes: {
        "/": new Response("<title>A page</title>", { headers: { "content-type": "text/html" } }),
        "/client.js": new Response(script, { headers: { "content-type": "text/javascript" } }),
      },
    });
    await using cluster = await startCluster({ env: { RF_CORS_ORIGINS: site.url.origin } });
    await using browser = await launchBrowser();
    const nodes = [(await cluster.follower()).url];
    const { token } = await new Ayder({ nodes }).cluster.json<{ token: string }>({
      path: "/auth/token",
      body: JSON.stringify({ access: "write", topics: "web*", ttl_s: 600 }),
    });
    const page = await browser.newPage();
    await page.goto(site.url.href);

    const seen = await page.evaluate(`(async () => {
    const { Ayder } = await import("/client.js");
    const ayder = new Ayder(${JSON.stringify({ nodes, token })});
    await Promise.all([Uint8Array.of(0, 255), "é"].map((it) => ayder.produce("web", it, { partition: 0 })));
    const seen = [];
    for await (const { bytes } of ayder.tail("web", { from: "earliest" }))
      if (seen.push([...bytes]) === 2) break;
    for await (const event of ayder.keys.watch("web", { from: "start" })) {
      if (event.kind === "ready") await ayder.keys.put("web/a/../b", { n: 1 });
      else if (seen.push(event.key, event.entry.json())) break;
    }
    seen.push(await ayder.keys.add("web/n", 2), await ayder.keys.delete("web/n"));
    seen.push(await ayder.produce("secret", 1).catch((error) => error.code));
    return seen;
  })()`);

    expect(seen).toEqual([[0, 255], [195, 169], "web/a/../b", { n: 1 }, 2, true, "forbidden"]);

    // Six tails take all connections to the node. Its health must still be heard, or they are dropped.
    const probe = await page.evaluate(`(async () => {
    const { Ayder } = await import("/client.js");
    const stop = new AbortController();
    const probed = Promise.withResolvers();
    const watching = (url, init) => {
      if (!url.endsWith("/health")) return fetch(url, init);
      // This much time is enough on any machine, unless the probe waits behind the tails.
      const reply = fetch(url, { ...init, signal: AbortSignal.timeout(60_000) });
      probed.resolve(reply.then(() => "answered", (error) => error.name));
      return reply;
    };
    const ayder = new Ayder({ ...${JSON.stringify({ nodes, token })}, fetch: watching });
    for (const partition of [1, 2, 3, 4, 5, 6]) ayder.tail("web", { partition, signal: stop.signal }).next();
    return probed.promise.finally(() => stop.abort());
  })()`);

    expect(probe).toBe("answered");
  },
);

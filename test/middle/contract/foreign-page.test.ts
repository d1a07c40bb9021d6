// DNS rebinding in Chromium: after a web page was loaded, its host name resolves to this machine. The page must not be
// able to use a node with the default token.

import { expect, setDefaultTimeout, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { launchBrowser } from "../../support/process/browser.ts";
import { startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

test.if(hasTools("chromium"))(
  "a page with a foreign host name cannot read or write on a node with the default token",
  async () => {
    const dataDir = testDirectory();
    await using browser = await launchBrowser(
      "--host-resolver-rules=MAP page.example 127.0.0.1",
      // Newer browsers ask the user before a page may access the local network. The node must not rely on that prompt.
      "--disable-features=LocalNetworkAccessChecks,BlockInsecurePrivateNetworkRequests",
    );
    await using node = await startNode({ dataDir });
    const { port } = new URL(node.url);
    const ask = async (name: string): Promise<unknown> => {
      const page = await browser.newPage();
      const address = `http://${name}:${port}/`;
      // Simulates the page as the attacker's server delivered it before the DNS rebinding.
      await page.route(address, (route) =>
        route.fulfill({ contentType: "text/html", body: "<title>A page</title>" }),
      );
      await page.goto(address);
      return await page.evaluate(`(async () => {
          const outcomes = [];
          for (const [method, body] of [["PUT", "x"], ["GET", undefined]]) {
            const headers = { authorization: "Bearer dev" };
            const reply = await fetch("/kv/mine/secret", { method, body, headers });
            outcomes.push([reply.status, (await reply.json()).error]);
          }
          return outcomes;
        })()`);
    };

    expect(await ask("page.example")).toEqual([
      [403, "forbidden"],
      [403, "forbidden"],
    ]);
    // The same web page is allowed when it is loaded from `localhost`, which shows that the node decides by the host name.
    expect(await ask("localhost")).toEqual([
      [200, undefined],
      [200, undefined],
    ]);
  },
);

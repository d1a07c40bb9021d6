// Tests of the HTTP API on a real process with a real disk. BASE_URL selects a server that is already running.

import { contractSuite } from "../../suites/http.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { startNode } from "../../support/process/node.ts";

const { BASE_URL } = process.env;

contractSuite(BASE_URL ?? "HTTP on a node", async ({ RF_BEARER_TOKENS = "" }) => {
  if (BASE_URL !== undefined) return { url: BASE_URL, stop: async () => undefined };
  const directory = temporaryDirectory();
  const node = await startNode({
    dataDir: directory.path,
    env: { RF_BEARER_TOKENS, RF_HTTP_ADDR: "127.0.0.1:0" },
  });
  return {
    url: node.url,
    stop: async () => {
      await node.kill("SIGTERM");
      directory.clean();
    },
  };
});

// Runs parts of the HTTP API's tests on a real process with a real disk. BASE_URL selects a server that is already running.

import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { startNode } from "../../support/process/node.ts";
import { contractSuite, type Part, type StartServer } from "../http.ts";

const { BASE_URL } = process.env;

const start: StartServer = async ({ RF_BEARER_TOKENS = "" }) => {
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
};

export const contractOnNode = (parts: readonly Part[]): void =>
  contractSuite(BASE_URL ?? "HTTP on a node", start, "single", parts);

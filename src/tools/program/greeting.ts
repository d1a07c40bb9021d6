// The startup message of a node: its address, and an example request.

import { resolve } from "node:path";
import type { Config } from "../../base/config/mod.ts";

/** Formats the message that a node prints after its start: address, token, data directory and example requests. */
export function greetingOf({
  version,
  url,
  kafka,
  elapsedMs,
  config,
}: {
  readonly version: string;
  readonly url: string;
  /** The addresses of the Kafka listeners, if there are any. */
  readonly kafka?: string | undefined;
  readonly elapsedMs: number;
  readonly config: Pick<Config, "dataDir" | "hasKnownToken" | "generatedTokenPath" | "cluster">;
}): string {
  const token = config.hasKnownToken ? "dev" : "$AYDER_TOKEN";
  const source = config.generatedTokenPath
    ? `in ${config.generatedTokenPath}`
    : "one of RF_BEARER_TOKENS";
  const where = config.cluster === undefined ? "" : `  Node      ${config.cluster.nodeId}\n`;
  return `Ayder ${version}, ready in ${elapsedMs} ms
${where}  Address   ${url}
${kafka === undefined ? "" : `  Kafka     ${kafka}\n`}  Token     ${config.hasKnownToken ? "dev (works on this machine only; set RF_BEARER_TOKENS to serve others)" : source}
  Console   ${url}
  Docs      ${url}/docs, and to try requests: ${url}/swagger
  Data      ${resolve(config.dataDir)}

Write a first record:
  curl ${url}/broker/topics/hello/produce -H "Authorization: Bearer ${token}" -d 'Hello!'
Read it again:
  curl ${url}/broker/consume/hello/me -H "Authorization: Bearer ${token}"
`;
}

// Keeps the token of `RF_GENERATE_TOKEN` in the data directory.

import { randomBytes } from "node:crypto";
import { chmod, existsSync, readFileSync } from "node:fs";
import { attempt, NodeFiles } from "../adapters/io/mod.ts";
import { type Config, GENERATED_TOKEN_FILE as NAME } from "../base/config/mod.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";

/** Adds the generated token to a configuration that wants one. Lock the directory first. Throws `FileError`. */
export function withGeneratedToken(config: Config, logger: Logger): Config {
  const path = config.generatedTokenPath;
  if (path === undefined) return config;
  const read = (): string => (existsSync(path) ? readFileSync(path, "utf8").trim() : "");
  let secret = attempt(`read ${path}`, read);
  // A crash can leave a part of a token, which could be guessed.
  if (!/^[0-9a-f]{64}$/.test(secret)) {
    secret = randomBytes(32).toString("hex");
    const files = new NodeFiles(config.dataDir);
    files.remove(NAME);
    files.create(NAME);
    files.write(NAME, 0, Buffer.from(`${secret}\n`));
    files.sync(NAME);
    files.syncDirectory();
    logger.info("token_written", { file: path });
  }
  // A copy or Kubernetes's `fsGroup` widens the mode. Not every volume lets the node narrow it.
  chmod(path, 0o600, () => undefined);
  const token = { secret, access: "full", scope: undefined, rate: undefined } as const;
  return Object.freeze({ ...config, tokens: [token] });
}

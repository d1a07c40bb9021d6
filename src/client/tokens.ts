// Makes short-lived tokens.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { optionCheck } from "./options.ts";

/** What a short-lived token permits. */
export interface TokenOptions extends CallOptions {
  /** Default: `read`. */
  readonly access?: "read" | "consume" | "produce" | "write" | undefined;
  /** The topics and namespaces: a name, or a prefix such as `orders.*`. Default: those of the client's token. */
  readonly topics?: string | undefined;
  /** Rounded up to seconds; a day at most. Default: 600,000. */
  readonly ttlMs?: number | undefined;
}

const checkToken = optionCheck<TokenOptions>("tokens.create", {
  access: 1,
  topics: 1,
  ttlMs: 1,
  signal: 1,
  timeoutMs: 1,
});

/** The short-lived tokens of a cluster. */
export class Tokens {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Makes a token, for example for a web page. The client needs a token with the scope `admin`, or a user's long secret. */
  async create(
    options: TokenOptions = {},
  ): Promise<{ readonly token: string; readonly expiresMs: number }> {
    checkToken(options);
    const { access, topics, ttlMs, ...call } = options;
    const reply = await this.#cluster.json<Wire.Token>({
      ...call,
      path: "/auth/token",
      body: JSON.stringify({ access, topics, ttl_s: ttlMs && Math.ceil(ttlMs / 1000) }),
      isRepeatable: true,
    });
    return { token: reply.token, expiresMs: reply.expires_ms };
  }
}

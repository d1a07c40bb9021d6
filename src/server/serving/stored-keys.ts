// The last key set that came from the issuer's address, kept in the data directory for a start during an outage.
// The log knows nothing of the file, so it is in no backup and is never sent to another node.

import { open, readFile, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import * as v from "valibot";
import type { OidcConfig } from "../../base/config/mod.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";

const NAME = "oidc-keys.json";
/** Not `.tmp`: the recovery of the log deletes those, and runs at the same time as the first load. */
const NEXT_NAME = "oidc-keys.next";
/** Nobody can withdraw a key during an outage, so old sets do not count. */
const AGE_MS_MAX = 24 * 3_600_000;
/** How far the clock may have gone back since a set was stored. */
const AHEAD_MS_MAX = 60_000;
/** An unchanged set is written again after this time, to renew its date. */
const REWRITE_MS = 600_000;

const Stored = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({ issuer: v.string(), jwks: v.string(), loaded_ms: v.number(), text: v.string() }),
);
type Stored = v.InferOutput<typeof Stored>;

/** The file of one node. Its failures only cost the keys at a later start. */
export class StoredKeys {
  readonly #directory: string;
  readonly #config: OidcConfig;
  readonly #logger: Logger;
  #found: Promise<Stored | undefined> | undefined;
  #written: Stored | undefined;
  #writing: Promise<void> = Promise.resolve();

  constructor(directory: string, config: OidcConfig, logger: Logger) {
    this.#directory = directory;
    this.#config = config;
    this.#logger = logger;
  }

  /** The set that an earlier run has stored, as long as it counts. */
  async recall(): Promise<string | undefined> {
    this.#found ??= readFile(join(this.#directory, NAME), "utf8")
      .then((text) => v.parse(Stored, text))
      .catch(() => undefined);
    const found = await this.#found;
    const { issuer, jwks } = this.#config;
    if (found?.issuer !== issuer || found.jwks !== jwks) return undefined;
    const ageMs = Date.now() - found.loaded_ms;
    return ageMs > -AHEAD_MS_MAX && ageMs < AGE_MS_MAX ? found.text : undefined;
  }

  /** Stores a set that has just been loaded, in the background. */
  keep(text: string): void {
    const isSame = text === this.#written?.text;
    if (isSame && Math.abs(Date.now() - (this.#written?.loaded_ms ?? 0)) < REWRITE_MS) return;
    const { issuer, jwks } = this.#config;
    const stored = { issuer, jwks, loaded_ms: Date.now(), text };
    this.#written = stored;
    this.#writing = this.#writing
      .then(() => this.#write(stored))
      .catch(async (error: unknown) => {
        this.#logger.warn("oidc_keys_not_stored", { message: String(error) });
        this.#written = undefined;
        // The older set may have a key that is now withdrawn.
        for (const name of [NAME, NEXT_NAME])
          await rm(join(this.#directory, name), { force: true }).catch(() => undefined);
      });
  }

  async #write(stored: Stored): Promise<void> {
    const next = join(this.#directory, NEXT_NAME);
    await using file = await open(next, "w", 0o600);
    await file.writeFile(`${JSON.stringify(stored)}\n`);
    await file.sync();
    await rename(next, join(this.#directory, NAME));
    await using directory = await open(this.#directory, "r");
    await directory.sync();
  }
}

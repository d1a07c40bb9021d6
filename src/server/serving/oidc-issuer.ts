// Keeps the public keys of the issuer of OpenID Connect up to date, and verifies tokens with them, both with bounded work.
// It runs on the main thread, which only parses: signatures are checked in the runtime's thread pool.

import { keysIn, type OidcConfig } from "../../base/config/mod.ts";
import { fail } from "../../base/lib/result.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import { isLoopbackAuthority } from "../../base/lib/text/loopback.ts";
import { refuse } from "../../base/model/errors.ts";
import type { SigningKey } from "./jwt.ts";
import { EXPIRED, OidcTokens, type Verified } from "./oidc-tokens.ts";
import { StoredKeys } from "./stored-keys.ts";

/** Milliseconds between two loads of the keys. A withdrawn key works for so long. */
const FILE_MS = 1000;
const URL_MS = 60_000;
/** The same after a failure, and while tokens name unknown keys. With `FETCH_MS_MAX`, it fits into a Kafka client's time to log in. */
const URL_MS_MIN = 3000;
const FETCH_MS_MAX = 5000;
const SET_BYTES_MAX = 1 << 20;
/** A token without a key id is tried with so many keys. */
const TRIED_KEYS_MAX = 8;
/** Most tokens that wait for keys, and most that wait for the check of their signature. */
const WAITING_MAX = 1000;

const NO_KEYS = '{"keys":[]}';

const CROWDED = fail(refuse("overloaded", "Too many tokens wait to be verified"));

/** The issuer as one node knows it. */
export class OidcIssuer {
  readonly tokens = new OidcTokens((token) => this.#verify(token));
  /** Why the last load has brought no keys; undefined if it has. */
  trouble: string | undefined;
  /** For the metrics. A token that is in the cache does not count again. */
  readonly counts = { valid: 0, invalid: 0, expired: 0, postponed: 0, failedLoads: 0 };
  readonly #config: OidcConfig;
  readonly #logger: Logger;
  readonly #jwt = import("./jwt.ts");
  /** Undefined for a file, which outlasts a restart by itself. */
  readonly #stored: StoredKeys | undefined;
  /** Whether the issuer has answered with a key set since the start. */
  #hasAnswered = false;
  #keys: readonly SigningKey[] = [];
  #text: string | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isStopped = false;
  #loadedMs = -Infinity;
  /** Resolves when the running or the next load has ended. */
  #loaded = Promise.withResolvers<void>();
  readonly #waiting = { keys: 0, turn: 0 };
  /** Signatures are checked one at a time, so that forged tokens cannot fill the thread pool. */
  #turn: Promise<unknown> = Promise.resolve();

  /** Begins to load the keys. */
  constructor(config: OidcConfig, dataDir: string, logger: Logger) {
    this.#config = config;
    this.#logger = logger.component("access");
    this.#stored = config.isUrl ? new StoredKeys(dataDir, config, this.#logger) : undefined;
    void this.#load();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#loaded.resolve();
  }

  async #verify(token: string): Promise<Verified> {
    const verified = await this.#judge(token);
    if (verified.ok) this.counts.valid += 1;
    else if (verified === EXPIRED) this.counts.expired += 1;
    else this.counts[verified.error.code === "unauthorized" ? "invalid" : "postponed"] += 1;
    return verified;
  }

  async #judge(token: string): Promise<Verified> {
    const { keyIdOf, UNCONFIRMED, verifyJwt } = await this.#jwt;
    const keyId = keyIdOf(token, this.#config);
    if (!keyId.ok) return keyId;
    const named = (): SigningKey[] =>
      this.#keys
        .filter(({ id }) => keyId.value === undefined || id === keyId.value)
        .slice(0, TRIED_KEYS_MAX);
    const check = async (): Promise<Verified> => {
      if (this.#waiting.turn >= WAITING_MAX) return CROWDED;
      const verified = this.#turn.then(() => verifyJwt(token, named(), this.#config));
      this.#turn = verified;
      return this.#counted("turn", verified);
    };
    if (named().length > 0) {
      const verified = await check();
      // An issuer may give a new key the id of an old one, or none.
      const mayBeNew = this.#config.isUrl && performance.now() - this.#loadedMs >= URL_MS_MIN;
      if (verified !== UNCONFIRMED || !mayBeNew) return verified;
    }
    // The key may be new. Kafka's clients give up after a refusal, so the token waits for the next load.
    if (this.#waiting.keys >= WAITING_MAX) return CROWDED;
    // A load that is under way may have missed the key, unless it is the first.
    const mayBeLate = this.#timer === undefined && this.#text !== undefined;
    await this.#nextLoad();
    if (mayBeLate && named().length === 0) await this.#nextLoad();
    if (named().length === 0 && this.trouble !== undefined)
      return fail(refuse("not_ready", "The node cannot load the keys of the token's issuer"));
    return check();
  }

  #nextLoad(): Promise<void> {
    if (this.#config.isUrl && this.#timer !== undefined) this.#loadAfter(URL_MS_MIN);
    return this.#counted("keys", this.#loaded.promise);
  }

  #counted<Value>(line: "keys" | "turn", wait: Promise<Value>): Promise<Value> {
    this.#waiting[line] += 1;
    return wait.finally(() => {
      this.#waiting[line] -= 1;
    });
  }

  /** Plans the next load for `ms` after the end of the last. */
  #loadAfter(ms: number): void {
    clearTimeout(this.#timer);
    if (this.#isStopped) return;
    const delayMs = Math.max(0, this.#loadedMs + ms - performance.now());
    this.#timer = setTimeout(() => void this.#load(), delayMs).unref();
  }

  async #load(): Promise<void> {
    this.#timer = undefined;
    try {
      const text = await textOf(this.#config);
      await this.#use(text, "oidc_keys_loaded");
      this.#hasAnswered = true;
      // A set without keys is stored too: what it withdraws must not come back.
      if (!this.#isStopped) this.#stored?.keep(text);
      if (this.#keys.length === 0) throw new Error("The set has no public key for signatures");
      this.trouble = undefined;
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      if (message !== this.trouble) this.#logger.warn("oidc_keys_failed", { message });
      this.trouble = message;
      this.counts.failedLoads += 1;
      if (!this.#hasAnswered) await this.#recall();
    }
    this.#loadedMs = performance.now();
    this.#loaded.resolve();
    if (!this.#isStopped) this.#loaded = Promise.withResolvers();
    const urlMs = this.trouble === undefined ? URL_MS : URL_MS_MIN;
    this.#loadAfter(this.#config.isUrl ? urlMs : FILE_MS);
  }

  /** Stands in for a load with the keys of the last run, and gives them up when they are too old. */
  async #recall(): Promise<void> {
    const text = await this.#stored?.recall();
    if (text !== undefined && keysIn(text) !== undefined)
      await this.#use(text, "oidc_keys_recalled");
    else if (this.#text !== undefined) await this.#use(NO_KEYS, "oidc_keys_outdated");
  }

  /** @param event Logged if the keys change. */
  async #use(text: string, event: string): Promise<void> {
    if (text === this.#text) return;
    const members = keysIn(text);
    if (members === undefined) throw new Error("The text is no JSON Web Key Set");
    this.#keys = (await this.#jwt).signingKeys(members, (id, why) =>
      this.#logger.warn("oidc_key_unusable", { kid: String(id).slice(0, 100), why }),
    );
    this.#text = text;
    const keys = new Set(this.#keys.map(({ fingerprint }) => fingerprint));
    if (keys.symmetricDifference(this.tokens.keys).size === 0) return;
    this.tokens.keys = keys;
    this.#logger.info(event, { keys: keys.size });
  }
}

/** Reads the key set. Throws an error that says why it cannot. */
async function textOf({ jwks, isUrl }: OidcConfig): Promise<string> {
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  const source = isUrl ? await bodyOf(jwks) : [await Bun.file(jwks).bytes()];
  for await (const piece of source) {
    bytes += piece.length;
    if (bytes > SET_BYTES_MAX) throw new Error(`The set has more than ${SET_BYTES_MAX} bytes`);
    pieces.push(piece);
  }
  return new TextDecoder().decode(Buffer.concat(pieces));
}

async function bodyOf(url: string): Promise<AsyncIterable<Uint8Array>> {
  const reply = await fetch(url, {
    // No type is asked for: some issuers serve only application/json, and Kubernetes only application/jwk-set+json.
    headers: { "accept-encoding": "identity" },
    // A redirect could lead anywhere, and a small compressed reply could fill the memory.
    redirect: "manual",
    decompress: false,
    signal: AbortSignal.timeout(FETCH_MS_MAX),
    ...(isLoopbackAuthority(new URL(url).host) && { proxy: false as const }),
  });
  if (reply.status === 200 && reply.body !== null) return reply.body;
  await reply.body?.cancel();
  throw new Error(`The issuer answers with status ${reply.status}`);
}

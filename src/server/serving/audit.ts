// Logs what administrators change, failed logins and missing rights, each at a bounded rate.

import type { RateLimit } from "../../base/config/mod.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import { plainAddress } from "../../base/lib/text/loopback.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { shownScope } from "../../base/model/scopes.ts";
import type { Alarms } from "./alarms.ts";
import type { Grant } from "./grant.ts";
import { RateLimiter } from "./rate-limiter.ts";

/** A declarative tool makes hundreds of changes at once, and each should have its line. */
const CHANGES: RateLimit = { perSecond: 10, burst: 1000, perDay: 0 };
const FAILURES: RateLimit = { perSecond: 1, burst: 20, perDay: 0 };
/** Milliseconds after which the number of omitted lines is logged. */
const OMITTED_MS = 5000;
/** Reloads can bring ever new users. */
const SOURCES_MAX = 10_000;
const TEXT_CHARS_MAX = 300;

type Fields = Readonly<Record<string, unknown>>;

/** A token has no name, so its scope stands for it. */
const whoIs = ({ rights: { user, scope } }: Grant): Fields =>
  user === undefined ? { scope: shownScope(scope) } : { user };

/** The log of one thread. Each user has limits of its own, so that none can hide another's lines. */
export class Audit {
  readonly #logger: Logger;
  readonly #alarms: Pick<Alarms, "after">;
  readonly #sources = new Map<string, { readonly limiter: RateLimiter; omitted: number }>();

  constructor(logger: Logger, alarms: Pick<Alarms, "after">) {
    this.#logger = logger.component("access");
    this.#alarms = alarms;
  }

  /** @param action The id of a route, or the name of a request of Kafka. @param fields What it has changed. */
  changed(grant: Grant, action: string, fields: Fields): void {
    this.#write("info", "admin_change", CHANGES, whoIs(grant), { action, ...fields });
  }

  /** @param fields Never a secret, nor a name that may be a secret in the wrong place. */
  loginFailed(
    protocol: "http" | "kafka",
    fields: Fields & { readonly address: string | undefined },
  ): void {
    const address = fields.address && plainAddress(fields.address);
    this.#write("warn", "login_failed", FAILURES, { protocol }, { ...fields, address });
  }

  /** For Kafka's refusals, most of which have no place for a message. */
  denied(grant: Grant, { message }: Refusal, clientId: string): void {
    this.#write("warn", "access_denied", FAILURES, whoIs(grant), { message, client_id: clientId });
  }

  #write(level: "info" | "warn", event: string, rate: RateLimit, who: Fields, fields: Fields) {
    const key = event + JSON.stringify(who);
    if (this.#sources.size >= SOURCES_MAX) this.#sources.clear();
    const source = this.#sources.get(key) ?? { limiter: new RateLimiter(rate), omitted: 0 };
    this.#sources.set(key, source);
    if (source.limiter.take(Date.now()) === 0) {
      const short = Object.entries(fields)
        .filter(([, value]) => value !== undefined)
        .map(([name, value]) => [
          name,
          typeof value === "string" ? value.slice(0, TEXT_CHARS_MAX) : value,
        ]);
      this.#logger[level](event, { ...who, ...Object.fromEntries(short) });
    } else if (source.omitted++ === 0)
      this.#alarms.after(OMITTED_MS, () => {
        this.#logger.warn("lines_omitted", { of: event, ...who, lines: source.omitted });
        source.omitted = 0;
      });
  }
}

// Ends tails, watches, long polls and leases whose client loses its right while they are open. A reload and a change of the
// issuer's keys check each of them again; those that keep their right notice nothing.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Alarms } from "./alarms.ts";
import type { Authority, Credential } from "./auth.ts";
import { groupRefusal, namespaceRefusal, topicRefusal } from "./grant.ts";

/** What a request reads. With `group`, it consumes as that group or queue. */
export type Use =
  | { readonly topic: string; readonly group?: string | undefined }
  | { readonly namespace: string }
  | { readonly queues: readonly { readonly topic: string; readonly group: string }[] };

/** What a request that waits relies on. It is plain data, because an HTTP thread passes it to the main thread. */
export interface Claim {
  readonly credential: Credential;
  readonly use: Use;
  /** When the token expires, if it does. */
  readonly expiresMs?: number | undefined;
}

/** The right of one request to go on waiting. */
export interface Permit {
  /** Set once the right is lost. */
  readonly refusal: Refusal | undefined;
  /** Must be called when the wait is over. */
  release(): void;
}

interface OpenPermit extends Permit {
  refusal: Refusal | undefined;
  readonly claim: Claim;
  readonly onLoss: () => void;
}

const REVOKED = refuse("unauthorized", "Token was revoked while the request waited");

function refusalIn(
  authority: Authority,
  { credential, use, expiresMs = Infinity }: Claim,
): Refusal | undefined {
  const grant = authority.ofCredential(credential);
  // A wait ends with its token anyway, and its client gets an ordinary reply then.
  if (grant === undefined) return expiresMs <= Date.now() ? undefined : REVOKED;
  if ("namespace" in use) return namespaceRefusal(grant, "read", use.namespace);
  if ("queues" in use)
    return use.queues.map((queue) => groupRefusal(grant, queue, "consume")).find(Boolean);
  const { topic, group } = use;
  return group === undefined
    ? topicRefusal(grant, "read", topic)
    : groupRefusal(grant, { topic, group }, "consume");
}

interface Dependencies {
  readonly authority: Authority;
  readonly alarms: Pick<Alarms, "everyTick">;
}

/** The permits of all open waits of a node. */
export class Permits {
  readonly #deps: Dependencies;
  readonly #held = new Set<OpenPermit>();
  /** The issuer's keys at the last review. */
  #keys: ReadonlySet<string> | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * Checks a claim now, because a reload may have come since its request was admitted, and at each change from now on.
   * @param onLoss Called once if the right is lost later.
   */
  hold(claim: Claim, onLoss: () => void): Permit {
    const { authority, alarms } = this.#deps;
    const held: OpenPermit = {
      claim,
      onLoss,
      refusal: refusalIn(authority, claim),
      release: () => void this.#held.delete(held),
    };
    if (held.refusal === undefined) this.#held.add(held);
    if (authority.oidc !== undefined) alarms.everyTick(this.#watchKeys);
    return held;
  }

  /** Ends the waits that the current tokens, users and keys do not allow. */
  review(): void {
    const { authority } = this.#deps;
    this.#keys = authority.oidc?.keys;
    for (const held of this.#held) {
      held.refusal = refusalIn(authority, held.claim);
      if (held.refusal === undefined) continue;
      held.release();
      held.onLoss();
    }
  }

  readonly #watchKeys = (): boolean => {
    if (this.#deps.authority.oidc?.keys !== this.#keys) this.review();
    return this.#held.size > 0;
  };
}

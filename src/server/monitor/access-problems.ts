// The problems that keep a revocation from taking effect: a refused reload, and nodes with different users or tokens.

import { createHmac } from "node:crypto";
import type { Config, Holder } from "../../base/config/mod.ts";
import type { HoldersDigest, Problem } from "../../base/model/vitals.ts";
import { problem } from "./problems.ts";

/** Nodes may differ for so long: Kubernetes takes up to two minutes to update a file, and a rolling restart takes some more. */
const ROTATION_MINUTES = 5;

/** What this node knows of its own tokens and users. */
export interface AccessReadings {
  readonly cluster: Pick<NonNullable<Config["cluster"]>, "tls" | "secret"> | undefined;
  readonly holders: () => readonly Holder[];
  /** What the node could not reload. */
  readonly refused: () => readonly string[];
}

/** A holder as a text that is the same for any order of its lists. Paths and rate limits may differ between nodes. */
function textOf(holder: Holder, shown: (secret: string) => string): string {
  if (!("name" in holder)) {
    const topics = holder.scope?.map(({ prefix, isExact }) => (isExact ? prefix : `${prefix}*`));
    return JSON.stringify([shown(holder.secret), holder.access, topics?.sort()]);
  }
  const { read, consume, produce, write, full } = holder.topics;
  const lists = [holder.secrets.map(shown), read, consume, produce, write, full, holder.groups];
  return JSON.stringify([holder.name, holder.oidc, ...lists.map((list) => list?.toSorted())]);
}

/**
 * What nodes compare. It goes only to peers, and an eavesdropper must not be able to test guesses against it: so TLS hides it, or the
 * cluster's secret is its key, or it leaves the secrets out.
 */
export function digestOf(
  holders: readonly Holder[],
  { tls, secret }: NonNullable<AccessReadings["cluster"]>,
): HoldersDigest {
  // With TLS the secret is not in use, and nodes need not agree on it.
  const key = tls === undefined ? secret : "tls";
  const mac = (text: string): string =>
    createHmac("sha256", key ?? "open")
      .update(`ayder holders 1 ${text}`)
      .digest("base64url");
  const texts = holders.map((one) => textOf(one, (own) => (key === undefined ? "" : own)));
  return { keyId: mac("key"), sum: mac(JSON.stringify(texts.sort())) };
}

/** Compares the tokens and users of the members. */
export class AccessWatch {
  readonly #readings: AccessReadings;
  #own: { readonly holders: readonly Holder[]; readonly digest: HoldersDigest } | undefined;
  #agreedMs: number | undefined;
  /** The problem of members that have differed for longer than a rotation takes. */
  differing: readonly Problem[] = [];

  constructor(readings: AccessReadings) {
    this.#readings = readings;
  }

  /** The digest for this node's report; undefined without a cluster. */
  get digest(): HoldersDigest | undefined {
    const [{ cluster }, holders] = [this.#readings, this.#readings.holders()];
    if (cluster !== undefined && this.#own?.holders !== holders)
      this.#own = { holders, digest: digestOf(holders, cluster) };
    return this.#own?.digest;
  }

  /** The problems of this node's refused reloads. Every reader sees them, so the cause, which may name users, stays in the log. */
  problemsOf(node: string): readonly Problem[] {
    return this.#readings.refused().map((what) => {
      const message = `Node ${node} has refused to reload ${what}, and goes on with the old ones. Its log says why.`;
      return problem("renewal_refused", { node }, message);
    });
  }

  /** Takes the digests of the members that have reported lately. */
  compare(nowMs: number, members: readonly (readonly [string, HoldersDigest | undefined])[]): void {
    // While the cluster's secret is rotated, digests with different keys say nothing about each other.
    const byKey = Map.groupBy(members, ([, digest]) => digest?.keyId);
    const sides = byKey
      .values()
      .map((some) => [...Map.groupBy(some, ([, digest]) => digest?.sum).values()])
      .find((found) => found.length > 1);
    if (sides === undefined || this.#agreedMs === undefined) this.#agreedMs = nowMs;
    this.differing = [];
    if (sides === undefined || nowMs - this.#agreedMs < ROTATION_MINUTES * 60_000) return;
    const names = sides.map((side) => side.map(([node]) => node).join(" and "));
    const message = `The users or tokens of ${names.join(" differ from those of ")}, and have for more than ${ROTATION_MINUTES} minutes. What one node has revoked may still work at another.`;
    this.differing = [problem("users_differ", {}, message)];
  }
}

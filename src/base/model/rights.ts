// What a client may do, as plain data: a follower passes it on with a request. `serving/grant.ts` decides by it.

import { REDRIVE_GROUP } from "./queue.ts";
import type { Scope } from "./scopes.ts";

/** The rights on topics and namespaces. Users know `full` as `admin`. */
export const ACCESSES = ["read", "consume", "produce", "write", "full"] as const;
/** One right. */
export type Access = (typeof ACCESSES)[number];

/** What a request needs: a right, `transact` for `produce` or `consume`, or `any` right. */
export type Need = Access | "transact" | "any";

/** The rights that meet each need. */
export const MET_BY: Readonly<Record<Need, readonly Access[]>> = {
  any: ACCESSES,
  read: ["read", "consume", "write", "full"],
  consume: ["consume", "write", "full"],
  produce: ["produce", "write", "full"],
  transact: ["produce", "consume", "write", "full"],
  write: ["write", "full"],
  full: ["full"],
};

/** The right that changes a group. A commit of the redrive's own group discards dead jobs. */
export const rightForGroup = (group: string): Access =>
  group === REDRIVE_GROUP ? "write" : "consume";

/** Names, and prefixes that end in `*`. */
export type Patterns = readonly string[];

/** The rights of a token or a user. */
export interface Rights {
  /** The user's name, also for the short-lived tokens that it has made. */
  readonly user?: string | undefined;
  readonly isShortLived?: boolean;
  /** The scope of a short-lived token's maker. */
  readonly makerScope?: Scope;
  readonly topics: Readonly<Partial<Record<Access, Patterns>>>;
  /** The groups, queues and transactional ids that it may change. Undefined: all. */
  readonly groups?: Patterns | undefined;
  /** The owner of its names and shares (docs/design/decisions.md). */
  readonly scope: Scope;
  /** What precedes the idempotency keys of its transactions. */
  readonly keyPrefix: string;
}

/** Whether what a peer has sent is a list of patterns. */
export const isPatterns = (value: unknown): value is Patterns =>
  Array.isArray(value) && value.every((pattern) => typeof pattern === "string");

/** Whether what a peer has sent are rights. */
export function isRights(value: unknown): value is Rights {
  const { user = "", topics, groups = [], scope, keyPrefix } = (value ?? {}) as Partial<Rights>;
  return (
    [user, scope, keyPrefix].every((text) => typeof text === "string") &&
    typeof topics === "object" &&
    topics !== null &&
    [groups, ...Object.values(topics)].every(isPatterns)
  );
}

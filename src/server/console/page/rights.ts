// What the page's token permits. The console offers only that.

import { createContext } from "preact";
import { useContext } from "preact/hooks";

/** A right on a topic or a namespace. */
export type Right = "read" | "consume" | "produce" | "write" | "admin";

/** The reply to `GET /auth/token`. */
export interface Rights {
  /** Such a token has no right on the whole node. */
  readonly short_lived?: boolean;
  /** The names and prefixes on which it has each right, also by a higher one. */
  readonly rights: Readonly<Partial<Record<Right, readonly string[]>>>;
  /** The groups and queues that it may change. */
  readonly groups: readonly string[];
}

/** What an action changes. Without a name, the user has yet to choose one. */
export interface Subject {
  /** A topic or a namespace; `*` for the whole node. */
  readonly name?: string | undefined;
  /** A group or a queue. */
  readonly group?: string | undefined;
}

/** The subject of what needs a right on all topics. */
export const WHOLE_NODE: Subject = { name: "*" };

/** The rights of the page's token. */
export const RightsContext = createContext<Rights>({ rights: {}, groups: [] });

/** What the open view shows. */
export const SubjectContext = createContext<Subject>({});

const covers = (patterns: readonly string[], name: string): boolean =>
  patterns.some((one) => (one.endsWith("*") ? name.startsWith(one.slice(0, -1)) : name === one));

/** Whether a token has a right on a subject. */
export function may(
  { short_lived, rights, groups }: Rights,
  right: Right,
  subject: Subject,
): boolean {
  const [patterns, { name, group }] = [rights[right] ?? [], subject];
  if (name === undefined) return patterns.length > 0;
  if (subject === WHOLE_NODE && short_lived === true) return false;
  return covers(patterns, name) && (group === undefined || covers(groups, group));
}

/** Whether the page's token has a right. @param subject Default: that of the open view. */
export function useMay(right: Right, subject?: Subject): boolean {
  const shown = useContext(SubjectContext);
  return may(useContext(RightsContext), right, subject ?? shown);
}

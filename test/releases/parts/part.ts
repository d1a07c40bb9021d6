// One kind of stored data. A release runs `write`. It then runs the other steps, and today's program must answer them alike.

import type { Session } from "../session.ts";

/** Every step gets a name for its topics and keys. What it returns must be JSON. */
export interface Part<Notes = unknown> {
  /** The first release that can store it. */
  readonly since: string;
  /** Returns what the later steps need, such as a lease. */
  write(node: Session, name: string): Promise<Notes>;
  /** Changes nothing. */
  read(node: Session, name: string): Promise<unknown>;
  /** Uses the stored state in requests that can change it. */
  use?(node: Session, name: string, notes: Notes): Promise<unknown>;
  /** Like `use`, for what a restore ends: members of groups, and Kafka's producers. */
  resume?(node: Session, name: string, notes: Notes): Promise<unknown>;
}

// Work queues: consumer groups that hand out the messages of a topic one by one.

/** How a queue hands out messages. Stored in the log as JSON. */
export interface QueueSettings {
  /** Milliseconds for which a worker has a message, if it asks for no other time. */
  readonly leaseMs: number;
  /** A message that was handed out this many times and not acknowledged is given up. */
  readonly attemptsMax: number;
  /** Milliseconds from a failed attempt to the next, by attempt. The last value holds for all further attempts. */
  readonly backoffMs: readonly number[];
  /** A message is not handed out while an earlier one with the same key and partition is unsettled. */
  readonly isOrderedByKey: boolean;
  /** Topic that gets the messages that were given up; empty: they are dropped. */
  readonly deadLetter: string;
}

/** A message that was handed out or set aside, and is not settled yet. */
export interface HeldMessage {
  readonly partition: number;
  readonly offset: number;
  /** How often the message was handed out. */
  readonly attempts: number;
  /** From this time on, a worker can lease the message. */
  readonly readyMs: number;
  /** End of its lease; 0: no worker has it. */
  readonly leasedUntilMs: number;
  /** Tells its leases apart: the lowest 32 bits of the index of the log entry that made the last one. */
  readonly tag: number;
  /** Hash of the record's key, in a queue that is ordered by key; 0: no key. */
  readonly keyHash: number;
}

/** A queue as the log stores it. */
interface StoredQueue {
  readonly group: string;
  readonly settings: QueueSettings;
}

/** Parses what the log stores of a queue; undefined when the text is damaged. */
export function parseQueue(text: string): StoredQueue | undefined {
  try {
    const { group, settings } = JSON.parse(text) as StoredQueue;
    const { leaseMs, attemptsMax, backoffMs, isOrderedByKey, deadLetter } = settings;
    const isWhole =
      typeof group === "string" &&
      [leaseMs, attemptsMax, ...backoffMs].every(Number.isSafeInteger) &&
      typeof isOrderedByKey === "boolean" &&
      typeof deadLetter === "string";
    return isWhole ? { group, settings } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Names of the record headers that delay a record in work queues: milliseconds from its append, or a time in epoch ms. A delay
 * stays the same when a request is repeated, unlike the time that it leads to.
 */
export const DELAY_HEADER = "delay-ms";
export const NOT_BEFORE_HEADER = "not-before-ms";

/** Characters of the reason for which a message was given up. Longer ones are cut. */
export const REASON_CHARS_MAX = 1000;

/** A message that a worker has got. */
export interface LeasedMessage {
  readonly partition: number;
  readonly offset: number;
  /** How often the message was handed out, this time included. */
  readonly attempt: number;
  /** Identifies the lease; a worker returns it when it settles the message. */
  readonly lease: string;
  readonly leasedUntilMs: number;
}

/** What a worker wants to happen with a message that it has got. */
export type Settlement =
  /** The work is done. */
  | { readonly kind: "ack"; readonly lease: string }
  /** The attempt has failed. Undefined: the next attempt waits as the queue's settings say. */
  | {
      readonly kind: "retry";
      readonly lease: string;
      readonly delayMs: number | undefined;
      readonly reason: string;
    }
  /** Another worker should get the message now. This does not count as an attempt. */
  | { readonly kind: "release"; readonly lease: string }
  /** The message can never be processed. */
  | { readonly kind: "reject"; readonly lease: string; readonly reason: string }
  /** The worker needs more time, from now on. */
  | { readonly kind: "extend"; readonly lease: string; readonly leaseMs: number | undefined };

/** What happened with a message. `expired`: the worker does not have it any more, and nothing was changed. */
export type SettlementOutcome =
  "acked" | "retried" | "released" | "rejected" | "extended" | "expired";

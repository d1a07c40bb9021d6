// Work queues: consumer groups that hand out the messages of a topic one by one.

/** How a work queue delivers messages to workers. Stored in the log as JSON. */
export interface QueueSettings {
  /** Default duration of a message's lease in milliseconds, used when a worker does not ask for a duration. */
  readonly leaseMs: number;
  /** A message that was delivered this many times without an acknowledgement is dead-lettered or dropped. */
  readonly attemptsMax: number;
  /** Milliseconds from each failed delivery attempt of a message to the next attempt. The last value holds for all further attempts. */
  readonly backoffMs: readonly number[];
  /** If true, the queue delivers no message while an earlier message with the same key and partition is unsettled. */
  readonly isOrderedByKey: boolean;
  /** The dead-letter topic, which gets the messages that failed for good; empty: the queue keeps them. */
  readonly deadLetter: string;
  /** Present if retention must keep the records that the queue has not settled. */
  readonly isRetaining?: true | undefined;
  /** An attempt ends after this time, however often it is extended. It needs `FEATURE.queueSteering`, like the following. */
  readonly timeoutMs?: number | undefined;
  /** At most `max` messages are leased within any `perMs`. */
  readonly rate?: { readonly max: number; readonly perMs: number } | undefined;
  readonly isPaused?: true | undefined;
  /** The keys whose messages are not leased, in base64, sorted. */
  readonly pausedKeys?: readonly string[] | undefined;
  /** Of the due messages of a key, only the newest is leased. It needs `FEATURE.queueVerbs`, like the following. */
  readonly isCoalescing?: true | undefined;
  /** If set, only messages whose key begins with this header's value and a slash are merged. */
  readonly coalesceHeader?: string | undefined;
  /** At most so many messages have a lease at one time. */
  readonly leasedMax?: number | undefined;
}

/** How far a work queue has read a partition, and how many of its messages there did not end with an acknowledgement. */
export interface QueuePosition {
  readonly nextOffset: number;
  /** Number of messages that were given up, and how many of those a redrive has brought back. */
  readonly deadCount: number;
  readonly redrivenCount: number;
  /** Number of messages whose records were deleted before they were settled. */
  readonly lostCount: number;
}

/** The position of a work queue that has seen nothing of a partition. */
export const FIRST_POSITION: QueuePosition = {
  nextOffset: 0,
  deadCount: 0,
  redrivenCount: 0,
  lostCount: 0,
};

/**
 * The value of `attempts` that marks a *gatherer*: a waiting message that also stands for all later records of its key which
 * the queue has passed. Its `tag` is their number. So a key that is stuck takes no memory for its backlog.
 */
export const GATHERS = 0xff_ff;

/** The consumer group of a dead-letter topic below whose committed offset every letter was sent back or skipped. */
export const REDRIVE_GROUP = "redrive";
/** The hidden queue of a dead-letter topic whose held messages are the letters above that offset that were sent back. No client can name it. */
export const REDRIVEN_QUEUE = "\u0000redriven";

/** A queue message that was leased or deferred, and is not settled (acknowledged, dead-lettered or lost) yet. */
export interface HeldMessage {
  readonly partition: number;
  readonly offset: number;
  /** Number of times that the message was delivered to a worker. */
  readonly attempts: number;
  /** The time from which a worker can lease the queue message. */
  readonly readyMs: number;
  /** When the message's lease expires; 0: the message is not leased. */
  readonly leasedUntilMs: number;
  /** In a queue with a time limit: milliseconds from the start of the attempt to the end of its lease. Otherwise 0. */
  readonly spanMs?: number;
  /** Identifies the message's latest lease: the low 32 bits of the index of the log entry that granted it. */
  readonly tag: number;
  /** Hash of the record's key, in a work queue that is ordered by key; 0 if there is no key. */
  readonly keyHash: number;
  /** Bits of `MARK`. They need `FEATURE.queueVerbs`. */
  readonly marks?: number;
}

/** What a queue remembers of a held message. The bits are stored above those of `attempts`. */
export const MARK = {
  /** The last attempt that ran has ended by expiry, as when the job kills its worker. */
  expired: 0x20_00,
  /** A redrive has brought it back. */
  redriven: 0x40_00,
  /** It is discarded when its lease ends. */
  cancelled: 0x80_00,
} as const;

/** Whether a message has one of some marks. */
export const hasMark = ({ marks = 0 }: HeldMessage, mark: number): boolean => (marks & mark) !== 0;

/** The marks in the stored form of `attempts`. */
export const marksIn = (stored: number): number =>
  stored === GATHERS ? 0 : stored & -MARK.expired;

/** The definition of a work queue, as the log stores it. */
interface StoredQueue {
  readonly group: string;
  readonly settings: QueueSettings;
}

/** Parses the JSON definition of a work queue from the log; undefined when the text is damaged. */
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
 * Names of the record headers that delay a record's delivery in work queues: milliseconds from its append, or a time in
 * epoch ms. A relative delay stays the same when a request is retried, unlike the resulting time.
 */
export const DELAY_HEADER = "delay-ms";
export const NOT_BEFORE_HEADER = "not-before-ms";

/** Maximum length of a dead job's reason, and of its stack trace. Longer ones are truncated. */
export const REASON_CHARS_MAX = 4000;
/** The same below feature level 6, so a letter that fitted its topic then still does. */
export const BRIEF_REASON_CHARS_MAX = 1000;
/** A letter with more headers is written in brief, so that a program can still pass them on in a URL of 16 KiB. */
export const LETTER_HEADERS_BYTES_MAX = 12_288;

/** Why an attempt has failed. Programs compare the reason, so the stack trace stays apart. */
export interface JobFailure {
  readonly reason: string;
  readonly stackTrace?: string | undefined;
}

/** A work queue message that is leased to a worker. */
export interface LeasedMessage {
  readonly partition: number;
  readonly offset: number;
  /** Number of times that the message was delivered, including this delivery. */
  readonly attempt: number;
  /** Identifies the lease on a queue message. The worker sends it back when it acknowledges or otherwise settles the message. */
  readonly lease: string;
  readonly leasedUntilMs: number;
  /** The queue's time limit for this attempt, if it has one. */
  readonly timeoutMs?: number | undefined;
  /** Whether its last attempt has ended by expiry. */
  readonly hasExpired?: boolean;
  readonly isRedriven?: boolean;
}

/** What a worker asks the queue to do with a leased message. */
export type Settlement =
  /** Acknowledgement: the worker has processed the queue message. */
  | { readonly kind: "ack"; readonly lease: string }
  /** The worker failed to process the queue message. Without an explicit delay, the next attempt follows the queue's backoff settings. */
  | (JobFailure & {
      readonly kind: "retry";
      readonly lease: string;
      readonly delayMs: number | undefined;
    })
  /** The worker releases the queue message, so that another worker gets it now, or after a delay. This does not count as a delivery attempt. */
  | { readonly kind: "release"; readonly lease: string; readonly delayMs?: number | undefined }
  /** The worker rejects the queue message, because it can never be processed. */
  | (JobFailure & { readonly kind: "reject"; readonly lease: string })
  /** The worker extends its lease on the queue message. The new duration counts from now. */
  | { readonly kind: "extend"; readonly lease: string; readonly leaseMs: number | undefined };

/** The result of settling a queue message. `expired`: the worker no longer holds the lease, and nothing was changed. `cancelled`: the job was discarded while the worker had it. */
export type SettlementOutcome =
  "acked" | "retried" | "released" | "rejected" | "extended" | "expired" | "cancelled";

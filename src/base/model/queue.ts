// Work queues: consumer groups that hand out the jobs of a topic one by one.

/** How a work queue delivers jobs to workers. Stored in the log as JSON. */
export interface QueueSettings {
  /** Default duration of a job's lease in milliseconds, used when a worker does not ask for a duration. */
  readonly leaseMs: number;
  /** A job that was delivered this many times without an acknowledgement is dead-lettered or dropped. */
  readonly attemptsMax: number;
  /** Milliseconds from each failed delivery attempt of a job to the next attempt. The last value holds for all further attempts. */
  readonly backoffMs: readonly number[];
  /** If true, the queue delivers no job while an earlier job with the same key and partition is unsettled. */
  readonly isOrderedByKey: boolean;
  /** The dead-letter topic, which gets the jobs that failed for good; empty: the queue keeps them. */
  readonly deadLetter: string;
  /** Present if retention must keep the records that the queue has not settled. */
  readonly isRetaining?: true | undefined;
  /** An attempt ends after this time, however often it is extended. */
  readonly timeoutMs?: number | undefined;
  /** At most `max` jobs are leased within any `perMs`. */
  readonly rate?: { readonly max: number; readonly perMs: number } | undefined;
  readonly isPaused?: true | undefined;
  /** The keys whose jobs are not leased, in base64, sorted. */
  readonly pausedKeys?: readonly string[] | undefined;
  /** Of the due jobs of a key, only the newest is leased. */
  readonly isCoalescing?: true | undefined;
  /** If set, only jobs whose key begins with this header's value and a slash are merged. */
  readonly coalesceHeader?: string | undefined;
  /** At most so many jobs have a lease at one time. */
  readonly leasedMax?: number | undefined;
  /** Present if a request has turned `retain` off. It needs `FEATURE.lossyQueues`. */
  readonly mayLoseUnfinished?: true | undefined;
  /** Present if a request has turned the dead-letter topic off. */
  readonly mayLoseDead?: true | undefined;
  /** Present until the first lease, if the queue began at the earliest record beside waiting letters. It needs `FEATURE.rereadingQueues`. */
  readonly rereadsLetters?: true | undefined;
}

/** How far a work queue has read a partition, and how many of its jobs there did not end with an acknowledgement. */
export interface QueuePosition {
  readonly nextOffset: number;
  /** Number of jobs that were given up, and how many of those are no longer dead: redriven, discarded or forgotten. */
  readonly deadCount: number;
  readonly redrivenCount: number;
  /** Number of jobs whose records were deleted before they were settled. */
  readonly lostCount: number;
}

/** The position of a work queue that has read nothing of a partition. */
export const FIRST_POSITION: QueuePosition = {
  nextOffset: 0,
  deadCount: 0,
  redrivenCount: 0,
  lostCount: 0,
};

/** The consumer group of a dead-letter topic below whose committed offset every letter was sent back or skipped. */
export const REDRIVE_GROUP = "redrive";
/** The hidden queue of a dead-letter topic whose tracked jobs are the letters above that offset that were sent back. No client can name it. */
export const REDRIVEN_QUEUE = "\u0000redriven";

/** A job that its queue has read and not settled: it is leased, due, or waits for its time or its key. */
export interface TrackedJob {
  readonly partition: number;
  readonly offset: number;
  /** Number of times that the job was delivered to a worker. */
  readonly attempts: number;
  /** When its delay or backoff ends; 0 if it has never had to wait for a time. */
  readonly readyMs: number;
  /** When the job's lease expires; 0: the job is not leased. */
  readonly leasedUntilMs: number;
  /** In a queue with a time limit: milliseconds from the start of the attempt to the end of its lease. Otherwise 0. */
  readonly spanMs: number;
  /** Identifies the job's latest lease: the low 32 bits of the index of the log entry that granted it. */
  readonly tag: number;
  /** Hash of the record's key, in a work queue that is ordered by key; 0 if there is no key. */
  readonly keyHash: number;
  /**
   * Set if the job is the *head* of its key's backlog: the number of later jobs of the key that the queue has read without
   * tracking them. So a stuck key takes no memory for its backlog. A head has never been leased.
   */
  readonly followers: number | undefined;
  /** The last attempt has ended by expiry, as when the job kills its worker. */
  readonly hasExpired: boolean;
  readonly isRedriven: boolean;
  /** It is discarded when its lease ends. */
  readonly isCancelled: boolean;
}

/** A job that has not been leased yet. */
export const newJob = (
  partition: number,
  offset: number,
  keyHash: number,
  readyMs: number,
): TrackedJob => ({
  partition,
  offset,
  attempts: 0,
  readyMs,
  leasedUntilMs: 0,
  spanMs: 0,
  tag: 0,
  keyHash,
  followers: undefined,
  hasExpired: false,
  isRedriven: false,
  isCancelled: false,
});

/** Whether the last attempt of a job that no worker has now has ended by expiry. */
export const hasEndedByExpiry = (job: TrackedJob): boolean =>
  job.leasedUntilMs > 0 || job.hasExpired;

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
/** The same in the brief form of a letter, for a topic that takes no larger one. */
export const BRIEF_REASON_CHARS_MAX = 1000;
/** A letter with more headers is written in brief, so that a program can still pass them on in a URL of 16 KiB. */
export const LETTER_HEADERS_BYTES_MAX = 12_288;

/** Why an attempt has failed. Programs compare the reason, so the stack trace stays apart. */
export interface JobFailure {
  readonly reason: string;
  readonly stackTrace?: string | undefined;
}

/** A job that is leased to a worker. */
export interface LeasedMessage {
  readonly partition: number;
  readonly offset: number;
  /** Number of times that the job was delivered, including this delivery. */
  readonly attempt: number;
  /** Identifies the lease on a job. The worker sends it back when it acknowledges or otherwise settles the job. */
  readonly lease: string;
  readonly leasedUntilMs: number;
  /** The queue's time limit for this attempt, if it has one. */
  readonly timeoutMs?: number | undefined;
  /** Whether its last attempt has ended by expiry. */
  readonly hasExpired?: boolean;
  readonly isRedriven?: boolean;
  /** Whether this lease has merged a job that had used an attempt. */
  readonly replacesFailed?: boolean | undefined;
}

/** What a worker asks the queue to do with a leased job. */
export type Settlement =
  /** Acknowledgement: the worker has processed the job. */
  | { readonly kind: "ack"; readonly lease: string }
  /** The worker failed to process the job. Without an explicit delay, the next attempt follows the queue's backoff settings. */
  | (JobFailure & {
      readonly kind: "retry";
      readonly lease: string;
      readonly delayMs: number | undefined;
    })
  /** The worker releases the job, so that another worker gets it now, or after a delay. This does not count as a delivery attempt. */
  | { readonly kind: "release"; readonly lease: string; readonly delayMs?: number | undefined }
  /** The worker rejects the job, because it can never be processed. */
  | (JobFailure & { readonly kind: "reject"; readonly lease: string })
  /** The worker extends its lease on the job. The new duration counts from now. */
  | { readonly kind: "extend"; readonly lease: string; readonly leaseMs: number | undefined };

/** The result of settling a job. `expired`: the worker no longer holds the lease, and nothing was changed. `cancelled`: the job was discarded while the worker had it. */
export type SettlementOutcome =
  "acked" | "retried" | "released" | "rejected" | "extended" | "expired" | "cancelled";

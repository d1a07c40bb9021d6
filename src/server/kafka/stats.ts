// What the Kafka listener counts, for the metrics.

import { buffers } from "./buffers.ts";

/** Why the node closes a connection. */
export type CloseReason =
  | "malformed"
  | "too_large"
  | "unsupported"
  | "unauthenticated"
  | "token_invalid"
  | "too_slow"
  | "idle"
  | "memory"
  | "too_many"
  | "not_ready"
  | "failed";

const countIn = <Key>(counts: Map<Key, number>, key: Key): void => {
  counts.set(key, (counts.get(key) ?? 0) + 1);
};

/** The counters of one listener. */
export class KafkaStats {
  connections = 0;
  /** Connections that wait for memory, for the log or for their token's rate limit. */
  waiting = 0;
  /** Bytes that have arrived and wait for their turn. */
  parkedBytes = 0;
  /** Bytes of requests that have begun and wait. */
  keptBytes = (): number => 0;
  /** Bytes of the batches of replies that should be compressed, before and after. */
  readonly compression = { inputBytes: 0, outputBytes: 0 };
  /** Bytes of the batches of replies that were converted for another reader. */
  sharedBytes = 0;
  /** Bytes of the idle buffers for requests and replies, and of the records that are kept for further readers. */
  readonly idleBytes = (): number => buffers.bytes;
  readonly requests = new Map<string, number>();
  readonly closed = new Map<CloseReason, number>();
  /** Logins by their mechanism. */
  readonly logins = { accepted: new Map<string, number>(), refused: new Map<string, number>() };
  /** Batches that were not stored, by Kafka's error number. */
  readonly refused = new Map<number, number>();
  /** Requests that this node has passed to the leader, by whether a reply came. Each attempt counts. */
  readonly relayed = new Map([
    ["answered", 0],
    ["unanswered", 0],
  ]);

  /** Records of checked batches, by the form that they get in the log. */
  readonly forms = new Map([
    ["whole", 0],
    ["converted", 0],
  ]);

  countForm(isWhole: boolean, records: number): void {
    const form = isWhole ? "whole" : "converted";
    this.forms.set(form, (this.forms.get(form) ?? 0) + records);
  }

  countRelayed(isAnswered: boolean): void {
    countIn(this.relayed, isAnswered ? "answered" : "unanswered");
  }

  countRequest(name: string): void {
    countIn(this.requests, name);
  }

  countLogin(mechanism: string, isAccepted: boolean): void {
    countIn(this.logins[isAccepted ? "accepted" : "refused"], mechanism);
  }

  countClosed(reason: CloseReason): void {
    countIn(this.closed, reason);
  }

  countRefused(error: number): void {
    countIn(this.refused, error);
  }
}

/** Thrown to close a connection. */
export class Dismissed extends Error {
  readonly reason: CloseReason;

  constructor(reason: CloseReason, message: string) {
    super(message);
    this.reason = reason;
  }
}

// Limits of Raft. Production uses `RAFT_TUNING`. The simulators choose small values at random, so that a few
// entries are enough to reach code that production reaches only under load.

/** Flow-control limits of Raft. */
export interface RaftTuning {
  /** Limits of what is in flight to one follower: bytes of log entries, and AppendEntries messages that carry them. */
  readonly inflightBytesMax: number;
  readonly inflightMessagesMax: number;
  /** Maximum number of Raft messages held back until the term and vote are durable. Further ones are dropped, as by a network. */
  readonly heldMessagesMax: number;
  /** Each term that elects nobody doubles the length of a round, at most so many times. */
  readonly backoffsMax: number;
}

/** The Raft limits in production. */
export const RAFT_TUNING: RaftTuning = Object.freeze({
  inflightBytesMax: 4 << 20,
  inflightMessagesMax: 256,
  heldMessagesMax: 1024,
  backoffsMax: 3,
});

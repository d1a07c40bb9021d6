// The Raft messages between nodes. They carry positions in the log, never its bytes: the caller of the Raft state machine
// sends the entries of an `append` along with it, as they are on disk.

/** Maximum number of terms that one AppendEntries message spans. A log with more changes of leader is sent in several messages. */
export const RUNS_MAX = 10_000;

/** A run of consecutive log entries with the same term. It starts at `index` and ends where the next run starts. */
export interface TermRun {
  readonly index: number;
  readonly term: number;
}

/** Fields of every Raft message. `term` is the sender's term; in a pre-vote it is the term in which the sender would be a candidate. */
interface Envelope {
  readonly from: string;
  readonly to: string;
  readonly term: number;
}

/** AppendEntries (Raft figure 2): carries the log entries `(prevIndex, lastIndex]`, none if the two are equal. `runs` are their terms. */
export interface AppendMessage extends Envelope {
  readonly kind: "append";
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly commitIndex: number;
  readonly lastIndex: number;
  readonly runs: readonly TermRun[];
}

/**
 * A follower's reply to AppendEntries or a snapshot. Accepted: its log is durable and equal to the leader's up to `index`.
 * Rejected: `index` is the `prevIndex` that did not match, and the logs can match at most up to `hintIndex`, whose term is
 * `hintTerm`.
 */
export interface AppendReply extends Envelope {
  readonly kind: "appendReply";
  readonly index: number;
  readonly isRejected: boolean;
  readonly hintIndex: number;
  readonly hintTerm: number;
}

/** The leader's heartbeat. A reply with this `round` or a later one confirms that the sender was still leader when the round began. */
export interface HeartbeatMessage extends Envelope {
  readonly kind: "heartbeat";
  /** The leader's commit index, capped at the index up to which the follower's log is known to match. */
  readonly commitIndex: number;
  readonly round: number;
}

/** A follower's reply to the leader's heartbeat. */
export interface HeartbeatReply extends Envelope {
  readonly kind: "heartbeatReply";
  readonly round: number;
}

/** Asks for a vote, or, in a pre-vote, whether one would be granted. Raft §5.4.1; dissertation §9.6 for pre-votes. */
export interface VoteMessage extends Envelope {
  readonly kind: "vote" | "preVote";
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether the leader asked for this election, to transfer leadership. Voters then answer although they still hear from that leader. */
  readonly isTransfer: boolean;
}

/**
 * Grants or refuses a vote. A refusal carries the commit index of the voter. When a cluster shrinks, the candidate may not
 * know yet that a smaller majority is enough, and the nodes that know may no longer be voters: the commit index tells it.
 */
export interface VoteReply extends Envelope {
  readonly kind: "voteReply" | "preVoteReply";
  readonly isRejected: boolean;
  readonly commitIndex: number;
  readonly commitTerm: number;
}

/** Offers a follower the snapshot that ends at `index`, with term `indexTerm`: the leader no longer has the entries that the follower lacks. */
export interface SnapshotMessage extends Envelope {
  readonly kind: "snapshot";
  readonly index: number;
  readonly indexTerm: number;
}

/** Tells the target of a leadership transfer to start an election at once. */
export interface TimeoutNowMessage extends Envelope {
  readonly kind: "timeoutNow";
}

/** A follower asks the leader which index a linearizable read must wait for. */
export interface ReadIndexMessage extends Envelope {
  readonly kind: "readIndex";
  readonly context: number;
}

/** The leader's reply to a ReadIndex request: the follower may serve the read once `index` is applied. */
export interface ReadIndexReply extends Envelope {
  readonly kind: "readIndexReply";
  readonly context: number;
  readonly index: number;
}

/** One Raft message between two nodes. */
export type RaftMessage =
  | AppendMessage
  | AppendReply
  | HeartbeatMessage
  | HeartbeatReply
  | VoteMessage
  | VoteReply
  | SnapshotMessage
  | TimeoutNowMessage
  | ReadIndexMessage
  | ReadIndexReply;

// Converts Raft messages, log entries and configurations to the text format of etcd's test data, so that the output can be compared
// exactly.

import type {
  Configuration,
  ConfigurationChange,
  RaftMessage,
  RaftState,
} from "../../src/engine/raft/mod.ts";
import type { Progress } from "../../src/engine/raft/progress.ts";

/** A Raft log entry in one of etcd's test scenarios. */
export interface StoryEntry {
  readonly term: number;
  readonly index: number;
  readonly type: "EntryNormal" | "EntryConfChange" | "EntryConfChangeV2";
  /** The payload of a normal entry, or the changes of a configuration entry, such as `v2 r1` (add voter 2, remove node 1). */
  readonly text: string;
}

/** A snapshot that a leader sends instead of log entries, in one of etcd's test scenarios. */
export interface StorySnapshot {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
}

/** A message in transit in an etcd test scenario. `message` is undefined for a forwarded proposal, which Ayder's Raft lacks. */
export interface StoryMessage {
  readonly from: string;
  readonly to: string;
  readonly message?: RaftMessage;
  readonly entries: readonly StoryEntry[];
  readonly snapshot?: StorySnapshot;
  /** An event of a node's own disk, which the test scenario delivers like a Raft message but does not print. */
  readonly own?: () => void;
}

const CHANGE_KINDS = { v: "addVoter", l: "addLearner", r: "remove", u: "update" } as const;

/** Parses etcd's notation for membership changes, `v1 l2 r3 u4`: voter, learner, remove, update. Node 0 means no node. */
export const parseChanges = (text: string): ConfigurationChange[] =>
  (text.match(/[vlru]\d+/g) ?? []).map((word) => ({
    kind: CHANGE_KINDS[word[0] as keyof typeof CHANGE_KINDS],
    nodeId: word.slice(1) === "0" ? "" : word.slice(1),
  }));

const numerically = (nodeIds: readonly string[]): string =>
  [...nodeIds].sort((left, right) => Number(left) - Number(right)).join(" ");

/** Formats a Raft configuration as etcd does: `voters=(1 2) learners=(3)`. */
export function describeConfiguration(configuration: Configuration): string {
  const { voters, learners } = configuration;
  const text = `voters=(${numerically(voters)})`;
  return learners.length > 0 ? `${text} learners=(${numerically(learners)})` : text;
}

/** Formats a log entry as etcd does: `1/12 EntryNormal "text"`. */
export function describeEntry({ term, index, type, text }: StoryEntry): string {
  const rest = type === "EntryNormal" ? ` ${JSON.stringify(text)}` : text === "" ? "" : ` ${text}`;
  return `${term}/${index} ${type}${rest}`;
}

const ROLES = {
  follower: "StateFollower",
  preCandidate: "StatePreCandidate",
  candidate: "StateCandidate",
  leader: "StateLeader",
} as const;

export const describeRole = (state: RaftState): string => ROLES[state.role];

/** Formats a snapshot as etcd does: `Index:4 Term:1 ConfState:…`. */
export function describeSnapshot({ index, term, configuration }: StorySnapshot): string {
  const { voters, learners } = configuration;
  return (
    `Index:${index} Term:${term} ConfState:Voters:[${numerically(voters)}] ` +
    `VotersOutgoing:[] Learners:[${numerically(learners)}] LearnersNext:[] AutoLeave:false`
  );
}

const TYPES: Record<RaftMessage["kind"], string> = {
  append: "MsgApp",
  appendReply: "MsgAppResp",
  heartbeat: "MsgHeartbeat",
  heartbeatReply: "MsgHeartbeatResp",
  vote: "MsgVote",
  preVote: "MsgPreVote",
  voteReply: "MsgVoteResp",
  preVoteReply: "MsgPreVoteResp",
  snapshot: "MsgSnap",
  timeoutNow: "MsgTimeoutNow",
  readIndex: "MsgReadIndex",
  readIndexReply: "MsgReadIndexResp",
};

export const typeOf = (parcel: StoryMessage): string =>
  parcel.message === undefined ? "MsgProp" : TYPES[parcel.message.kind];

/** Formats a Raft message as etcd does: `1->2 MsgApp Term:1 Log:1/11 Commit:11 Entries:[…]`. */
export function describeMessage(parcel: StoryMessage): string {
  const { from, to, message, entries, snapshot } = parcel;
  const term = message?.term ?? 0;
  let text = `${from}->${to} ${typeOf(parcel)} Term:${term} Log:${describePosition(message)}`;
  if (message !== undefined && "isRejected" in message && message.isRejected)
    text += ` Rejected (Hint: ${message.kind === "appendReply" ? message.hintIndex : 0})`;
  const commitIndex =
    message?.kind === "append" || message?.kind === "heartbeat" ? message.commitIndex : 0;
  if (commitIndex > 0) text += ` Commit:${commitIndex}`;
  if (entries.length === 1) text += ` Entries:[${describeEntry(entries[0] as StoryEntry)}]`;
  if (entries.length > 1)
    text += ` Entries:[\n${entries.map((entry) => `  ${describeEntry(entry)}\n`).join("")}]`;
  if (snapshot !== undefined) text += `\n  Snapshot: ${describeSnapshot(snapshot)}`;
  return text;
}

function describePosition(message: RaftMessage | undefined): string {
  switch (message?.kind) {
    case "append":
      return `${message.prevTerm}/${message.prevIndex}`;
    case "appendReply":
      return `${message.isRejected ? message.hintTerm : 0}/${message.index}`;
    case "vote":
    case "preVote":
      return `${message.lastTerm}/${message.lastIndex}`;
    default:
      return "0/0";
  }
}

const STATES = {
  probe: "StateProbe",
  replicate: "StateReplicate",
  snapshot: "StateSnapshot",
} as const;

/** Formats a follower's progress as etcd does: `StateProbe match=0 next=11 paused inactive`. */
export function describeProgress(progress: Progress, isLearner: boolean): string {
  const { matchIndex, nextIndex, state, isPaused, pendingSnapshot, isActive } = progress;
  let text = `${STATES[state]} match=${matchIndex} next=${nextIndex}`;
  if (isLearner) text += " learner";
  if (isPaused) text += " paused";
  if (pendingSnapshot > 0) text += ` pendingSnap=${pendingSnapshot}`;
  if (!isActive) text += " inactive";
  if (progress.inflightMessages > 0) text += ` inflight=${progress.inflightMessages}`;
  if (progress.inflightMessages > 0 && progress.isFull) text += "[full]";
  return text;
}

// The requests and answers of Kafka's classic group protocol, without their encoding.

import type { Result } from "../../../base/lib/result.ts";

/** Why a request about a Kafka group fails. Each is named after the error of Kafka that it stands for. */
export type GroupError =
  | "notCoordinator"
  | "coordinatorLoading"
  | "requestTimedOut"
  | "invalidGroupId"
  | "invalidSessionTimeout"
  | "inconsistentGroupProtocol"
  | "groupAuthorizationFailed"
  | "groupMaxSizeReached"
  | "messageTooLarge"
  | "memberIdRequired"
  | "unknownMemberId"
  | "fencedInstanceId"
  | "illegalGeneration"
  | "rebalanceInProgress"
  | "unknownTopicOrPartition"
  | "offsetMetadataTooLarge"
  | "invalidCommitOffsetSize"
  | "nonEmptyGroup"
  | "groupIdNotFound"
  | "groupSubscribedToTopic"
  | "topicAuthorizationFailed"
  | "fencedMemberEpoch"
  | "staleMemberEpoch"
  | "unreleasedInstanceId"
  | "invalidRegularExpression";

/** Receives the answer to a request, exactly once. It must not call the coordinator. */
export type Answer<T> = (answer: Result<T, GroupError>) => void;

/** The states of a group, by the names that Kafka's tools show. */
export type GroupState =
  "Empty" | "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" | "Stable";

/** Names a member. */
export interface Identity {
  /** Empty: the client has none yet. */
  readonly memberId: string;
  /** Set for a static member (KIP-345), which keeps its assignment when it restarts within its session. */
  readonly instanceId: string | undefined;
}

/** Who sends a request, and the generation that it believes to be in. */
export interface Caller extends Identity {
  readonly group: string;
  readonly generation: number;
}

/** A way to assign partitions that a member supports, with the member's subscription for it. */
export interface Protocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/** A request to join a group, or to join its next generation. */
export interface JoinRequest extends Identity {
  readonly group: string;
  /** The id that a client without one gets. It must be random, so that no member of an earlier leader is mistaken for it. */
  readonly freshId: string;
  /** Whether a new member must ask again with its id (KIP-394), so that lost replies leave no members behind. */
  readonly mustRepeat: boolean;
  /** Whether the client can lead a group without assigning anew (KIP-814). */
  readonly canSkipAssignment: boolean;
  readonly clientId: string;
  readonly clientHost: string;
  /** The user of its client, and the stored scope of the topics which that may both read and write; undefined for a token. */
  readonly user?: string | undefined;
  readonly used?: string | undefined;
  readonly sessionMs: number;
  /** How long a rebalance waits for this member. */
  readonly rebalanceMs: number;
  readonly protocolType: string;
  /** In the order of preference. */
  readonly protocols: readonly Protocol[];
}

/** The generation that a member has joined. */
export interface Joined {
  readonly generation: number;
  readonly protocolType: string;
  readonly protocol: string;
  readonly leaderId: string;
  readonly memberId: string;
  readonly skipsAssignment: boolean;
  /** Empty unless the member leads the group. */
  readonly members: readonly (Identity & { readonly metadata: Uint8Array })[];
}

/** A member's request for its assignment. The group's leader brings those of all members. */
export interface SyncRequest extends Caller {
  readonly protocolType: string | undefined;
  readonly protocol: string | undefined;
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[];
}

/** A member's assignment in the present generation. */
export interface Synced {
  readonly protocolType: string;
  readonly protocol: string;
  readonly assignment: Uint8Array;
}

/** A member, as listings show it. */
export interface MemberView extends Identity {
  readonly clientId: string;
  readonly clientHost: string;
  readonly user?: string | undefined;
  readonly used?: string | undefined;
  readonly sessionMs: number;
  /** When its session ends, unless it waits for an answer. */
  readonly deadlineMs: number;
  /** Undefined: its subscription cannot be read. */
  readonly topics: ReadonlySet<string> | undefined;
  readonly metadata: Uint8Array;
  /** That of the last completed rebalance. */
  readonly assignment: Uint8Array;
}

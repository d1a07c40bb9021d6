// Kafka's error numbers, and which of them stands for each of the node's refusals.

import type { ErrorCode, Refusal } from "../model/errors.ts";

/** Kafka's error numbers. */
export const CODE = {
  unknownServerError: -1,
  none: 0,
  offsetOutOfRange: 1,
  corruptMessage: 2,
  unknownTopicOrPartition: 3,
  leaderNotAvailable: 5,
  notLeader: 6,
  requestTimedOut: 7,
  messageTooLarge: 10,
  offsetMetadataTooLarge: 12,
  coordinatorLoading: 14,
  coordinatorNotAvailable: 15,
  notCoordinator: 16,
  invalidTopic: 17,
  notEnoughReplicas: 19,
  invalidRequiredAcks: 21,
  illegalGeneration: 22,
  inconsistentGroupProtocol: 23,
  invalidGroupId: 24,
  unknownMemberId: 25,
  invalidSessionTimeout: 26,
  rebalanceInProgress: 27,
  invalidCommitOffsetSize: 28,
  topicAuthorizationFailed: 29,
  groupAuthorizationFailed: 30,
  clusterAuthorizationFailed: 31,
  invalidTimestamp: 32,
  unsupportedSaslMechanism: 33,
  illegalSaslState: 34,
  unsupportedVersion: 35,
  topicAlreadyExists: 36,
  invalidPartitions: 37,
  invalidReplicationFactor: 38,
  invalidReplicaAssignment: 39,
  invalidConfig: 40,
  notController: 41,
  invalidRequest: 42,
  unsupportedForMessageFormat: 43,
  policyViolation: 44,
  outOfOrderSequence: 45,
  invalidProducerEpoch: 47,
  invalidTransactionState: 48,
  invalidProducerIdMapping: 49,
  invalidTransactionTimeout: 50,
  transactionalIdAuthorizationFailed: 53,
  securityDisabled: 54,
  operationNotAttempted: 55,
  storageError: 56,
  saslAuthenticationFailed: 58,
  unknownProducerId: 59,
  nonEmptyGroup: 68,
  groupIdNotFound: 69,
  fetchSessionIdNotFound: 70,
  fencedLeaderEpoch: 74,
  unknownLeaderEpoch: 75,
  unsupportedCompressionType: 76,
  memberIdRequired: 79,
  groupMaxSizeReached: 81,
  fencedInstanceId: 82,
  electionNotNeeded: 84,
  noReassignmentInProgress: 85,
  groupSubscribedToTopic: 86,
  invalidRecord: 87,
  unstableOffsetCommit: 88,
  producerFenced: 90,
  resourceNotFound: 91,
  unknownTopicId: 100,
  transactionalIdNotFound: 105,
} as const;

/** Stands for the error with which a client looks for the leader again, which depends on the kind of request. */
const ELSEWHERE = Number.MAX_SAFE_INTEGER;

const OF_REFUSAL: Partial<Record<ErrorCode, number>> = {
  redirect_to_leader: ELSEWHERE,
  not_leader: ELSEWHERE,
  not_ready: ELSEWHERE,
  no_quorum: CODE.notEnoughReplicas,
  timeout: CODE.requestTimedOut,
  overloaded: CODE.requestTimedOut,
  change_in_progress: CODE.requestTimedOut,
  topic_not_found: CODE.unknownTopicOrPartition,
  partition_not_found: CODE.unknownTopicOrPartition,
  topic_exists: CODE.topicAlreadyExists,
  forbidden: CODE.topicAuthorizationFailed,
  invalid_parameter: CODE.invalidRequest,
  limit_exceeded: CODE.policyViolation,
  payload_too_large: CODE.messageTooLarge,
  wrong_group_mode: CODE.inconsistentGroupProtocol,
  out_of_sequence: CODE.outOfOrderSequence,
  stale_epoch: CODE.invalidProducerEpoch,
  event_time_ahead: CODE.invalidTimestamp,
  event_time_behind: CODE.invalidTimestamp,
  disk_full: CODE.storageError,
  records_damaged: CODE.storageError,
  records_missing: CODE.storageError,
  bucket_unavailable: CODE.storageError,
};

/**
 * Kafka's error for a refusal.
 * @param elsewhere The error for a node that does not lead: `notLeader`, `notCoordinator` or `notController`.
 */
export function codeOf({ code }: Refusal, elsewhere: number = CODE.notLeader): number {
  const found = OF_REFUSAL[code] ?? CODE.unknownServerError;
  return found === ELSEWHERE ? elsewhere : found;
}

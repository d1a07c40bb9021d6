// What every listener of a node needs, whatever its protocol: access, budgets of memory and time, the completion of writes, and
// the rules of fetching, leasing and creating topics. It calls the broker, and knows no protocol. `wiring` creates it.
//
// DESIGN.md explains how a node controls its memory.

export {
  type Account,
  Admission,
  type SizedTopic,
  tooLarge,
  valueBytesMaxOf,
} from "./admission.ts";
export { Alarms } from "./alarms.ts";
export { Audit } from "./audit.ts";
export { Authority, type LimiterStates, tokenOf } from "./auth.ts";
export { type Browsed, browse, endOf, isAtStart, type Position } from "./browse.ts";
export { Budget, overloaded } from "./budget.ts";
export { ColdPartitions } from "./cold-partitions.ts";
export { Completions, WAITER_BITS, type WriteOwner } from "./completions.ts";
export { newestDeadJobs } from "./dead-jobs.ts";
export type { ServingDependencies } from "./dependencies.ts";
export { FairPage, type PagePart, type PageVisitor } from "./fair-page.ts";
export { type Fetched, fetchRecords } from "./fetch.ts";
export {
  Grant,
  groupRefusal,
  nameRefusal,
  namespaceRefusal,
  nodeRefusal,
  PUBLIC_GRANT,
  refusalOf,
  rightRefusal,
  topicRefusal,
  waitMsOf,
} from "./grant.ts";
export { tokenRights } from "./holders.ts";
export { type HookCounts, type HookFault, Hooks } from "./hooks.ts";
export { searchJobs } from "./job-search.ts";
export { type LeaseRequest, type LeaseVisitor, leaseMessages } from "./lease.ts";
export type { ClientSignal, Subscribe } from "./long-polls.ts";
export {
  hasLost,
  type LostReader,
  type LostReaders,
  mayHaveLost,
  type ReadStart,
} from "./lost-records.ts";
export { LARGE_BYTES, MemoryGate, SLIGHT_BYTES } from "./memory-gate.ts";
export { OidcTokens, type Verified } from "./oidc-tokens.ts";
export type { Claim, Permit, Use } from "./permits.ts";
export {
  Overtaken,
  outcomeOf,
  type PinnedSet,
  PinnedTopic,
  resultOf,
  type SetRead,
} from "./pinned-topic.ts";
export {
  type PollClass,
  type ReaderClass,
  readerClassFor,
  readerClassOf,
} from "./poll-scheduler.ts";
export { readChunk } from "./query-records.ts";
export { setQueue } from "./queue-creation.ts";
export { limitRanges } from "./range-limits.ts";
export { localTimeAt, sinceOf, timeAt } from "./record-times.ts";
export { Refusals, type RefusedWrites, type Trouble } from "./refusals.ts";
export type { ReplyReservation } from "./reply-memory.ts";
export { type NodeListener, Serving } from "./serving.ts";
export { looksExpired } from "./signed-tokens.ts";
export { currentStep, inStep, NotReadmitted, outsideStep, type Step } from "./step.ts";
export {
  createOnDemand,
  findReadable,
  findTopic,
  holdTopic,
  newTopicDefaults,
  noTopic,
  partitionsOf,
  readGate,
  readinessOf,
  recordsGate,
  shapeRefusal,
  type TopicShape,
  whyNotCreated,
  writableTopic,
} from "./topic-access.ts";
export { TopicTraffic, Traffic } from "./traffic.ts";
export { abortRefusal, viewerOf } from "./transaction-rights.ts";
export { WaitingLine } from "./waiting-line.ts";
export { notConfirmed, WriteDeadlines } from "./write-deadlines.ts";

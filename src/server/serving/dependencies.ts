// The shared parts of a node, as the rules of this module and the listeners see them.

import type { Config } from "../../base/config/mod.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import type { QueryProcesses } from "../../query/runner/mod.ts";
import type { Admission } from "./admission.ts";
import type { Alarms } from "./alarms.ts";
import type { Audit } from "./audit.ts";
import type { Authority } from "./auth.ts";
import type { Budget } from "./budget.ts";
import type { Completions } from "./completions.ts";
import type { Hooks } from "./hooks.ts";
import type { Lifecycle } from "./lifecycle.ts";
import type { LongPolls } from "./long-polls.ts";
import type { LostReaders } from "./lost-records.ts";
import type { MemoryGate } from "./memory-gate.ts";
import type { Permits } from "./permits.ts";
import type { PollScheduler } from "./poll-scheduler.ts";
import type { ReadScheduler } from "./read-scheduler.ts";
import type { Refusals } from "./refusals.ts";
import type { ReplyMemory } from "./reply-memory.ts";
import type { Traffic } from "./traffic.ts";
import type { WriteDeadlines } from "./write-deadlines.ts";

/** What the rules of this module need of a node. */
export interface ServingDependencies {
  readonly config: Config;
  /** Undefined while the node's log is not open: before it has joined its cluster, and during a re-sync. Timers and callbacks use this. */
  readonly liveBroker: Broker | undefined;
  /** The broker for a request. Without one it throws `Overtaken`, which each listener answers in one place. */
  readonly broker: Broker;
  /** Like `Broker.writeGate`, and it also refuses without a broker. */
  readonly writeGate: () => Refusal | undefined;
  readonly authority: Authority;
  readonly audit: Audit;
  readonly hooks: Hooks;
  readonly refusals: Refusals;
  readonly lostReaders: LostReaders;
  /** The scopes of the tokens, with their shares of the node's tables and budgets. */
  readonly shares: Shares;
  readonly alarms: Alarms;
  readonly admission: Admission;
  readonly memoryGate: MemoryGate;
  readonly replyMemory: ReplyMemory;
  readonly completions: Completions;
  readonly deadlines: WriteDeadlines;
  readonly lifecycle: Lifecycle;
  readonly longPolls: LongPolls;
  readonly permits: Permits;
  readonly pollScheduler: PollScheduler;
  readonly reading: ReadScheduler;
  readonly traffic: Traffic;
  /** The processes that run queries, joins and SQL statements. */
  readonly queries: QueryProcesses;
  /** Counts those that run, or wait for a process. */
  readonly runningQueries: Budget;
}

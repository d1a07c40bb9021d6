// Creates what the listeners of a node share, and ends it when the node stops.

import { type Config, type Holder, holdersOf, limits, poolSizeOf } from "../../base/config/mod.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { MemoryPool } from "../../base/model/memory-pool.ts";
import { Shares } from "../../base/model/shares.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import type { QueryProcesses } from "../../query/runner/mod.ts";
import { Admission } from "./admission.ts";
import { Alarms } from "./alarms.ts";
import { Audit } from "./audit.ts";
import { Authority } from "./auth.ts";
import { Budget } from "./budget.ts";
import { Completions } from "./completions.ts";
import type { ServingDependencies } from "./dependencies.ts";
import { Hooks } from "./hooks.ts";
import { Lifecycle } from "./lifecycle.ts";
import { LongPolls } from "./long-polls.ts";
import { LostReaders } from "./lost-records.ts";
import { MemoryGate } from "./memory-gate.ts";
import { OidcIssuer } from "./oidc-issuer.ts";
import { Permits } from "./permits.ts";
import { Overtaken } from "./pinned-topic.ts";
import { PollScheduler } from "./poll-scheduler.ts";
import { ReadScheduler } from "./read-scheduler.ts";
import { Refusals } from "./refusals.ts";
import { ReplyMemory } from "./reply-memory.ts";
import { Traffic } from "./traffic.ts";
import { WriteDeadlines } from "./write-deadlines.ts";

/** Serves the clients of one protocol. */
export interface NodeListener {
  /**
   * Starts listening.
   * @returns the address, with the actual port when the configured port is 0.
   * @throws FatalError when it cannot listen.
   */
  start(): Promise<{ readonly port: number; readonly url: string }>;
  /** Called regularly. */
  tick(): void;
  /** Uses a new certificate for all new connections. False: this system cannot do that, and the node must be restarted. */
  renewTls(tls: { readonly cert: string; readonly key: string }): boolean | Promise<boolean>;
  /** Answers all submitted writes with the outcome known so far. */
  endWrites(): void;
  /** Stops accepting connections. Resolves when all requests in flight are answered; at once if `isForced`. */
  stop(isForced: boolean): Promise<void>;
}

/**
 * Milliseconds after which a stopping node answers the writes that are still not committed, while the connections are still
 * open.
 */
const STOP_WRITES_MS = limits.STOP_GRACE_MS / 2;

const NO_LOG = refuse("not_ready", "The node waits for its peers");

/** The tokens, budgets, timers and schedulers of one node. */
export class Serving implements ServingDependencies {
  readonly config: Config;
  liveBroker: Broker | undefined;
  authority: Authority;
  /** Undefined without OpenID Connect. */
  readonly issuer: OidcIssuer | undefined;
  readonly audit: Audit;
  readonly hooks: Hooks;
  readonly refusals: Refusals;
  readonly lostReaders = new LostReaders(() => this.liveBroker);
  readonly shares: Shares;
  readonly alarms = new Alarms();
  readonly admission: Admission;
  readonly memoryGate: MemoryGate;
  readonly replyMemory: ReplyMemory;
  readonly completions = new Completions();
  readonly deadlines: WriteDeadlines;
  readonly lifecycle = new Lifecycle();
  readonly pollScheduler = new PollScheduler();
  readonly longPolls: LongPolls;
  readonly permits: Permits = new Permits(this);
  readonly reading = new ReadScheduler(() => this.completions.waitingWrites > 0);
  readonly traffic = new Traffic();
  readonly queries: QueryProcesses;
  readonly runningQueries: Budget;

  /** The query processes come from outside, so that HTTP threads can import this module without loading them. */
  constructor(config: Config, queries: QueryProcesses, logger: Logger) {
    this.queries = queries;
    this.config = config;
    this.shares = new Shares([], new MemoryPool(poolSizeOf(config)));
    this.runningQueries = new Budget(this.shares, {
      name: "queries",
      max: limits.STREAM_REQUESTS_MAX,
      isRolling: true,
    });
    this.issuer = config.oidc && new OidcIssuer(config.oidc, config.dataDir, logger);
    this.authority = new Authority(holdersOf(config), undefined, [], this.issuer?.tokens);
    this.audit = new Audit(logger, this.alarms);
    this.hooks = new Hooks(config.hooks);
    this.refusals = new Refusals(() => this.liveBroker, logger.component("access"));
    this.shares.configure(this.authority.sharers);
    this.longPolls = new LongPolls(this, config);
    this.memoryGate = new MemoryGate(config, this.shares);
    this.admission = new Admission(config, this.shares, this.memoryGate);
    this.replyMemory = new ReplyMemory(config.inflightBytesMax, this);
    this.deadlines = new WriteDeadlines(this.alarms, config.writeTimeoutMs);
    this.traffic.exists = (topicId) => this.liveBroker?.topicById(topicId) !== undefined;
  }

  get broker(): Broker {
    if (this.liveBroker === undefined) throw new Overtaken(NO_LOG);
    return this.liveBroker;
  }

  readonly writeGate = (): Refusal | undefined =>
    this.liveBroker === undefined ? NO_LOG : this.liveBroker.writeGate();

  /** Replaces the tokens and users that the node accepts, and ends the waits that lose their right. */
  useTokens(holders: readonly Holder[]): void {
    this.authority = new Authority(holders, this.authority);
    this.shares.configure(this.authority.sharers);
    this.permits.review();
  }

  /** Accepts no more connections, waits a limited time for requests in flight, then closes all connections. */
  async stop(listeners: readonly NodeListener[]): Promise<void> {
    this.lifecycle.stop();
    this.queries.stop();
    this.issuer?.stop();
    const graceful = Promise.all(listeners.map((listener) => listener.stop(false)));
    const late = Promise.withResolvers<void>();
    const cancels = [
      this.alarms.after(limits.STOP_GRACE_MS, late.resolve),
      this.alarms.after(STOP_WRITES_MS, () => {
        for (const listener of listeners) listener.endWrites();
        this.deadlines.endAll();
      }),
    ];
    await Promise.race([graceful, late.promise]);
    for (const cancel of cancels) cancel();
    await Promise.all(listeners.map((listener) => listener.stop(true)));
    this.alarms.stop();
  }
}

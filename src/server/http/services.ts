// The dependencies of all HTTP routes, passed once at start.

import type { Result } from "../../base/lib/result.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Broker, NodeProbe } from "../../engine/broker/mod.ts";
import type { Monitor } from "../monitor/mod.ts";
import type { ServingDependencies } from "../serving/mod.ts";
import type { BodyServices } from "./body/read-body.ts";
import type { ErrorReplies } from "./errors.ts";
import type { Forwarder } from "./forward/forwarder.ts";
import type { Rerouter } from "./forward/rerouter.ts";
import type { PeerAccount } from "./peer-account.ts";
import type { FeedServices } from "./reply/feed.ts";
import type { HttpStats } from "./stats.ts";
import type { Waiters } from "./waiters.ts";

/** The broker methods for writes of records and keys. An HTTP thread forwards these writes to the main thread. */
export type WriteBroker = Pick<
  Broker,
  "topic" | "produce" | "writeKey" | "readBarrier" | "createTopic"
>;

/** The dependencies of the routes that write records and keys. */
export type WriteServices = Pick<
  HttpServices,
  | "config"
  | "logger"
  | "alarms"
  | "admission"
  | "arrivals"
  | "memoryGate"
  | "authority"
  | "audit"
  | "errors"
  | "peerAccount"
  | "rerouter"
  | "sendContinue"
  | "stats"
  | "traffic"
  | "waiters"
  | "deadlines"
  | "writeGate"
> & { readonly broker: WriteBroker };

/** The dependencies of the checks that all routes share, and of reading a JSON body. */
export interface RouteServices
  extends BodyServices,
    Pick<
      HttpServices,
      "config" | "logger" | "authority" | "audit" | "errors" | "rerouter" | "stats" | "writeGate"
    > {
  readonly broker: {
    readBarrier(timeoutMs: number): Promise<Result<unknown, Refusal>>;
  };
}

/** Whose metrics a scrape shows. */
export type MetricsKind = "node" | "cluster";

/** The objects that all HTTP routes share. */
export interface HttpServices extends ServingDependencies, BodyServices, FeedServices {
  readonly logger: Logger;
  readonly version: string;
  /** Renders the Prometheus text of the node's metrics or of the cluster's, part by part. */
  readonly metricsOf: (kind: MetricsKind) => AsyncIterable<string>;
  /** What replication knows about the other nodes; undefined while the node has no log. */
  readonly peers?: () => ReturnType<NodeProbe["cluster"]>["peers"] | undefined;
  readonly monitor: Monitor;
  readonly errors: ErrorReplies;
  readonly peerAccount: PeerAccount;
  /** Forwards writes to the leader. Undefined on a single node. */
  readonly forwarder: Forwarder | undefined;
  /** Undefined on a single node. That of an HTTP thread passes the request to the main thread. */
  readonly rerouter: Pick<Rerouter, "keep" | "send"> | undefined;
  readonly stats: HttpStats;
  readonly waiters: Waiters;
  /** Disables the idle timeout for the connection of a request. */
  readonly keepOpen: (request: Request) => void;
}

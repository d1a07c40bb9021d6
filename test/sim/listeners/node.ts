// The listeners of one simulated process: HTTP's routes and Kafka's connections on the parts that they share, without sockets.

import type { Socket } from "bun";
import { type Config, type KafkaConfig, loadConfig } from "../../../src/base/config/mod.ts";
import { fail } from "../../../src/base/lib/result.ts";
import { type Logger, silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import { LoopTrace } from "../../../src/base/lib/runtime/loop-trace.ts";
import { refuse } from "../../../src/base/model/errors.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { QueryProcesses } from "../../../src/query/runner/mod.ts";
import { Arrivals } from "../../../src/server/http/body/arrivals.ts";
import { ErrorReplies } from "../../../src/server/http/errors.ts";
import type { Route } from "../../../src/server/http/route.ts";
import { allRoutes } from "../../../src/server/http/routes.ts";
import { HttpStats } from "../../../src/server/http/stats.ts";
import { Waiters } from "../../../src/server/http/waiters.ts";
import { Connection } from "../../../src/server/kafka/connection.ts";
import { KafkaListener } from "../../../src/server/kafka/mod.ts";
import { Monitor } from "../../../src/server/monitor/mod.ts";
import { Serving } from "../../../src/server/serving/mod.ts";
import { TOPICS } from "./values.ts";

/** The configuration of a simulated node's listeners. */
export function configOf(settings: Readonly<Record<string, string>>): Config {
  const env = {
    RF_HA_ENABLED: "1",
    RF_HA_NODE_ID: "n1",
    RF_HA_NODES: "n1:n1:7000,n2:n2:7000,n3:n3:7000",
    RF_HA_INSECURE: "1",
    RF_HA_WRITES: "redirect",
    RF_KAFKA_ADDR: "127.0.0.1:9092",
    ...settings,
  };
  const loaded = loadConfig({ argv: [], env, readFile: () => undefined });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  return loaded.value.config;
}

/** A child process does not follow a seed. So a query gets as far as opening its topics, and then finds no free process. */
const NO_PROCESSES: Pick<QueryProcesses, "run"> = {
  run: async ({ host }) => {
    await host.tables(TOPICS);
    return fail(refuse("overloaded"));
  },
};

/** What a Kafka client learns from its connection. */
export interface KafkaClient {
  receive(frames: Buffer): void;
  closed(): void;
}

/** The listeners of a node, from its start until it is killed. */
export class Listeners {
  readonly id: string;
  readonly serving: Serving;
  readonly routes: readonly Route[];
  isAlive = true;
  readonly #kafka: KafkaListener;
  readonly #monitor: Monitor;
  readonly #connections = new Set<Connection>();
  readonly #restingFeeds = new Map();
  #broker: Broker | undefined;

  /** @param onFailure Gets the errors that a handler has thrown. */
  constructor(id: string, config: Config, onFailure: (error: unknown) => void) {
    this.id = id;
    const die = (error: unknown): void => void (this.isAlive && onFailure(error));
    const logger: Logger = {
      ...silentLogger,
      error: (event, fields) => die(new Error(`${id} logs ${event}: ${fields?.["error"]}`)),
      component: () => logger,
    };
    const serving = new Serving(config, NO_PROCESSES as QueryProcesses, logger);
    const errors = new ErrorReplies(config.docsUrl, config.cluster?.redirectStatus);
    this.serving = serving;
    this.#monitor = new Monitor({
      broker: () => this.#broker,
      traffic: serving.traffic,
      resources: () => ({ diskBytes: 0, memoryBytes: 0, memoryBytesMax: config.memoryBytes }),
    });
    this.routes = allRoutes({
      ...serving,
      get liveBroker() {
        return serving.liveBroker;
      },
      get broker() {
        return serving.broker;
      },
      logger,
      errors,
      version: "0.0.0",
      monitor: this.#monitor,
      async *metricsOf() {},
      forwarder: undefined,
      restingFeeds: this.#restingFeeds,
      stats: new HttpStats(new LoopTrace()),
      waiters: new Waiters({ ...serving, errors }),
      arrivals: new Arrivals({ ...serving, keepAlive: () => undefined, hasValidToken: () => true }),
      sendContinue: () => undefined,
      keepOpen: () => undefined,
    });
    const parts = { logger, connectionsMax: () => 20_000, die };
    this.#kafka = new KafkaListener(serving, config.kafka as KafkaConfig, parts);
  }

  get sink(): Serving["completions"] {
    return this.serving.completions;
  }

  get shares(): Serving["shares"] {
    return this.serving.shares;
  }

  use(broker: Broker | undefined): void {
    this.#broker = broker;
    this.serving.liveBroker = broker;
  }

  /** Does what the program does at each tick, besides the node's own work. */
  tick(): void {
    const nowMs = performance.now();
    this.#broker?.kafkaBrokers.advertise({ host: this.id, port: 9092 });
    this.#kafka.tick();
    for (const connection of this.#connections) connection.check(nowMs);
    this.#monitor.tick(nowMs, Date.now());
    this.#broker?.retentionPass.tick(nowMs);
  }

  /** Opens a connection for Kafka's protocol. */
  connect(client: KafkaClient): Connection {
    const end = (): void => {
      this.#connections.delete(connection);
      client.closed();
    };
    let unread = Buffer.alloc(0);
    const write = (bytes: Uint8Array): number => {
      // A reply may take several writes, and a client reads whole frames.
      unread = Buffer.concat([unread, bytes]);
      let whole = 0;
      while (whole + 4 <= unread.length && whole + 4 + unread.readInt32BE(whole) <= unread.length)
        whole += 4 + unread.readInt32BE(whole);
      const frames = unread.subarray(0, whole);
      unread = unread.subarray(whole);
      if (whole > 0) client.receive(frames);
      return bytes.length;
    };
    const nothing = (): void => undefined;
    const socket = {
      remoteAddress: "client",
      write,
      end,
      terminate: end,
      pause: nothing,
      resume: nothing,
    };
    const connection = new Connection(socket as unknown as Socket<unknown>, this.#kafka);
    this.#connections.add(connection);
    return connection;
  }

  /** What requests still hold. All is 0 once they have ended. */
  held(): Readonly<Record<string, number>> {
    const { admission, replyMemory, completions, deadlines, longPolls } = this.serving;
    return {
      "bytes of requests": admission.bytes,
      "bytes of replies": replyMemory.bytes,
      "waiting writes": completions.waitingWrites + deadlines.size,
      "long polls": longPolls.polls,
      streams: longPolls.streams,
      feeds: this.#restingFeeds.size,
    };
  }

  kill(): void {
    this.isAlive = false;
    this.use(undefined);
    this.serving.alarms.stop();
    void this.#kafka.stop(true);
  }
}

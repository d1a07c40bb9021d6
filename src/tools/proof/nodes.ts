// The nodes under test: a single node, or a cluster on its own loopback addresses.

import { Client } from "./client.ts";
import { type NodeProcess, type NodeSettings, startNode } from "./node-process.ts";
import { waitUntil } from "./patience.ts";
import type { StateReport } from "./report.ts";
import type { Scratch } from "./scratch.ts";

const SAME_MS_MAX = 60_000;
const STABLE_PAUSE_MS = 20;

/** The nodes get small segments, so that even a short crash test fills several, and a kill can hit any step of a segment rollover. */
const SETTINGS: Readonly<Record<string, string>> = {
  RF_SEGMENT_BYTES: "1048576",
  RF_BODY_BYTES_MAX: "524288",
  RF_RECORD_BYTES_MAX: "262144",
  RF_LOG_LEVEL: "info",
};

/** How many nodes a crash test starts, and with which program, token and directory. */
export interface NodesOptions {
  readonly count: number;
  readonly program: readonly string[];
  /** Environment variables for every node. The crash test adds the node's Ayder settings to them. */
  readonly env: Readonly<Record<string, string>>;
  readonly token: string;
  readonly scratch: Scratch;
  /** Called when a node ends without having been killed by the test. */
  readonly ended: (reason: string) => void;
}

/** One node of a crash test. The object stays the same when the process is killed and restarted. */
export class ProvedNode {
  readonly id: string;
  readonly #settings: NodeSettings;
  readonly #ended: (reason: string) => void;
  #process: NodeProcess | undefined;
  #isWanted = false;

  constructor(id: string, settings: NodeSettings, ended: (reason: string) => void) {
    this.id = id;
    this.#settings = settings;
    this.#ended = ended;
  }

  /** Base URL of the node; undefined while it is not serving. */
  get url(): string | undefined {
    return this.#isWanted ? this.#process?.url : undefined;
  }

  start(): void {
    const started = startNode(this.#settings);
    this.#process = started;
    this.#isWanted = true;
    started.exited.then(
      () => {
        if (this.#isWanted && this.#process === started)
          this.#ended(`${this.id} ended unexpectedly. Its last log line: ${started.lastWords}`);
      },
      (error: unknown) => this.#ended(String(error)),
    );
  }

  /** Waits until the node is ready. */
  async ready(signal: AbortSignal): Promise<void> {
    await this.#process?.ready(signal);
  }

  /** Kills the node's process with SIGKILL. `gone` waits for the exit. */
  kill(): void {
    this.#isWanted = false;
    this.#process?.kill();
  }

  /** Resolves when the node's process has exited. */
  async gone(): Promise<void> {
    await this.#process?.exited;
  }
}

/** All nodes of a crash test. Disposing of them kills all processes. */
export class Nodes implements AsyncDisposable {
  readonly all: readonly ProvedNode[];
  readonly #token: string;

  constructor(options: NodesOptions) {
    const { count, program, env, token, scratch, ended } = options;
    this.#token = token;
    const ids = Array.from({ length: count }, (_, i) => `node${i + 1}`);
    // Each node gets a random loopback address of its own, so that a free port is still free when the node opens it.
    const block = `127.${randomByte()}.${randomByte()}`;
    const hosts = ids.map((_, i) => (count === 1 ? "127.0.0.1" : `${block}.${i + 1}`));
    const list = ids.map((id, i) => `${id}:${hosts[i]}:${freePort(hosts[i] ?? "")}:100`).join(",");
    this.all = ids.map((id, i) => {
      const cluster = { RF_HA_ENABLED: "1", RF_HA_NODES: list, RF_HA_NODE_ID: id };
      return new ProvedNode(
        id,
        {
          program,
          dataDir: scratch.directory(id),
          env: {
            ...env,
            ...SETTINGS,
            RF_HTTP_ADDR: `${hosts[i]}:0`,
            RF_BEARER_TOKENS: token,
            ...(count > 1 && cluster),
            ...(count > 1 && i === 0 && { RF_HA_BOOTSTRAP_LEADER: "1" }),
          },
        },
        ended,
      );
    });
  }

  /** Base URLs of the nodes that are serving. */
  get urls(): readonly string[] {
    return this.all.flatMap(({ url }) => (url === undefined ? [] : [url]));
  }

  /** Starts all nodes and waits until each is ready. */
  async start(signal: AbortSignal): Promise<void> {
    for (const node of this.all) node.start();
    await Promise.all(this.all.map((node) => node.ready(signal)));
  }

  /** Finds the node that serves at this base URL. */
  at(url: string): ProvedNode | undefined {
    return this.all.find((node) => node.url === url);
  }

  /** Waits until all nodes have the same applied index, and returns their state hashes. */
  async states(signal: AbortSignal): Promise<readonly StateReport[]> {
    return await waitUntil(
      "all nodes have applied the same",
      async () => {
        const shown: StateReport[] = [];
        for (const { id, url } of this.all) {
          if (url === undefined) return undefined;
          using client = new Client(url, this.#token);
          const state = await client.stateHash();
          if (state === undefined) return undefined;
          shown.push({ node: id, applied_index: state.index, hash: state.hash });
        }
        const [first] = shown;
        if (shown.every(({ applied_index: index }) => index === first?.applied_index)) return shown;
        await Bun.sleep(STABLE_PAUSE_MS);
        return undefined;
      },
      { boundMs: SAME_MS_MAX, signal },
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.all) node.kill();
    await Promise.all(this.all.map((node) => node.gone()));
  }
}

const randomByte = (): number => 1 + Math.floor(Math.random() * 253);

/**
 * A free port on an address that no other program uses. It is outside the range from which the kernel takes ports for
 * outgoing connections and for listeners without a port.
 */
function freePort(host: string): number {
  for (let triesLeft = 100; ; triesLeft--) {
    const port = 10_000 + Math.floor(Math.random() * 22_000);
    try {
      using _listener = Bun.listen({ hostname: host, port, socket: { data: () => undefined } });
      return port;
    } catch (error) {
      // Listening failed: the port is in use, or the loopback address cannot be used.
      if (triesLeft === 0) throw error;
    }
  }
}

// The logs that speak HTTP: how each is started, written and read. All of them fsync before they acknowledge a write.

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { freePorts } from "../../test/support/process/network.ts";
import { scratchDirectory, startProcess } from "../load/servers.ts";
import { type Ask, countReply, inBatches, send } from "../load/wire.ts";

/** How a stream of the Durable Streams protocol takes its records. Only in `json` does the server know where one ends. */
export type Format = "bytes" | "lines" | "json" | "text";

/** A sequence of records. */
export interface Stream {
  append(values: readonly string[]): Omit<Ask, "port">;
  /** Opens a stream of events at its end. */
  readonly follow: Omit<Ask, "port">;
  /** Reads all records. @returns the requests that it took, each with its records and its size. */
  read(port: number): Promise<Ask[]>;
}

/** The command of a node. `ports` has two for each node: that for clients, and a second one. */
type Launch = (node: number, ports: readonly Ports[], directory: string) => Promise<string[]>;
type Ports = readonly [client: number, other: number];

export interface System {
  readonly name: string;
  readonly isReplicated: boolean;
  /** Whether one stream's `read` returns the records of all that were created with it. */
  readonly sharesStreams: boolean;
  readonly launch: Launch;
  /** Succeeds once a node can serve. */
  readonly probe: Omit<Ask, "port">;
  create(port: number, count: number, format: Format): Promise<Stream[]>;
}

const EVENTS = { accept: "text/event-stream" };
const TOKEN = { authorization: "Bearer dev" };
const KEYED_PARTITIONS = 8;
const URSULA_GROUPS = 16;

/** Many streams are the keys of one topic. */
export const ayder = (binary: string): System => ({
  name: "Ayder",
  isReplicated: true,
  sharesStreams: true,
  probe: { path: "/ready" },
  async launch(node, ports, directory) {
    const address = `127.0.0.1:${ports[node]![0]}`;
    const cluster = [
      "RF_HA_ENABLED=1",
      `RF_HA_NODE_ID=n${node}`,
      `RF_HA_NODES=${ports.map(([, peer], i) => `n${i}:127.0.0.1:${peer}`).join()}`,
      `RF_HTTP_ADVERTISE=${address}`,
      // Three nodes and the load can starve each other on a small machine.
      "RF_HA_ELECTION_TIMEOUT_MS=2000",
    ];
    const words = [resolve(binary), "--http", address, "--data", join(directory, "data")];
    return ports.length > 1 ? [...cluster, ...words] : words;
  },
  async create(port, count) {
    const body = JSON.stringify({ name: "bench", partitions: count > 1 ? KEYED_PARTITIONS : 1 });
    await send({ port, path: "/broker/topics", headers: TOKEN, body });
    return Array.from({ length: count }, (_, number) => ({
      append(values) {
        const single = count > 1 ? `produce?key=stream-${number}` : "produce";
        const path = `/broker/topics/bench/${values.length > 1 ? "produce-ndjson" : single}`;
        return { path, headers: TOKEN, body: values.join("\n"), records: values.length };
      },
      follow: { path: "/broker/tail/bench", headers: { ...TOKEN, ...EVENTS } },
      async read(port) {
        const ask = { port, path: "/broker/tail/bench?until=end&encoding=raw", headers: TOKEN };
        const { records, bytes } = await countReply(await send(ask));
        return [{ ...ask, records, replyBytes: bytes }];
      },
    }));
  },
});

const FORMATS: Readonly<Record<Format, readonly [string, (values: readonly string[]) => string]>> =
  {
    bytes: ["application/octet-stream", (values) => values.join("")],
    lines: ["application/octet-stream", (values) => `${values.join("\n")}\n`],
    json: ["application/json", (values) => `[${values.join()}]`],
    text: ["text/plain", (values) => values.join("\n")],
  };

async function readPages(port: number, stream: string): Promise<Ask[]> {
  const pages: Ask[] = [];
  for (let offset: string | null = "-1"; offset !== null; ) {
    const path: string = `${stream}?offset=${offset}`;
    const reply = await send({ port, path });
    const { records, bytes } = await countReply(reply);
    pages.push({ port, path, records, replyBytes: bytes });
    const isLast = bytes === 0 || reply.headers.has("stream-up-to-date");
    offset = isLast ? null : reply.headers.get("stream-next-offset");
  }
  return pages;
}

/** Both rivals speak the Durable Streams protocol. */
async function createStreams(port: number, count: number, format: Format): Promise<Stream[]> {
  const [type, bodyOf] = FORMATS[format];
  const headers = { "content-type": type };
  const paths = Array.from({ length: count }, (_, number) => `/bench/stream-${number}`);
  await inBatches(paths, (path) => whenLed(() => send({ port, path, method: "PUT", headers })));
  return paths.map((path) => ({
    append: (values) => ({ path, headers, body: bodyOf(values), records: values.length }),
    follow: { path: `${path}?offset=now&live=sse`, headers: EVENTS },
    read: (port) => readPages(port, path),
  }));
}

const durableStreams = (binary: string): System => ({
  name: "Durable Streams",
  isReplicated: false,
  sharesStreams: false,
  probe: { path: "/bench/probe", method: "PUT", headers: { "content-type": "text/plain" } },
  launch: async (node, ports, directory) => [
    ...[binary, "--host", "127.0.0.1", "--port", `${ports[node]![0]}`],
    ...["--data-dir", join(directory, "data"), "--durability", "wal"],
  ],
  create: createStreams,
});

/** Without a bucket, Ursula keeps its records in memory and refuses more than 64 MiB in a group, unless these limits are lifted. */
const ursulaSettings = (node: number, ports: readonly Ports[], directory: string): string => `
[server]
listen = "127.0.0.1:${ports[node]![0]}"
admin_listen = "127.0.0.1:${ports[node]![1]}"
cluster_id = "bench"
[raft]
node_id = ${node + 1}
group_count = ${URSULA_GROUPS}
[raft.wal]
path = "${join(directory, "data")}"
fsync = "always"
[storage.cold]
max_hot_size_per_group = "0"
[governance.cold_health]
hot_size_high = "64GiB"
${ports.map(([port], i) => `[[raft.peers]]\nnode_id = ${i + 1}\nurl = "http://127.0.0.1:${port}"`).join("\n")}
`;

const ursula = (binary: string): System => ({
  name: "Ursula",
  isReplicated: true,
  sharesStreams: false,
  probe: { path: "/bench", method: "PUT" },
  async launch(node, ports, directory) {
    const file = join(directory, "config.toml");
    await Bun.write(file, ursulaSettings(node, ports, directory));
    return [binary, "server", "--config", file];
  },
  create: createStreams,
});

/** The rivals whose binaries exist. Prints a line for each of the others. */
export function installedRivals(): System[] {
  return Object.entries({ DS_BIN: durableStreams, URSULA_BIN: ursula }).flatMap(
    ([variable, rival]) => {
      const binary = process.env[variable] ?? "";
      const system = rival(resolve(binary));
      if (existsSync(binary)) return [system];
      console.log(`Skipped ${system.name}: ${variable} names no file`);
      return [];
    },
  );
}

/** The running nodes of a system. */
export interface Nodes extends AsyncDisposable {
  readonly pids: readonly number[];
  /** Of the first node. */
  readonly port: number;
}

/** Starts nodes on empty directories. They inherit no variables, which could turn on the export of telemetry. */
export async function startNodes(system: System, count: number): Promise<Nodes> {
  const free = freePorts("127.0.0.1", 2 * count);
  const ports = Array.from({ length: count }, (_, i): Ports => [free[i]!, free[count + i]!]);
  const nodes = await Promise.all(
    ports.map(async (_, node) => {
      const directory = scratchDirectory("rival");
      const words = await system.launch(node, ports, directory);
      return startProcess({
        command: ["env", "-i", "-C", directory, `HOME=${directory}`, ...words],
        directory,
        isReady: async () => (await send({ ...system.probe, port: ports[node]![0] })).ok,
      });
    }),
  );
  return {
    pids: nodes.map(({ pid }) => pid),
    port: ports[0]![0],
    async [Symbol.asyncDispose]() {
      await Promise.all(nodes.map((node) => node[Symbol.asyncDispose]()));
    },
  };
}

/** Repeats a request for up to 30 s: in a new cluster, some Raft groups may still lack a leader. */
async function whenLed(request: () => Promise<unknown>): Promise<unknown> {
  for (
    const untilMs = performance.now() + 30_000;
    performance.now() < untilMs;
    await Bun.sleep(200)
  )
    if (await request().catch(() => false)) return;
  return request();
}

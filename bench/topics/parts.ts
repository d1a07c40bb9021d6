// The parts of `bench/many-topics.ts`. Each returns rows of a figure's name, its value and its target.

import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { METADATA } from "../../src/server/kafka/metadata.ts";
import { requestFrame } from "../../test/support/kafka.ts";
import { shown } from "../load/command-line.ts";
import { type OwnNode, startOwnNode } from "../load/own-node.ts";
import { megabytesOf, startCpuClock } from "../load/proc.ts";
import { median } from "../load/report.ts";
import { freePort, scratchDirectory, timeStart } from "../load/servers.ts";
import { type Ask, openWire, type Run, send } from "../load/wire.ts";
import { ayder, installedRivals, type System, startNodes } from "../rivals/systems.ts";
import { appendTo, lanesOf, nameOf, sendAll, VALUE, writeTo } from "./fill.ts";
import type { Holds } from "./prober.ts";

export interface Settings {
  readonly binary: string;
  /** Multiplies the numbers of topics. */
  readonly scale: number;
  /** Of one measurement of idleness or of writes. */
  readonly seconds: number;
  readonly rounds: number;
  readonly churnSeconds: number;
}

export type Row = readonly [figure: string, value: string, target?: string];

const SMALL_NODE = ["env", `RF_MEMORY_BYTES=${512 << 20}`];
const CHURN_PER_SECOND = 1000;
const CHURN_EXPIRY_MS = 10_000;
const CHURN_PERIODS = 5;

const mebibytesOf = (pid: number, name: string): number => megabytesOf(pid, name) / 1.048_576;

function scratch(): { readonly path: string } & Disposable {
  const path = scratchDirectory("topics");
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true }) };
}

const topicCount = async (node: OwnNode): Promise<number> =>
  JSON.parse(await node.call("GET", "/broker/topics?limit=1&brief=1")).total;

/** Topics with ten records each, written one at a time and by turns, on a node that is told that it has 512 MiB. */
async function rest({ binary, scale, seconds }: Settings): Promise<Row[]> {
  const count = Math.ceil(100_000 * scale);
  using directory = scratch();
  const rows: Row[] = [];
  {
    await using node = await startOwnNode(binary, directory.path, SMALL_NODE);
    await sendAll(count, (number) => writeTo(node.port, number), 10);
    await Bun.sleep(4000 * seconds);
    const since = startCpuClock([node.pid]);
    await Bun.sleep(2000 * seconds);
    rows.push(
      ["topics with ten records each", shown(await topicCount(node))],
      ["idle, % of a core", shown(since() / 2e4 / seconds), "3"],
      ["peak memory, MiB", shown(mebibytesOf(node.pid, "VmHWM")), "512"],
    );
  }
  const { readyMs } = await timeStart(binary, directory.path);
  return [...rows, ["start, s", shown(readyMs / 1000), "3"]];
}

const diskMebibytesOf = (path: string): number =>
  readdirSync(path, { recursive: true, encoding: "utf8" }).reduce(
    (sum, name) =>
      sum + (statSync(join(path, name), { throwIfNoEntry: false })?.blocks ?? 0) / 2048,
    0,
  );

/** Each topic is created with a record, gets a second one that closes it, and expires. */
async function churn({ binary, scale, churnSeconds }: Settings): Promise<Row[]> {
  using directory = scratch();
  await using node = await startOwnNode(binary, directory.path, SMALL_NODE);
  const live = async (number: number): Promise<void> => {
    for (const more of ["", "&close=1"])
      await (await send(writeTo(node.port, number, CHURN_EXPIRY_MS, more))).text();
  };
  const perStep = Math.ceil((CHURN_PER_SECOND * scale) / 10);
  const [startMs, steps] = [performance.now(), Math.ceil((10 * churnSeconds) / CHURN_PERIODS)];
  const [memory, disk, topics]: [number[], number[], number[]] = [[], [], []];
  let made = 0;
  for (let period = 0; period < CHURN_PERIODS; period++) {
    let [memoryMax, diskMax] = [0, 0];
    for (let step = 0; step < steps; step++) {
      await Promise.all(Array.from({ length: perStep }, () => live(made++)));
      memoryMax = Math.max(memoryMax, mebibytesOf(node.pid, "RssAnon"));
      diskMax = Math.max(diskMax, diskMebibytesOf(directory.path));
      await Bun.sleep(Math.max(0, startMs + (100 * made) / perStep - performance.now()));
    }
    memory.push(memoryMax);
    disk.push(diskMax);
    topics.push(await topicCount(node));
  }
  return [
    ["topics a second", shown((1000 * made) / (performance.now() - startMs)), "1,000"],
    ["topics after each fifth of the time", topics.map(shown).join("; ")],
    ["most private memory in each, MiB", memory.map(shown).join("; "), "level"],
    ["most disk in each, MiB", disk.map(shown).join("; "), "level"],
  ];
}

/** Single writes on a new node whose `count` streams have a record each. */
async function runOf(system: System, count: number, { seconds }: Settings): Promise<Run> {
  await using nodes = await startNodes(system, 1);
  const { port } = nodes;
  const headers = { "content-type": "application/octet-stream" };
  const ofRival = (n: number): Ask => ({ port, path: `/b/${nameOf(n)}`, headers, body: VALUE });
  const isOwn = system.name === "Ayder";
  await sendAll(count, (n) => (isOwn ? writeTo(port, n) : { ...ofRival(n), method: "PUT" }));
  const lanes = lanesOf("repeat", count, isOwn ? (n) => appendTo(port, n) : ofRival);
  await using wire = await openWire({ lanes, pids: nodes.pids });
  await wire.run(seconds);
  return await wire.run(seconds);
}

const rateOf = (runs: readonly Run[]): number =>
  median(runs.map(({ records, seconds }) => records / seconds));

/** Runs two sides by turns, and compares the first with the second. */
async function compare(
  sides: readonly (readonly [System, count: number])[],
  target: string,
  settings: Settings,
): Promise<Row[]> {
  const runs = sides.map((): Run[] => []);
  for (let round = 0; round < settings.rounds; round++)
    for (const [i, side] of sides.entries()) runs[i]!.push(await runOf(...side, settings));
  const rows = sides.map(([{ name }, count], i): Row => {
    const cost = median(runs[i]!.map(({ records, cpuMicroseconds }) => cpuMicroseconds / records));
    const figure = `${shown(rateOf(runs[i]!))} (${shown(cost)} CPU µs each)`;
    return [`writes a second, ${name}, streams: ${shown(count)}`, figure];
  });
  return [...rows, ["their ratio", (rateOf(runs[0]!) / rateOf(runs[1]!)).toFixed(2), target]];
}

function writes(settings: Settings): Promise<Row[]> {
  const [own, count] = [ayder(settings.binary), Math.ceil(100_000 * settings.scale)];
  return compare(
    [
      [own, count],
      [own, 1],
    ],
    "0.7",
    settings,
  );
}

/** Durable Streams keeps a file open for each stream, so both get at most as many as the limit of open files allows. */
async function rival(settings: Settings): Promise<Row[]> {
  const other = installedRivals().find(({ name }) => name === "Durable Streams");
  if (other === undefined) return [];
  const limits = await Bun.file("/proc/self/limits").text();
  const filesMax = Number(/open files\s+(\d+)/.exec(limits)?.[1] ?? Infinity);
  const count = Math.ceil(Math.min(100_000 * settings.scale, 0.9 * filesMax));
  return await compare(
    [
      [ayder(settings.binary), count],
      [other, count],
    ],
    "1",
    settings,
  );
}

/** The longest wait for `/health` while something runs. */
async function holdsIn({ port, pid }: OwnNode, act: () => Promise<unknown>): Promise<string> {
  const worker = new Worker(new URL("prober.ts", import.meta.url));
  const ask = (message: unknown): Promise<Holds> =>
    new Promise((resolve) => {
      worker.onmessage = ({ data }) => resolve(data);
      worker.postMessage(message);
    });
  await ask({ port, pid });
  await act();
  const { waitMs, busyMs } = await ask(null);
  worker.terminate();
  return `${shown(waitMs)} (${shown(busyMs)} busy)`;
}

/** Asks for the Metadata of all topics, and drops the reply. */
function allMetadata(port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    let left: number | undefined;
    Bun.connect({
      hostname: "127.0.0.1",
      port,
      socket: {
        open: (socket) => void socket.write(requestFrame(METADATA, { topics: null })),
        data: (socket, bytes) => {
          left = (left ?? 4 + bytes.readInt32BE(0)) - bytes.length;
          if (left === 0) socket.end();
        },
        close: () => (left === 0 ? resolve() : reject(new Error("Metadata has no whole reply"))),
      },
    }).catch(reject);
  });
}

/** Has a node with all its topics do each thing that concerns them all. */
async function holds({ binary, scale, seconds }: Settings): Promise<Row[]> {
  const [count, kafkaPort] = [Math.ceil(250_000 * scale), freePort()];
  using directory = scratch();
  const wrapper = ["env", `RF_KAFKA_ADDR=127.0.0.1:${kafkaPort}`];
  await using node = await startOwnNode(binary, directory.path, wrapper);
  const get = (path: string) => () => node.call("GET", path);
  const acts: Readonly<Record<string, () => Promise<unknown>>> = {
    [`creating ${shown(count)} topics`]: () => sendAll(count, (n) => writeTo(node.port, n)),
    "writing to each twice": () => sendAll(count, (n) => appendTo(node.port, n), 2),
    "listing topics": get("/broker/topics?contains=a"),
    "listing groups": get("/broker/groups"),
    "listing schedules": get("/broker/schedules"),
    metrics: get("/metrics"),
    "the console's overview": get("/admin/overview"),
    "the state hash": get("/admin/state-hash"),
    SQL: () => node.call("POST", "/broker/sql", `select count(*) from "${nameOf(0)}"`),
    "Kafka's Metadata": () => allMetadata(kafkaPort),
    "a backup": get("/admin/backup"),
    compaction: () => node.call("POST", "/admin/compact").then(() => Bun.sleep(2000 * seconds)),
    "a rest": () => Bun.sleep(3000 * seconds),
  };
  const rows: Row[] = [];
  for (const [name, act] of Object.entries(acts))
    rows.push([`longest hold in ${name}, ms`, await holdsIn(node, act), "100"]);
  return [...rows, ["peak memory, MiB", shown(mebibytesOf(node.pid, "VmHWM"))]];
}

/** The parts by the names that `--only` takes. */
export const PARTS = { rest, churn, writes, rival, holds } as const;

// Starts the brokers of the comparison, one node each, and reads what they use of the machine.

import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { readProcessesCpu } from "../../src/tools/load/mod.ts";
import { jarsOf } from "../../test/support/java.ts";
import { familyOf, megabytesOf } from "../load/proc.ts";
import { freePort, scratchDirectory, startProcess } from "../load/servers.ts";

/** `before` is another binary of Ayder. */
export type BrokerName = "ayder" | "before" | "kafka" | "kafka-fsync";

const ROOT = join(import.meta.dir, "../..");
const KAFKA_READY_MS_MAX = 120_000;
/** Lets a broker run the timers that became due during its pause. */
const WAKE_MS = 100;
/** The heap and collector that Kafka's start scripts choose. */
const JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];

/** A running broker. Disposing of it removes its data. */
export interface Broker extends AsyncDisposable {
  readonly name: BrokerName;
  readonly version: string;
  readonly address: string;
  readonly pid: number;
  readonly data: string;
}

/** A running node, with the address of its HTTP API. */
export interface AyderBroker extends Broker {
  readonly url: string;
  readonly storage: Storage;
}

/** The settings that decide when a node rewrites its log. */
export interface Storage {
  readonly segmentBytes: number;
  readonly compressAfterMs: number;
}

/** A node's defaults. */
export const DEFAULT_STORAGE: Storage = { segmentBytes: 64 << 20, compressAfterMs: 30_000 };

export const isAyder = (broker: Broker): broker is AyderBroker => "url" in broker;

/** The command of the node. Without a given binary it builds one, so that the commit in a summary is that of the binary. */
async function programOf({ binary, profile }: AyderOptions): Promise<string[]> {
  if (binary !== undefined) return [resolve(binary)];
  // The names in a binary are minified.
  if (profile !== undefined) return [process.execPath, join(ROOT, "src/main.ts")];
  await Bun.$`${process.execPath} build.ts`.cwd(ROOT).quiet();
  return [join(ROOT, `dist/ayder-linux-${process.arch}`)];
}

interface AyderOptions {
  readonly name?: "before";
  readonly binary?: string;
  readonly storage?: Storage;
  /** A directory, to which the node writes a CPU profile of its main thread when it stops. */
  readonly profile?: string;
}

export async function startAyderBroker(options: AyderOptions): Promise<AyderBroker> {
  const { name = "ayder", profile, storage = DEFAULT_STORAGE } = options;
  const program = await programOf(options);
  const directory = scratchDirectory("ayder");
  const [port, address, data] = [freePort(), `127.0.0.1:${freePort()}`, join(directory, "data")];
  const url = `http://127.0.0.1:${port}`;
  const running = await startProcess({
    command: [...program, "--port", `${port}`, "--data", data, "--kafka", address],
    directory,
    environment: {
      RF_KAFKA_COMPRESSION: "producer",
      RF_COMPRESS_AFTER_MS: `${storage.compressAfterMs}`,
      ...(profile !== undefined && {
        BUN_OPTIONS: `--cpu-prof --cpu-prof-md --cpu-prof-dir=${resolve(profile)}`,
      }),
    },
    isReady: async () => (await fetch(`${url}/ready`)).ok,
  });
  const version = (await Bun.$`${program} --version`.text()).trim();
  return { ...running, name, version, address, data, url, storage };
}

/** Takes the jars from the directory `KAFKA_LIBS`, or else from Maven. */
export async function startKafka(name: "kafka" | "kafka-fsync"): Promise<Broker> {
  const { KAFKA_LIBS } = process.env;
  const jars = KAFKA_LIBS ? join(KAFKA_LIBS, "*") : await jarsOf("kafka");
  const directory = scratchDirectory(name);
  const [address, controller] = [`127.0.0.1:${freePort()}`, `127.0.0.1:${freePort()}`];
  const [file, data] = [join(directory, "server.properties"), join(directory, "data")];
  const settings = [
    "process.roles=broker,controller",
    "node.id=1",
    `listeners=PLAINTEXT://${address},CONTROLLER://${controller}`,
    "controller.listener.names=CONTROLLER",
    `controller.quorum.voters=1@${controller}`,
    `log.dirs=${data}`,
    // Otherwise the controller would fence the broker after each pause.
    "broker.session.timeout.ms=3600000",
    // The broker's default for `flush.messages` of its topics.
    ...(name === "kafka-fsync" ? ["log.flush.interval.messages=1"] : []),
  ];
  await Bun.write(file, settings.join("\n"));
  const java = ["java", "-cp", jars];
  const id = Buffer.from("ayder-benchmarks").toString("base64url");
  await Bun.$`${java} kafka.tools.StorageTool format -t ${id} -c ${file}`.quiet();
  const log = (): string => readFileSync(join(directory, "server.log.err"), "utf8");
  const running = await startProcess({
    command: [...java, ...JVM, "kafka.Kafka", file],
    directory,
    isReady: async () => log().includes("Kafka Server started"),
    readyMsMax: KAFKA_READY_MS_MAX,
  });
  const version = `Kafka ${/Kafka version: (\S+)/.exec(log())?.[1]}`;
  return { ...running, name, version, address, data };
}

/** Stops or continues all processes of a broker. */
function signal({ pid }: Broker, name: "SIGSTOP" | "SIGCONT"): void {
  for (const member of familyOf(pid))
    try {
      process.kill(member, name);
    } catch (error) {
      // A query process may end meanwhile.
      if (member === pid) throw error;
    }
}

/** Continues a paused broker for the time of `work`. */
export async function awake<Result>(broker: Broker, work: () => Promise<Result>): Promise<Result> {
  signal(broker, "SIGCONT");
  await Bun.sleep(WAKE_MS);
  const result = await work();
  signal(broker, "SIGSTOP");
  // Otherwise the kernel would write this broker's pages during the next run.
  await Bun.$`sync -f ${broker.data}`;
  return result;
}

/** Pauses a broker that has just started, and leaves its end to `stack`. */
export function adopt<Own extends Broker>(stack: AsyncDisposableStack, broker: Own): Own {
  console.error(`${broker.name}: pid ${broker.pid}`);
  stack.use(broker);
  stack.defer(() => signal(broker, "SIGCONT"));
  signal(broker, "SIGSTOP");
  return broker;
}

/** The brokers in the order of a round, which rotates. */
export const inTurn = <Own>(brokers: readonly Own[], round: number): Own[] =>
  brokers.map((_, turn) => brokers[(round + turn) % brokers.length]!);

const total = ({ pid }: Broker, of: (pid: number) => number): number =>
  familyOf(pid).reduce((sum, member) => sum + of(member), 0);

/** The CPU time that a broker has used, and the bytes that it has written to the disk or its cache. */
export type Usage = Readonly<Record<"cpuMicroseconds" | "writtenBytes", number>>;

export const NO_USAGE: Usage = { cpuMicroseconds: 0, writtenBytes: 0 };

/** Adds `other` to `usage`, or with a `factor` of -1 subtracts it. */
export const plus = (usage: Usage, other: Usage, factor = 1): Usage => ({
  cpuMicroseconds: usage.cpuMicroseconds + factor * other.cpuMicroseconds,
  writtenBytes: usage.writtenBytes + factor * other.writtenBytes,
});

/** A broker's usage since its start. */
export function usageOf(broker: Broker): Usage {
  const { user, system } = readProcessesCpu(familyOf(broker.pid));
  const written = (pid: number): number =>
    Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);
  return { cpuMicroseconds: user + system, writtenBytes: total(broker, written) };
}

/** A broker's resident memory: the present one, or the peak. */
export const mebibytesOf = (broker: Broker, field: "VmRSS" | "VmHWM"): number =>
  (total(broker, (pid) => megabytesOf(pid, field)) * 1e6) / 2 ** 20;

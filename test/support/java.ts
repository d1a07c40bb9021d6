// Runs Java programs for tests. Maven resolves their jars once, into `test/artefacts`.
// As a program, it resolves the jars of the kinds that its arguments name.

import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hasTools } from "./available.ts";

const KAFKA = "4.4.0";
const FLINK = "2.2.1";
const SPARK = "4.2.1";
const kafka = (...names: readonly string[]): string[] =>
  names.map((name) => `org.apache.kafka:${name}:${KAFKA}`);

/** The libraries of each kind of program. Flink and Spark bring Kafka clients of their own. */
const ARTIFACTS = {
  kafka: kafka("kafka_2.13", "kafka-streams", "connect-runtime", "connect-json"),
  openapi: ["org.openapitools:openapi-generator-cli:7.14.0"],
  // What the `pom.xml` of a generated client names.
  generated: [
    "com.google.code.findbugs:jsr305:3.0.2",
    "com.google.code.gson:gson:2.10.1",
    "com.squareup.okhttp3:logging-interceptor:4.12.0",
    "io.gsonfire:gson-fire:1.9.0",
    "jakarta.annotation:jakarta.annotation-api:1.3.5",
    "jakarta.ws.rs:jakarta.ws.rs-api:2.1.6",
    "org.apache.commons:commons-lang3:3.17.0",
    "org.openapitools:jackson-databind-nullable:0.2.6",
  ],
  mirror: ["org.apache.kafka:connect-mirror:3.9.1"],
  flink: [
    `org.apache.flink:flink-clients:${FLINK}`,
    `org.apache.flink:flink-connector-base:${FLINK}`,
    "org.apache.flink:flink-connector-kafka:5.0.0-2.2",
  ],
  spark: [
    `org.apache.spark:spark-sql_2.13:${SPARK}`,
    `org.apache.spark:spark-sql-kafka-0-10_2.13:${SPARK}`,
  ],
  debezium: [
    ...kafka("connect-runtime", "connect-json"),
    "io.debezium:debezium-connector-postgres:3.7.1.Final",
    "io.apicurio:apicurio-registry-utils-converter:2.6.13.Final",
  ],
};

/** Whether Java programs can be built and run. */
export const hasJava = (): boolean => hasTools("java", "javac", "mvn");

/** Returns the class path of a kind of program. */
export async function jarsOf(kind: keyof typeof ARTIFACTS): Promise<string> {
  const artifacts = [...ARTIFACTS[kind], "org.slf4j:slf4j-simple:1.7.36"];
  const folder = join(import.meta.dir, "../artefacts", `jars-${Bun.hash(artifacts.join())}`);
  if (existsSync(folder)) return join(folder, "*");
  const partial = `${folder}.${process.pid}`;
  const dependencies = artifacts.map((artifact) => {
    const [group, name, version] = artifact.split(":");
    return `<dependency><groupId>${group}</groupId><artifactId>${name}</artifactId><version>${version}</version></dependency>`;
  });
  mkdirSync(partial, { recursive: true });
  const head =
    "<modelVersion>4.0.0</modelVersion><groupId>ayder</groupId><artifactId>tests</artifactId><version>1</version>";
  await Bun.write(
    join(partial, "pom.xml"),
    `<project>${head}<dependencies>${dependencies.join("")}</dependencies></project>`,
  );
  await Bun.$`mvn -q -B dependency:copy-dependencies -DoutputDirectory=${partial}`.cwd(partial);
  // Another test file may have resolved them meanwhile.
  if (existsSync(folder)) rmSync(partial, { recursive: true });
  else renameSync(partial, folder);
  return join(folder, "*");
}

/** A running Java program. */
export interface JavaProcess extends AsyncDisposable {
  /** What it has printed so far, to both streams. */
  output(): string;
  readonly exited: Promise<number>;
  isAlive(): boolean;
  /** Sends a signal, and waits for the end. Disposal sends SIGKILL. */
  stop(signal: NodeJS.Signals): Promise<void>;
}

/** Starts a class, or a source file. It keeps its temporary files in `directory`. */
export function startJava(
  classPath: string,
  directory: string,
  ...words: readonly string[]
): JavaProcess {
  const options = [
    ...["-Xmx700m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"],
    ...[`-Djava.io.tmpdir=${directory}`, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"],
  ];
  return startProgram(directory, "java", ...options, "-cp", classPath, ...words);
}

/** Starts any command in the same way. */
export function startProgram(directory: string, ...command: string[]): JavaProcess {
  const child = Bun.spawn(command, { cwd: directory, stderr: "pipe" });
  let output = "";
  const read = [child.stdout, child.stderr].map(async (stream) => {
    for await (const piece of stream) output += Buffer.from(piece).toString();
  });
  const stop = async (signal: NodeJS.Signals): Promise<void> => {
    child.kill(signal);
    await child.exited;
  };
  return {
    output: () => output,
    exited: Promise.all(read).then(() => child.exited),
    isAlive: () => child.exitCode === null && child.signalCode === null,
    stop,
    [Symbol.asyncDispose]: () => stop("SIGKILL"),
  };
}

if (import.meta.main)
  for (const kind of process.argv.slice(2)) await jarsOf(kind as keyof typeof ARTIFACTS);

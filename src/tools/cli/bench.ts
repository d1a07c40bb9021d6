// `ayder bench`: runs a benchmark against a running node and prints throughput and latency. The benchmark writes to a
// topic of its own, which keeps little data and is not deleted afterwards.

import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import {
  batchWork,
  consumeWork,
  type LatencySummary,
  type LoadOptions,
  type LoadProgress,
  type LoadResult,
  produceWork,
  runLoad,
  tailWork,
  type Work,
} from "../load/mod.ts";
import { type Access, bodyOf, Connection } from "./connection.ts";
import { reportFailure } from "./failure.ts";
import { readAuthorities, unavailable } from "./node-client.ts";
import type { Given } from "./parse.ts";
import { barOf, type Output, tableOf } from "./terminal.ts";
import { newest, tokenOf } from "./token.ts";

const TOPIC = "ayder.bench";
const RETENTION_BYTES = 64 << 20;
/** Number of records that are written to prepare a read benchmark. */
const FILL_RECORDS = 100_000;
const FILL_BATCH_RECORDS = 1000;
const FILL_TURN_MS = 500;

/** The options of `ayder bench`, with the content of the `--ca` file in place of its path, and the token from either option. */
type Settings = Omit<Given<"bench">["values"], "ca" | "token"> & Pick<Access, "ca" | "token">;

/** Runs one load test. Returns the exit status; throws when nothing could be measured. */
export async function bench(given: Given<"bench">, output: Output): Promise<number> {
  const { ca: caPath, ...options } = given.values;
  const values = { ...options, token: tokenOf(options), ca: readAuthorities(caPath) };
  const [url = ""] = given.words;
  await createTopic(url, values);
  if (!values.json)
    output.print(
      `Topic ${TOPIC}: one partition, keeps the newest ${RETENTION_BYTES >> 20} MiB; it is not deleted after the test`,
    );
  await fillFor(url, values, output);
  const result = await drive({
    ...optionsOf(url, values, await firstOffset(url, values)),
    watch: (seen) => output.progress(progressLine(seen, values)),
  });
  output.progress("");
  const isGood = isAllGood(result);
  if (!values.json) {
    for (const line of asText(result, values, output)) output.print(line);
    return isGood ? EXIT_CODES.ok : EXIT_CODES.check_failed;
  }
  const details = asJson(url, values, result);
  if (!isGood) {
    const failure = new FatalError("check_failed", "Some requests failed");
    return reportFailure(failure, true, output, details);
  }
  output.print(JSON.stringify({ ok: true, ...details }));
  return EXIT_CODES.ok;
}

/** Sends one request, which fails at once if the node is away. */
function askOnce<Reply>(
  url: string,
  { token, ca }: Settings,
  act: string,
  path: string,
  body?: object,
): Promise<Reply> {
  const connection = new Connection({ urls: [new URL("/", url)], token, ca });
  const { ayder, promptly } = connection;
  return connection.during(
    act,
    ayder.cluster.json({ path, body: bodyOf(body), isRepeatable: true, ...promptly }),
  );
}

async function createTopic(url: string, values: Settings): Promise<void> {
  const topic = { name: TOPIC, partitions: 1, retention: { max_bytes: RETENTION_BYTES } };
  await askOnce(url, values, `create the topic ${TOPIC}`, "/broker/topics", topic);
}

/** Runs the load generator. Reports a connection error as an unavailable node. */
const drive = (options: LoadOptions): Promise<LoadResult> =>
  runLoad(options).catch((error: unknown) => {
    throw unavailable(new URL(options.url), "run the load", error);
  });

function optionsOf(url: string, values: Settings, from: number): LoadOptions {
  const { mode, connections, seconds, warmup, rate, ca } = values;
  return {
    url,
    work: workOf(values, from),
    connections,
    durationMs: seconds * 1000,
    // No warm-up in `tail` mode: the streaming read starts only once, so records sent during a warm-up would be missing from the result.
    warmupMs: mode === "tail" ? 0 : warmup * 1000,
    ...(ca !== undefined && { ca }),
    ...(rate !== undefined && mode !== "tail" && { ratePerSecond: rate }),
  };
}

function workOf({ mode, token, bytes, batch }: Settings, from: number): Work {
  const target = { topic: TOPIC, partition: 0, token: newest(token) };
  if (mode === "batch") return batchWork(target, bytes, batch);
  if (mode === "consume") return consumeWork(target, batch);
  return mode === "tail" ? tailWork(target, "raw", from) : produceWork(target, bytes);
}

/** Number of records for a read benchmark: far fewer than the topic retains, so that retention deletes none during the test. */
const recordsToRead = ({ bytes }: Settings): number =>
  Math.min(FILL_RECORDS, Math.floor(RETENTION_BYTES / 2 / bytes));

/** Fills the benchmark topic with records for a read benchmark. */
async function fillFor(url: string, values: Settings, output: Output): Promise<void> {
  if (values.mode !== "consume" && values.mode !== "tail") return;
  const work = batchWork(
    { topic: TOPIC, partition: 0, token: newest(values.token) },
    values.bytes,
    FILL_BATCH_RECORDS,
  );
  const wanted = recordsToRead(values);
  for (let written = 0; written < wanted; ) {
    const { records, statuses, firstError } = await drive({
      url,
      work,
      connections: 2,
      durationMs: FILL_TURN_MS,
      warmupMs: 0,
      ...(values.ca !== undefined && { ca: values.ca }),
    });
    if (records === 0)
      throw unavailable(
        new URL(url),
        `fill the topic ${TOPIC}`,
        firstError ?? JSON.stringify(statuses),
      );
    written += records;
    output.progress(`${barOf(written / wanted)} ${written} records to read`);
  }
  output.progress("");
}

/** The offset at which a `tail` benchmark starts reading: the first record written for this run. Retention may delete older records meanwhile. */
async function firstOffset(url: string, values: Settings): Promise<number> {
  if (values.mode !== "tail") return 0;
  const topic = await askOnce<Wire.Topic>(
    url,
    values,
    `read the topic ${TOPIC}`,
    `/broker/topics/${TOPIC}`,
  );
  return Math.max(0, (topic.partition_details?.[0]?.next_offset ?? 0) - recordsToRead(values));
}

/** Formats the progress line of a benchmark: progress bar, elapsed time, throughput and latency. */
function progressLine(seen: LoadProgress, { seconds }: Settings): string {
  const { share, replies, records, errors, latency } = seen;
  const elapsed = Math.max(0.001, share * seconds);
  const perSecond = Math.round((replies > 0 ? replies : records) / elapsed);
  const unit = replies > 0 ? "replies/s" : "records/s";
  const late =
    replies > 0 ? `  p50 ${latency.p50} ms  p99 ${latency.p99} ms  max ${latency.max} ms` : "";
  const failed = errors > 0 ? `  ${errors} errors` : "";
  return `${barOf(share)} ${elapsed.toFixed(1)}/${seconds} s  ${perSecond} ${unit}${late}${failed}`;
}

const isSuccess = ([status]: [string, number]): boolean => status.startsWith("2");

/** Whether a benchmark succeeded. A streaming read (`tail`) never completes its reply, so the received records decide. */
const isAllGood = ({ records, errors, unanswered, statuses }: LoadResult): boolean =>
  records > 0 && errors === 0 && unanswered === 0 && Object.entries(statuses).every(isSuccess);

/** A streaming read (`tail`) may reach the end of the topic early, so its throughput counts only the time in which records arrived. */
const recordsPerSecond = (result: LoadResult, { mode }: Settings): number =>
  mode === "tail"
    ? Math.round(result.records / Math.max(result.activeSeconds, 0.001))
    : result.recordsPerSecond;

function asJson(url: string, values: Settings, result: LoadResult) {
  const { mode, connections, rate, bytes, batch } = values;
  return {
    url,
    topic: TOPIC,
    mode,
    connections,
    rate: rate ?? null,
    bytes,
    batch: mode === "produce" ? 1 : batch,
    seconds: result.seconds,
    replies: result.replies,
    replies_per_second: result.repliesPerSecond,
    records: result.records,
    records_per_second: recordsPerSecond(result, values),
    bytes_sent: result.bytesSent,
    bytes_received: result.bytesReceived,
    statuses: result.statuses,
    errors: result.errors,
    ...(result.firstError !== undefined && { first_error: result.firstError }),
    unanswered: result.unanswered,
    latency_ms: mode === "tail" ? null : result.latency,
    ...(result.service !== undefined && { service_ms: result.service }),
  };
}

const QUANTILES = ["p50", "p90", "p99", "p99_9", "p99_99", "max"] as const;

function asText(result: LoadResult, values: Settings, { style }: Output): readonly string[] {
  const { mode, rate } = values;
  const lines = [
    `${style.bold(`${recordsPerSecond(result, values)} records/s`)}, ${result.repliesPerSecond} replies/s in ${result.seconds} s`,
  ];
  if (mode !== "tail") {
    const kinds: [string, LatencySummary][] = [["latency, ms", result.latency]];
    if (result.service !== undefined) kinds.push(["service, ms", result.service]);
    lines.push(
      ...tableOf(
        ["", ...QUANTILES.map((name) => name.replace("_", "."))],
        kinds.map(([name, of]) => [name, ...QUANTILES.map((quantile) => of[quantile])]),
        style,
      ),
    );
  }
  if (rate !== undefined && mode !== "tail")
    lines.push(
      "Latency is measured from when a request was due, service time from when it was sent.",
      `${result.unanswered} requests were due and had no reply two seconds after the end of the test`,
    );
  const others = Object.entries(result.statuses).filter((entry) => !isSuccess(entry));
  for (const [status, count] of others)
    lines.push(style.red(`${count} replies had status ${status}`));
  if (result.errors > 0)
    lines.push(style.red(`${result.errors} requests had no reply: ${result.firstError ?? ""}`));
  return lines;
}

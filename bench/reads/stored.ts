// Starts a node whose topic has records of one kind, in one kind of file.

import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { waitUntil } from "../../test/support/process/node.ts";
import { scratchDirectory, startAyder } from "../load/servers.ts";
import { type Ask, MARK, portOf, send } from "../load/wire.ts";

const WORDS = "order paid shipped basket invoice refund parcel stock price north south".split(" ");
const word = (): string => WORDS[Math.floor(Math.random() * WORDS.length)]!;
const digits = (): number => Math.floor(Math.random() * 1e5);

/** Text that needs no escapes, and that compresses. */
function text(bytes: number): string {
  let value = MARK;
  while (value.length < bytes) value += `${word()} ${digits()} `;
  return value.slice(0, bytes);
}

/** An event of 100 bytes with 18 quotes, which the JSON forms must escape. */
function event(): string {
  const fields = { id: digits(), type: word(), user: `u${digits()}`, amount: digits(), note: "" };
  return JSON.stringify({ ...fields, note: text(100 - JSON.stringify(fields).length) });
}

const VALUES = {
  json: event,
  "30": () => text(30),
  "1k": () => text(1000),
  "100k": () => text(100_000),
};

/** The choices of each dimension. The first ones together are the headline. */
export const DIMENSIONS = {
  value: ["json", "30", "1k", "100k"],
  record: ["plain", "keyed"],
  partitions: ["1", "8"],
  file: ["open", "compressed", "sorted"],
} as const;

export type Dimension = keyof typeof DIMENSIONS;
/** One choice in each dimension. */
export type Data = { readonly [Name in Dimension]: (typeof DIMENSIONS)[Name][number] };
export const HEADLINE: Data = { value: "json", record: "plain", partitions: "1", file: "open" };

export const TOPIC = "bench";
/** Fits into one segment, and exceeds the node's tail in memory. */
const STORED_BYTES = 40e6;
const SEGMENT_BYTES = 64 << 20;
/** About what a record takes in the log besides its value. */
const OVERHEAD_BYTES = { plain: 8, keyed: 64 };
const BATCH_RECORDS_MAX = 1000;
const BATCH_BYTES_MAX = 500_000;
const FILLER = "0".repeat(512 << 10);
/** A node sorts a segment that has a small chunk in every 8 KiB. */
const SCATTERED = { partitions: 100, batches: 100 };
const WAIT_MS_MAX = 120_000;

/** Each kind of file has only its own background work. */
const SETTINGS = {
  open: { RF_COMPRESS_FILES: "0", RF_SORT_SEGMENTS: "0" },
  compressed: { RF_COMPRESS_AFTER_MS: "0", RF_SORT_SEGMENTS: "0" },
  sorted: { RF_COMPRESS_FILES: "0", RF_SEGMENTS_KEPT: "0" },
};

/** A request with the node's token. */
export const askOf = (port: number, path: string, body?: object | string): Ask => ({
  port,
  path,
  headers: { authorization: "Bearer dev" },
  ...(body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) }),
});

/** Sends a request with the node's token. @returns the text of its reply. */
export const call = async (...request: Parameters<typeof askOf>): Promise<string> =>
  (await send(askOf(...request))).text();

/** A node with records in `TOPIC`. */
export interface Stored extends AsyncDisposable {
  readonly pid: number;
  readonly port: number;
  readonly records: number;
}

async function fill(port: number, data: Data, scale: number): Promise<number> {
  const partitions = Number(data.partitions);
  const recordBytes = VALUES[data.value]().length + OVERHEAD_BYTES[data.record];
  const length = Math.min(BATCH_RECORDS_MAX, Math.floor(BATCH_BYTES_MAX / recordBytes));
  const batches = Math.ceil((STORED_BYTES * Math.min(scale, 1)) / (length * recordBytes));
  await call(port, "/broker/topics", { name: TOPIC, partitions });
  // One batch at a time, so that both binaries have the same chunks.
  for (let batch = 0; batch < batches; batch++) {
    const partition = batch % partitions;
    const values = Array.from({ length }, VALUES[data.value]);
    const path = `/broker/topics/${TOPIC}/produce`;
    if (data.record === "plain") {
      await call(port, `${path}-ndjson?partition=${partition}`, values.join("\n"));
      continue;
    }
    const records = values.map((value) => {
      const headers = { source: word(), trace: `${digits()}` };
      return { value, partition, key: `user-${digits()}`, headers };
    });
    await call(port, `${path}-batch`, { records });
  }
  return batches * length;
}

/** The segment that takes writes: the oldest one without an index. */
function openSegment(directory: string): string {
  const names = readdirSync(directory).sort();
  return names.find(
    (name) => name.endsWith(".log") && !names.includes(name.replace(".log", ".index")),
  )!;
}

const bytesOf = (directory: string, name: string): number => statSync(join(directory, name)).size;

/** Fills the open segment with zeros in another topic, and waits until the next one is open. */
async function seal(port: number, directory: string): Promise<void> {
  const segment = openSegment(directory);
  for (let left = bytesOf(directory, segment); left > 0; left -= FILLER.length)
    await call(port, "/broker/topics/filler/produce?partition=0", FILLER);
  await waitUntil(`${segment} is sealed`, () => openSegment(directory) !== segment || undefined);
}

/** Seals the open segment, and waits until the node has replaced it. */
async function rewrite(port: number, directory: string, file: Data["file"]): Promise<void> {
  const segment = openSegment(directory);
  const { partitions, batches } = SCATTERED;
  const records = Array.from({ length: partitions }, (_, partition) => ({ partition, value: "0" }));
  for (let batch = 0; file === "sorted" && batch < batches; batch++)
    await call(port, "/broker/topics/filler/produce-batch", { records });
  await seal(port, directory);
  const ending = file === "sorted" ? ".archive" : `${segment}.zst`;
  const isReplaced = (): true | undefined => {
    const names = readdirSync(directory);
    return (!names.includes(segment) && names.some((name) => name.endsWith(ending))) || undefined;
  };
  await waitUntil(`${segment} is ${file}`, isReplaced, WAIT_MS_MAX);
}

/** @param scale Below 1, it reduces the number of records. */
export async function startStored(binary: string, data: Data, scale: number): Promise<Stored> {
  await using stack = new AsyncDisposableStack();
  const directory = scratchDirectory("reads");
  stack.defer(() => rmSync(directory, { recursive: true, force: true }));
  const { pid, url } = stack.use(await startAyder(binary, SETTINGS[data.file], directory));
  const port = portOf(url);
  await call(port, "/broker/topics", { name: "filler", partitions: SCATTERED.partitions });
  // A new node begins with a small segment. It would also leave the second one early, if a write had to wait for that.
  const isFullSize = (name: string): boolean => bytesOf(directory, name) >= SEGMENT_BYTES;
  await waitUntil(
    "the second segment is preallocated",
    () =>
      readdirSync(directory).some((name) => name.endsWith(".log") && isFullSize(name)) || undefined,
    WAIT_MS_MAX,
  );
  await seal(port, directory);
  const segment = openSegment(directory);
  const records = await fill(port, data, scale);
  if (openSegment(directory) !== segment)
    throw new Error("The records do not fit into one segment");
  if (data.file !== "open") await rewrite(port, directory, data.file);
  const owned = stack.move();
  return { pid, port, records, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

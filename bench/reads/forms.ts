// The forms of reading. Each reads a whole topic again and again, with one reader.

import { startCpuClock } from "../load/proc.ts";
import { type Ask, countReply, openWire, type Run, send } from "../load/wire.ts";
import { askOf, call, type Stored, TOPIC } from "./stored.ts";

export type Reading = Pick<Run, "records" | "bytes" | "seconds" | "cpuMicroseconds">;
/** Reads for at least so many seconds. */
export type Reader = (seconds: number) => Promise<Reading>;
/** Rejects unless a first pass returns every record. */
type Form = (node: Stored) => Promise<Reader>;

const PAGE_RECORDS = 1000;
/** A queue holds each leased job in memory, so a pass ends early. */
const LEASED_RECORDS_MAX = 20_000;

/** The requests of one pass over a topic. */
type Pass = (node: Stored) => Promise<Ask[]>;

function tail(query: string, accept: string): Pass {
  return async ({ port }) => {
    const plain = askOf(port, `/broker/tail/${TOPIC}?until=end${query}`);
    const ask = { ...plain, headers: { ...plain.headers, accept } };
    // The size can vary with the order of the partitions. The node cuts off a tail that it cannot finish.
    return [{ ...ask, records: (await countReply(await send(ask))).records }];
  };
}

export const rawPass: Pass = tail("&encoding=raw", "*/*");

function pages(query: string): Pass {
  return async ({ port }) => {
    const asks: Ask[] = [];
    const offsets: Record<string, number> = {};
    for (let hasMore = true; hasMore; ) {
      const from = Object.entries(offsets).map(([partition, offset]) => `${partition}:${offset}`);
      const start = from.length > 0 ? `&offsets=${from.join()}` : "";
      const path = `/broker/consume/${TOPIC}/reader?limit=${PAGE_RECORDS}${query}${start}`;
      const text = await call(port, path);
      // Parsing the messages would take longer than the measurement.
      const page = JSON.parse(`{${text.slice(text.lastIndexOf('"count":'))}`);
      asks.push({ ...askOf(port, path), records: page.count, replyBytes: text.length });
      Object.assign(offsets, page.next_offsets);
      hasMore = page.truncated;
    }
    return asks;
  };
}

function repeated(pass: Pass): Form {
  return async (node) => {
    const asks = await pass(node);
    const found = asks.reduce((sum, { records = 0 }) => sum + records, 0);
    if (found !== node.records) throw new Error(`A pass has ${found} of ${node.records} records`);
    return async (seconds) => {
      const lanes = [{ role: "pass", connections: 1, asks }] as const;
      await using wire = await openWire({ lanes, pids: [node.pid] });
      return await wire.run(seconds);
    };
  };
}

/** A job is leased only once, so each pass has a new queue. Only its leases are measured, with their writes to the log. */
async function leasePass({ port, pid, records: stored }: Stored): Promise<Reading> {
  const path = `/broker/groups/${TOPIC}/workers`;
  const settings = { mode: "queue", lease_ms: 600_000, dead_letter: null };
  await (await send({ ...askOf(port, path, settings), method: "PUT" })).text();
  const ask = askOf(port, "/broker/lease", { topic: TOPIC, group: "workers", limit: PAGE_RECORDS });
  let [records, bytes] = [0, 0];
  const [cpuSince, startedMs] = [startCpuClock([pid]), performance.now()];
  while (records < Math.min(stored, LEASED_RECORDS_MAX)) {
    const page = await countReply(await send(ask));
    if (page.records === 0) throw new Error(`The queue has no job after ${records} leases`);
    records += page.records;
    bytes += page.bytes;
  }
  const [seconds, cpuMicroseconds] = [(performance.now() - startedMs) / 1000, cpuSince()];
  await (await send({ ...askOf(port, path), method: "DELETE" })).text();
  return { records, bytes, seconds, cpuMicroseconds };
}

const lease: Form = async (node) => async (seconds) => {
  const sum = { records: 0, bytes: 0, seconds: 0, cpuMicroseconds: 0 };
  while (sum.seconds < seconds) {
    const pass = await leasePass(node);
    for (const name of Object.keys(sum) as (keyof Reading)[]) sum[name] += pass[name];
  }
  return sum;
};

/** The forms by the names that `--form` takes. Leases come last, because they write to the log. */
export const FORMS: Readonly<Record<string, Form>> = {
  raw: repeated(rawPass),
  ndjson: repeated(tail("", "application/x-ndjson")),
  events: repeated(tail("", "text/event-stream")),
  consume: repeated(pages("")),
  base64: repeated(pages("&encoding=b64")),
  lease,
};

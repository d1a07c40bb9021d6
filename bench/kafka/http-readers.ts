// The readers of `readers.ts`: each reads a topic from its start through the HTTP API.

import { type AyderBroker, request } from "./brokers.ts";

/** One pass over a topic. */
export interface Pass {
  readonly node: AyderBroker;
  readonly topic: string;
  /** The number of records in the topic. */
  readonly records: number;
  /** A name that no other pass has. */
  readonly group: string;
  /** From this time of `performance.now()` on, a reader that can end early does so. */
  readonly endMs: number;
  /** Aborts a reader that stops. */
  readonly signal: AbortSignal;
}

/** Returns how many records it has read. Throws if the topic ends too early. */
type Reader = (pass: Pass) => Promise<number>;

interface Page {
  readonly count: number;
  readonly messages: readonly { readonly lease: string }[];
  readonly next_offsets: Readonly<Record<string, number>>;
}

const LINE_FEED = 10;

const call = async <Reply>({ node, signal }: Pass, method: string, path: string, body?: object) =>
  (await (await request(node, method, path, { body, signal })).json()) as Reply;

const isOver = ({ records, endMs }: Pass, count: number): boolean =>
  count >= records || (count > 0 && performance.now() >= endMs);

const wrongCount = ({ topic, records }: Pass, count: number): Error =>
  new Error(`Read ${count} of the ${records} records of ${topic}`);

const consume: Reader = async (pass) => {
  const next: Record<string, number> = {};
  let count = 0;
  while (!isOver(pass, count)) {
    const offsets = Object.entries(next).map((pair) => pair.join(":"));
    const path = `/broker/consume/${pass.topic}/${pass.group}?limit=1000&offsets=${offsets}`;
    const page = await call<Page>(pass, "GET", path);
    if (page.count === 0) throw wrongCount(pass, count);
    count += page.count;
    Object.assign(next, page.next_offsets);
  }
  return count;
};

const tail: Reader = async (pass) => {
  const leave = new AbortController();
  const signal = AbortSignal.any([pass.signal, leave.signal]);
  const path = `/broker/tail/${pass.topic}?offset=-1`;
  const reply = await request(pass.node, "GET", path, { signal, accept: "application/x-ndjson" });
  let [count, last] = [0, LINE_FEED];
  for await (const piece of reply.body!) {
    // An empty line is a keep-alive.
    for (let at = piece.indexOf(LINE_FEED); at >= 0; at = piece.indexOf(LINE_FEED, at + 1))
      if ((piece[at - 1] ?? last) !== LINE_FEED) count++;
    last = piece.at(-1) ?? last;
    if (isOver(pass, count)) break;
  }
  leave.abort();
  if (!isOver(pass, count)) throw wrongCount(pass, count);
  return count;
};

/** One worker leases from the oldest records on, and acknowledges each page with its next request. */
const leasing =
  (limit: number): Reader =>
  async (pass) => {
    const { topic, group } = pass;
    await call(pass, "PUT", `/broker/groups/${topic}/${group}`, { mode: "queue" });
    let count = 0;
    for (let ack: string[] = []; !isOver(pass, count); ) {
      const page = await call<Page>(pass, "POST", "/broker/lease", {
        topic,
        group,
        limit,
        ack,
        wait_ms: 1000,
      });
      count += page.count;
      ack = page.messages.map(({ lease }) => lease);
    }
    return count;
  };

const scan: Reader = async (pass) => {
  const sql = `select count(*), sum(length(value)) from ${pass.topic}`;
  const { rows } = await call<{ rows: [[number]] }>(pass, "POST", "/broker/sql", { sql });
  if (rows[0][0] !== pass.records) throw wrongCount(pass, rows[0][0]);
  return pass.records;
};

/** The readers, by their names for `--readers`. */
export const READERS = {
  consume,
  tail,
  "lease-1": leasing(1),
  "lease-100": leasing(100),
  sql: scan,
} as const;
export type ReaderName = keyof typeof READERS;

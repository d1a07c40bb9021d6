// The load generator's workloads: the request that each workload sends, and how its replies are counted.

/** A request, independent of the HTTP version. Header names are in lower case. */
export interface RequestShape {
  readonly method: "GET" | "POST";
  /** The path and query string of the request's URL. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
}

/** A workload of the load generator: a request to repeat, and how to count its replies. */
export interface Work {
  readonly name: string;
  readonly request: RequestShape;
  /** Records per 2xx reply, unless `readReply` or `countLines` determines their number. */
  readonly recordsPerReply: number;
  /** Receives the last bytes of each 2xx reply, as Latin-1. Returns the reply's number of records and the next request to send. */
  readonly readReply?: (ending: string, times: ReplyTimes) => ReplyReading;
  /** Whether the reply is an endless stream with one record per line, so that counting lines counts records. */
  readonly countLines?: boolean;
}

/** When a request was due, was sent and was answered, in milliseconds of `performance.now()`. */
export interface ReplyTimes {
  readonly intended: number;
  readonly sent: number;
  readonly now: number;
}

/** The number of records in a reply and the request to send next, as `readReply` returns them. */
export interface ReplyReading {
  readonly records: number;
  /** The request that the load generator sends next. Undefined: repeat the same request. */
  readonly next?: RequestShape;
}

/** The topic, partition and bearer token that a workload of the load generator uses. */
export interface WorkTarget {
  readonly topic: string;
  readonly partition: number;
  readonly token: string;
}

/** A workload that produces one record of `valueBytes` bytes per request. */
export function produceWork(target: WorkTarget, valueBytes: number): Work {
  return {
    name: "produce",
    request: {
      method: "POST",
      path: `/broker/topics/${target.topic}/produce?partition=${target.partition}`,
      headers: authorization(target),
      body: new TextEncoder().encode(value(valueBytes)),
    },
    recordsPerReply: 1,
  };
}

/** A workload that produces a batch of `records` NDJSON lines of `valueBytes` bytes per request. */
export function batchWork(target: WorkTarget, valueBytes: number, records: number): Work {
  return {
    name: "batch",
    request: {
      method: "POST",
      path: `/broker/topics/${target.topic}/produce-ndjson?partition=${target.partition}`,
      headers: authorization(target),
      body: new TextEncoder().encode(`${value(valueBytes)}\n`.repeat(records)),
    },
    recordsPerReply: records,
  };
}

/** A workload that produces `records` records of `valueBytes` bytes per request through `produce-batch`. */
export function recordsWork(target: WorkTarget, valueBytes: number, records: number): Work {
  const text = value(valueBytes);
  const json = text.startsWith("{") ? text : `"${text}"`;
  const list = Array(records).fill(`{"partition":${target.partition},"value":${json}}`);
  return {
    name: "records",
    request: {
      method: "POST",
      path: `/broker/topics/${target.topic}/produce-batch`,
      headers: authorization(target),
      body: new TextEncoder().encode(`{"records":[${list.join(",")}]}`),
    },
    recordsPerReply: records,
  };
}

/**
 * A workload that consumes a partition from its first record, with `limit` records per request. Each connection continues after
 * its last reply and starts over at the partition's end. So a load test can take longer than reading the partition once.
 */
export function consumeWork(target: WorkTarget, limit: number): Work {
  const from = (offset: number): RequestShape => ({
    method: "GET",
    path: `/broker/consume/${target.topic}/load/${target.partition}?encoding=b64&strict=0&limit=${limit}&offset=${offset}`,
    headers: authorization(target),
  });
  return {
    name: "consume",
    request: from(0),
    recordsPerReply: 0,
    readReply: (ending) => {
      const records = numberAfter(ending, '"count":');
      // A page can be shorter than its limit before the partition's end.
      const hasMore = ending.startsWith("true", ending.lastIndexOf(TRUNCATED) + TRUNCATED.length);
      return { records, next: from(hasMore ? numberAfter(ending, '"next_offset":') : 0) };
    },
  };
}

/** A workload that tails a partition from `offset` on as a stream of lines: only the values, or whole records as JSON. */
export function tailWork(target: WorkTarget, encoding: "raw" | "text", offset = 0): Work {
  return {
    name: encoding === "raw" ? "tail" : "tail-json",
    request: {
      method: "GET",
      path: `/broker/tail/${target.topic}/${target.partition}?offset=${offset}${encoding === "raw" ? "&encoding=raw" : ""}`,
      headers: { ...authorization(target), accept: "application/x-ndjson" },
    },
    recordsPerReply: 0,
    countLines: true,
  };
}

const TRUNCATED = '"truncated":';

const authorization = (target: WorkTarget): Record<string, string> => ({
  authorization: `Bearer ${target.token}`,
});

/** Creates a record value: a JSON object of exactly `bytes` bytes, like a typical event. Very small values are plain text. */
function value(bytes: number): string {
  const frame = '{"item":""}';
  return bytes < frame.length
    ? "x".repeat(bytes)
    : `{"item":"${"x".repeat(bytes - frame.length)}"}`;
}

/** Parses the number after the last occurrence of `name` in the reply `text`. Earlier occurrences may be inside record values. */
function numberAfter(text: string, name: string): number {
  const at = text.lastIndexOf(name);
  return at < 0 ? 0 : Number.parseInt(text.slice(at + name.length), 10) || 0;
}

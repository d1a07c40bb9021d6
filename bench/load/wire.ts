// Compiles and drives `wire.c`, the load generator for fast reads and for many live readers.

import { rmSync } from "node:fs";
import { join } from "node:path";
import { startCpuClock } from "./proc.ts";
import { killAtExit, scratchDirectory } from "./servers.ts";

/** Begins a record's stamp. No other byte of a record or of a reply is this one, so it also counts records. */
export const MARK = "~";
/** The generator replaces the digits by the time at which a paced write was due. */
export const STAMP = `${MARK}000000000000`;

/** A request to a server on loopback. With a body it is a POST by default. All its text is ASCII. */
export interface Ask {
  readonly port: number;
  readonly path: string;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** The records that a successful reply stands for. Default: 1. */
  readonly records?: number;
  /** A reply with a body of another size counts as refused. */
  readonly replyBytes?: number;
}

const ROLES = { repeat: "r", pass: "p", paced: "w", listen: "l" } as const;

/** Connections that do the same. */
export interface Lanes {
  /**
   * - `repeat` sends the requests in a circle, one at a time, and times each.
   * - `pass` does the same, but times and completes each whole circle.
   * - `paced` connections share one circle of writes, at the plan's rate.
   * - `listen` opens a stream, and times each stamp in it.
   */
  readonly role: keyof typeof ROLES;
  readonly connections: number;
  /** They all have the same port. */
  readonly asks: readonly Ask[];
}

export interface Plan {
  readonly lanes: readonly Lanes[];
  /** The processes whose processor time is measured. */
  readonly pids: readonly number[];
  readonly writesPerSecond?: number;
  /** How many listeners must get each write. */
  readonly readersPerWrite?: number;
  /** Whether the kernel drops the bodies of replies instead of copying them to the generator. */
  readonly discards?: boolean;
}

/** The figures of one run. */
export interface Run {
  readonly seconds: number;
  /** Written or read, by the `records` of the requests. */
  readonly records: number;
  /** Of the bodies of replies, without streams. */
  readonly bytes: number;
  readonly deliveries: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Near 1, the generator limits the rate. */
  readonly generatorCores: number;
  readonly cpuMicroseconds: number;
}

/** A generator whose connections are open. */
export interface Wire extends AsyncDisposable {
  /** Ends early after `recordsMax`. Rejects if a request is refused, or a delivery is missing or doubled. */
  run(seconds: number, recordsMax?: number): Promise<Run>;
}

let compiled: Promise<string> | undefined;

async function compile(): Promise<string> {
  const directory = scratchDirectory("wire");
  process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
  const program = join(directory, "wire");
  await Bun.$`cc -O2 -o ${program} ${join(import.meta.dir, "wire.c")}`;
  return program;
}

const methodOf = ({ method, body }: Ask): string => method ?? (body === undefined ? "GET" : "POST");

function encodeAsk(ask: Ask): string {
  const { port, path, body, records = 1, replyBytes = 0 } = ask;
  const headers = {
    host: `127.0.0.1:${port}`,
    ...ask.headers,
    ...(body !== undefined && { "content-length": body.length }),
  };
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}`);
  const text = [`${methodOf(ask)} ${path} HTTP/1.1`, ...lines, "", body ?? ""].join("\r\n");
  return `${records} ${replyBytes} ${text.length}\n${text}`;
}

function encodePlan({ lanes, writesPerSecond = 0, discards = false }: Plan): string {
  const requests: string[] = [];
  const lines: string[] = [];
  for (const { role, connections, asks } of lanes) {
    const line = `${ROLES[role]} ${asks[0]!.port} ${requests.length} ${asks.length}\n`;
    for (let i = 0; i < connections; i++) lines.push(line);
    requests.push(...asks.map(encodeAsk));
  }
  const head = `${requests.length} ${lines.length} ${writesPerSecond} ${Number(discards)}\n`;
  return head + requests.join("") + lines.join("");
}

/** Starts a generator, and waits until its connections are open and its streams have begun. Needs `cc`. */
export async function openWire(plan: Plan): Promise<Wire> {
  compiled ??= compile();
  const child = Bun.spawn([await compiled], { stdin: "pipe", stderr: "pipe" });
  killAtExit(child);
  const output = child.stdout.getReader();
  const tell = async (text: string): Promise<string> => {
    child.stdin.write(text);
    await child.stdin.flush();
    // A pipe does not split so short a line.
    const { value } = await output.read();
    if (value === undefined) throw new Error(`The load failed: ${await child.stderr.text()}`);
    return new TextDecoder().decode(value);
  };
  await tell(encodePlan(plan));
  const { pids, readersPerWrite = 0 } = plan;
  return {
    async run(seconds, recordsMax = Number.MAX_SAFE_INTEGER) {
      const cpuSince = startCpuClock(pids);
      const line = await tell(`${seconds} ${Math.ceil(recordsMax)} ${readersPerWrite}\n`);
      const cpuMicroseconds = cpuSince();
      const { refused, status, ...run } = JSON.parse(line);
      if (refused > 0)
        throw new Error(
          `${refused} replies are errors or of a wrong size, the last with ${status}`,
        );
      if (run.deliveries !== run.records * readersPerWrite)
        throw new Error(`${run.records} writes have caused ${run.deliveries} deliveries`);
      return { ...run, cpuMicroseconds };
    },
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await child.exited;
    },
  };
}

/** Sends one request without the generator, and follows redirects to other ports. Rejects unless it succeeds. */
export async function send(ask: Ask, redirectsLeft = 3): Promise<Response> {
  const { port, path, headers = {}, body = null } = ask;
  const url = `http://127.0.0.1:${port}${path}`;
  // `fetch` would drop the token at a redirect.
  const reply = await fetch(url, { method: methodOf(ask), headers, body, redirect: "manual" });
  if (reply.ok) return reply;
  const text = await reply.text();
  const location = reply.headers.get("location");
  if (reply.status === 307 && location !== null && redirectsLeft > 0)
    return send({ ...ask, port: portOf(new URL(location, url).href) }, redirectsLeft - 1);
  throw new Error(`${methodOf(ask)} ${url}: ${reply.status} ${text.slice(0, 300)}`);
}

export const portOf = (url: string): number => Number(new URL(url).port);

/** Counts the marks and the bytes of a reply without keeping it. */
export async function countReply(reply: Response): Promise<{ records: number; bytes: number }> {
  const mark = MARK.charCodeAt(0);
  const count = { records: 0, bytes: 0 };
  for await (const piece of reply.body ?? []) {
    const bytes = Buffer.from(piece.buffer, piece.byteOffset, piece.length);
    for (let at = bytes.indexOf(mark); at >= 0; at = bytes.indexOf(mark, at + 1)) count.records++;
    count.bytes += bytes.length;
  }
  return count;
}

/** A JSON object of `bytes` bytes, at least 28, with a stamp and random letters. */
export function stampedValue(bytes: number): string {
  const around = (text: string): string => `{"t":"${STAMP}","v":"${text}"}`;
  const random = crypto.getRandomValues(new Uint8Array(bytes)).toBase64({ alphabet: "base64url" });
  return around(random.slice(0, bytes - around("").length));
}

/** Works on 16 items at a time. @returns the results in the order of the items. */
export async function inBatches<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let first = 0; first < items.length; first += 16)
    results.push(...(await Promise.all(items.slice(first, first + 16).map(work))));
  return results;
}

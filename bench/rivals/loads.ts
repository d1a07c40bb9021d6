// The loads of the comparison, and one turn of a system under one of them.

import { megabytesOf } from "../load/proc.ts";
import { benchDirectory } from "../load/servers.ts";
import {
  type Ask,
  inBatches,
  type Lanes,
  openWire,
  type Plan,
  portOf,
  type Run,
  send,
  stampedValue,
} from "../load/wire.ts";
import { type Format, type Stream, type System, startNodes } from "./systems.ts";

export interface Load {
  readonly title: string;
  readonly kind: "write" | "catch-up" | "live";
  readonly nodes: number;
  readonly streams: number;
  readonly connections: number;
  readonly format: Format;
  readonly valueBytes: number;
  readonly batchRecords: number;
}

export interface Settings {
  readonly seconds: number;
  readonly warmSeconds: number;
  /** Multiplies the records of a catch-up and the live readers. */
  readonly scale: number;
  readonly discards: boolean;
}

/** For live readers, `records` are deliveries. */
export interface Turn extends Run {
  readonly peakMB: number;
}

const CATCH_UP_RECORDS = 500_000;
/** Ends a turn of batches early, because Ursula keeps them all in memory. */
const WRITTEN_BYTES_MAX = 1 << 30;
const LIVE_WRITES_PER_SECOND = 100;
const LIVE_WRITERS = 32;

function singles(connections: number, streams: number, nodes = 1): Load {
  const where = `${streams > 1 ? "1,000 streams" : "one stream"}${nodes > 1 ? ", three nodes" : ""}`;
  const title = `single records of 64 bytes, ${connections} connections, ${where}`;
  const records = { format: "bytes", valueBytes: 64, batchRecords: 1 } as const;
  return { title, kind: "write", nodes, streams, connections, ...records };
}

const BATCHES = { nodes: 1, streams: 1, valueBytes: 100, batchRecords: 1000 };

/** The loads by the names that `--only` takes. */
export const LOADS: Readonly<Record<string, Load>> = {
  a64: singles(64, 1),
  a400: singles(400, 1),
  b64: singles(64, 1000),
  b400: singles(400, 1000),
  "c-json": {
    title: "batches of 1,000 records of 100 bytes, which the rivals get as a JSON array",
    ...{ ...BATCHES, kind: "write", format: "json", connections: 8 },
  },
  "c-lines": {
    title: "batches of 1,000 records of 100 bytes, which the rivals store as one run of bytes",
    ...{ ...BATCHES, kind: "write", format: "lines", connections: 8 },
  },
  d: {
    title: "four readers catch up on records of 100 bytes; a latency is that of a whole pass",
    ...{ ...BATCHES, kind: "catch-up", format: "lines", connections: 4 },
  },
  e: {
    title: "live readers of 100 writes a second; a record is a delivery, timed from its write",
    ...{ ...BATCHES, kind: "live", format: "text", connections: 1000, batchRecords: 1 },
  },
  f64: singles(64, 1, 3),
  f400: singles(400, 1, 3),
  "f-wide": singles(400, 1000, 3),
};

/** A stream with the port of the node that leads it. */
type Led = Stream & { readonly port: number };

const valuesOf = ({ batchRecords, valueBytes }: Load): string[] =>
  Array.from({ length: batchRecords }, () => stampedValue(valueBytes));

const writeTo = ({ append, port }: Led, load: Load): Ask => ({ ...append(valuesOf(load)), port });

const recordsIn = (asks: readonly Ask[]): number =>
  asks.reduce((sum, { records = 1 }) => sum + records, 0);

/** Gives each connection its share of the streams. A connection leaves out those that another node leads than its first. */
function writers(streams: readonly Led[], load: Load): Lanes[] {
  const sorted = streams.toSorted((a, b) => a.port - b.port);
  const startOf = (lane: number): number => Math.floor((lane * sorted.length) / load.connections);
  return Array.from({ length: load.connections }, (_, lane) => {
    const share = sorted.slice(startOf(lane), Math.max(startOf(lane) + 1, startOf(lane + 1)));
    const asks = share.filter(({ port }) => port === share[0]!.port).map((to) => writeTo(to, load));
    return { role: "repeat", connections: 1, asks };
  });
}

/** @returns the plan of a load, and the records that it has written to prepare it. */
async function prepare(
  streams: readonly Led[],
  load: Load,
  scale: number,
): Promise<[Omit<Plan, "pids">, number]> {
  const [stream] = streams as [Led];
  if (load.kind === "write") return [{ lanes: writers(streams, load) }, 0];
  if (load.kind === "live") {
    const readers = Math.ceil(load.connections * scale);
    const lanes: Lanes[] = [
      { role: "listen", connections: readers, asks: [{ ...stream.follow, port: stream.port }] },
      { role: "paced", connections: LIVE_WRITERS, asks: [writeTo(stream, load)] },
    ];
    return [{ lanes, writesPerSecond: LIVE_WRITES_PER_SECOND, readersPerWrite: readers }, 0];
  }
  // The stream has one batch already.
  const length = Math.ceil((CATCH_UP_RECORDS * scale) / load.batchRecords) - 1;
  const batches = Array.from({ length }, () => writeTo(stream, load));
  await inBatches(batches, async (batch) => (await send(batch)).text());
  const asks = await stream.read(stream.port);
  return [{ lanes: [{ role: "pass", connections: load.connections, asks }] }, recordsIn(batches)];
}

/** Starts the system, warms it up and measures it. Rejects unless it then has exactly the records that it has acknowledged. */
export async function takeTurn(system: System, load: Load, settings: Settings): Promise<Turn> {
  await using nodes = await startNodes(system, load.nodes);
  const created = await system.create(nodes.port, load.streams, load.format);
  // A first write finds the leader of each stream.
  const streams = await inBatches(created, async (stream): Promise<Led> => {
    const reply = await send(writeTo({ ...stream, port: nodes.port }, load));
    await reply.text();
    return { ...stream, port: portOf(reply.url) };
  });
  const [plan, prepared] = await prepare(streams, load, settings.scale);
  // The dirty pages of earlier turns would delay this one's fsyncs.
  await Bun.$`sync -f ${benchDirectory}`;

  await using wire = await openWire({ ...plan, pids: nodes.pids, discards: settings.discards });
  const recordsMax = load.kind === "write" ? WRITTEN_BYTES_MAX / load.valueBytes : undefined;
  const warm = await wire.run(settings.warmSeconds, recordsMax && recordsMax / 4);
  const run = await wire.run(settings.seconds, recordsMax);
  const peakMB = nodes.pids.reduce((sum, pid) => sum + megabytesOf(pid, "VmHWM"), 0);

  const written = load.kind === "catch-up" ? prepared : warm.records + run.records;
  const acknowledged = streams.length * load.batchRecords + written;
  const distinct = system.sharesStreams ? streams.slice(0, 1) : streams;
  const stored = recordsIn((await inBatches(distinct, ({ read, port }) => read(port))).flat());
  if (stored !== acknowledged)
    throw new Error(`It has acknowledged ${acknowledged} records, but stores ${stored}`);
  return { ...run, peakMB, records: load.kind === "live" ? run.deliveries : run.records };
}

// Measures the processor time and the memory of a node that takes log records in OTLP, and how long other requests wait meanwhile.
// Usage: bun bench/otlp.ts [--binary dist/ayder-linux-x64] [--batches 8192,81920] [--records 2000000]

import { readdirSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { startOwnNode } from "./load/own-node.ts";
import { megabytesOf, threadMs } from "./load/proc.ts";
import { printTable } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    batches: { type: "string", default: "8192,81920" },
    records: { type: "string", default: "2000000" },
  },
});

const RESOURCE = { "service.name": "shop", "host.name": "web-1" };
const nanosOf = (i: number): bigint => 1_767_225_600_000_000_000n + BigInt(i) * 1_000_003n;
const lineOf = (i: number): string => `GET /api/orders/${i * 7919} 200 in ${i % 997} ms`;
const attributesOf = (i: number) => ({ "log.file.name": "app.log", user: `u${i % 5000}` });

const field = (number: number, content: Uint8Array | string): Uint8Array =>
  new BinaryWriter().tag(number, WireType.LengthDelimited).bytes(Buffer.from(content)).finish();
const binaryPairs = (number: number, pairs: Record<string, string>): Uint8Array[] =>
  Object.entries(pairs).map(([key, text]) =>
    field(number, Buffer.concat([field(1, key), field(2, field(1, text))])),
  );
const jsonPairs = (pairs: Record<string, string>) =>
  Object.entries(pairs).map(([key, stringValue]) => ({ key, value: { stringValue } }));

/** The body of a batch, by its content type. */
const ENCODINGS: Record<string, (numbers: number[]) => Uint8Array> = {
  "application/x-protobuf": (numbers) => {
    const records = numbers.map((i) => {
      const time = new BinaryWriter().tag(1, WireType.Bit64).fixed64(nanosOf(i)).finish();
      return field(
        2,
        Buffer.concat([
          time,
          field(3, "INFO"),
          field(5, field(1, lineOf(i))),
          ...binaryPairs(6, attributesOf(i)),
        ]),
      );
    });
    const resource = field(1, Buffer.concat(binaryPairs(1, RESOURCE)));
    return field(1, Buffer.concat([resource, field(2, Buffer.concat(records))]));
  },
  "application/json": (numbers) => {
    const logRecords = numbers.map((i) => ({
      timeUnixNano: `${nanosOf(i)}`,
      severityText: "INFO",
      body: { stringValue: lineOf(i) },
      attributes: jsonPairs(attributesOf(i)),
    }));
    const resource = { attributes: jsonPairs(RESOURCE) };
    return Buffer.from(
      JSON.stringify({ resourceLogs: [{ resource, scopeLogs: [{ logRecords }] }] }),
    );
  },
};

const processorMs = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + threadMs(pid, thread), 0);

async function measure(
  type: string,
  plain: Uint8Array,
  batch: number,
  directory: string,
): Promise<string[]> {
  await using node = await startOwnNode(values.binary, directory);
  const headers = { authorization: "Bearer dev", "content-type": type, "content-encoding": "gzip" };
  const init = { method: "POST", headers, body: Bun.gzipSync(plain as Uint8Array<ArrayBuffer>) };
  const send = async (): Promise<number> =>
    (await fetch(`http://127.0.0.1:${node.port}/broker/topics/logs/ingest/v1/logs`, init)).status;
  const status = await send();
  if (status !== 200) return [`${status}`, "", ""];
  const state = { isOver: false, waitMs: 0, peak: 0 };
  const probe = async (): Promise<void> => {
    for (; !state.isOver; await Bun.sleep(10)) {
      const startMs = performance.now();
      await node.call("GET", "/health");
      state.waitMs = Math.max(state.waitMs, performance.now() - startMs);
      state.peak = Math.max(state.peak, megabytesOf(node.pid, "RssAnon"));
    }
  };
  const [before, probing, batches] = [
    processorMs(node.pid),
    probe(),
    Math.ceil(Number(values.records) / batch),
  ];
  for (let i = 0; i < batches; i++)
    if ((await send()) !== 200) throw new Error("A batch was refused");
  state.isOver = true;
  await probing;
  const perSecond = (1000 * batches * batch) / (processorMs(node.pid) - before);
  return [perSecond, state.peak, state.waitMs].map((figure) => figure.toFixed(0));
}

const rows: string[][] = [];
for (const [type, encode] of Object.entries(ENCODINGS))
  for (const batch of values.batches.split(",").map(Number)) {
    const directory = scratchDirectory("otlp");
    try {
      const body = encode(Array.from({ length: batch }, (_, i) => i));
      rows.push([type, `${batch}`, ...(await measure(type, body, batch, directory))]);
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }
printTable(
  ["encoding", "batch", "records per processor second", "peak MB", "longest wait, ms"],
  rows,
);

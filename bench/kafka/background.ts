// Waits for the work that a broker does after a load, and measures it. The broker must not be paused.

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { call } from "../ratios/turns.ts";
import {
  type AyderBroker,
  type Broker,
  isAyder,
  NO_USAGE,
  plus,
  type Usage,
  usageOf,
} from "./brokers.ts";

const LOOK_MS = 250;
/** An idle broker with 1,000 partitions stays below this share of a core. */
const BUSY_SHARE_MIN = 0.1;
const QUIET_MS = 750;
/** A node looks for due files only now and then, and first builds their indexes. */
const NOTICE_MS = 1000;
const SETTLE_MS_MAX = 120_000;
const FILLER = "0".repeat(512 << 10);
/** The current segment, and the two newest full ones, which a node does not sort. */
const SEGMENTS_NEW = 3;

/**
 * Waits until a broker is quiet. Throws if that takes more than two minutes.
 * @param writtenMs When its last write ended, by `performance.now()`. A node then gets the time until its compression is due.
 * @returns what it has used meanwhile. The CPU time of quiet moments is left out, or a longer wait would look like more work.
 */
export async function settle(broker: Broker, writtenMs = Number.NEGATIVE_INFINITY): Promise<Usage> {
  const startedMs = performance.now();
  const dueMs = isAyder(broker) ? writtenMs + broker.storage.compressAfterMs + NOTICE_MS : 0;
  let [used, last, busyMs] = [NO_USAGE, usageOf(broker), Math.max(startedMs, dueMs)];
  while (performance.now() < busyMs + QUIET_MS) {
    if (performance.now() - startedMs > SETTLE_MS_MAX)
      throw new Error(`The broker ${broker.name} is still busy after ${SETTLE_MS_MAX} ms`);
    await Bun.sleep(LOOK_MS);
    const look = plus(usageOf(broker), last, -1);
    last = plus(last, look);
    const isBusy = look.cpuMicroseconds > BUSY_SHARE_MIN * LOOK_MS * 1000;
    // Throttled work has little CPU time, but it writes.
    if (isBusy || look.writtenBytes > 64 << 10) busyMs = Math.max(busyMs, performance.now());
    used = plus(used, isBusy ? look : { ...look, cpuMicroseconds: 0 });
  }
  return used;
}

/** Writes zeros to a topic that nobody reads. */
async function displace(node: AyderBroker, bytes: number): Promise<void> {
  const path = "/broker/topics/filler/produce?partition=0";
  for (let sent = 0; sent < bytes; sent += FILLER.length) await call(node.url + path, FILLER);
}

/**
 * Makes all records of a node old: fills its newest segments with zeros, and waits until it is quiet.
 * @returns its CPU time in microseconds, that of the zeros included.
 */
export async function age(node: AyderBroker): Promise<number> {
  const before = usageOf(node);
  await displace(node, SEGMENTS_NEW * node.storage.segmentBytes);
  const filled = plus(usageOf(node), before, -1);
  return plus(filled, await settle(node, performance.now())).cpuMicroseconds;
}

const fillerMicroseconds = new WeakMap<AyderBroker, number>();

/** Like `age`, but returns only the cost of the earlier records. It learns that of the zeros once, by writing them again. */
export async function costOfAging(node: AyderBroker): Promise<Usage> {
  const known = filesOf(node).sealed;
  const used = await age(node);
  // What a node writes to preallocate segments for the zeros varies too much to subtract it. Compressed, they take no space.
  const rewritten = [...filesOf(node).sealed].filter(
    ([name]) => !known.has(name) && !name.endsWith(".log"),
  );
  const filler = fillerMicroseconds.get(node) ?? (await age(node));
  fillerMicroseconds.set(node, filler);
  return { cpuMicroseconds: used - filler, writtenBytes: sumOf(rewritten) };
}

const sumOf = (files: readonly [string, number][]): number =>
  files.reduce((sum, [, bytes]) => sum + bytes, 0);

/** The sizes of a node's log files by their names, without the current segment and the preallocated one. */
export function filesOf({ data }: AyderBroker) {
  const names = readdirSync(data).sort();
  const open = names.filter((name) => name.endsWith(".log")).slice(-2);
  const files = names
    .filter((name) => /\.(log|archive)(\.zst)?$/.test(name) && !open.includes(name))
    .map((name): [string, number] => [
      name,
      statSync(join(data, name), { throwIfNoEntry: false })?.size ?? 0,
    ]);
  const archives = files.filter(([name]) => name.includes(".archive")).length;
  return { sealed: new Map(files), archives };
}

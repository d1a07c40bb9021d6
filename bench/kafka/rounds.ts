// Gives the loads to paused brokers in turn, and makes the rows of the comparison. A load that writes has all its rounds, with
// those that read its records, before the next begins. So its background work can be awaited, and charged to it.

import { median } from "../load/report.ts";
import type { KafkaRow } from "../pages/kafka.ts";
import { age, costOfAging, filesOf, settle } from "./background.ts";
import {
  awake,
  type Broker,
  inTurn,
  isAyder,
  mebibytesOf,
  NO_USAGE,
  plus,
  type Usage,
  usageOf,
} from "./brokers.ts";
import { connectClient } from "./client.ts";
import { FIGURES, type FigureName, LOADS, type Load } from "./loads.ts";

interface Options {
  /** Without round 0, which only warms up the compilers. */
  readonly rounds: number;
  /** Multiplies records and seconds. */
  readonly scale: number;
  readonly limitSeconds: number;
}

/** Round 0 repeats a read for this long, on every broker. One short read is over before either compiler is. */
const WARM_MS = 4000;

/** What one broker has done in one load. */
interface Tally {
  /** Without round 0. */
  readonly runs: Readonly<Record<Exclude<FigureName, "peak">, number>>[];
  /** The records of all rounds, and the background work that they have caused. */
  records: number;
  background: Usage;
  peak: number;
  hasStopped: boolean;
}

/** Runs the `chosen` loads, and those that write what they read. @returns the rows of the chosen ones. */
export async function compare(
  brokers: readonly Broker[],
  chosen: readonly Load[],
  options: Options,
): Promise<KafkaRow[]> {
  const comparison = new Comparison(options);
  for (const write of LOADS.filter((load) => load.reads === undefined)) {
    const reads = chosen.filter((load) => load.reads === write.name);
    const isShown = chosen.includes(write);
    if (!isShown && reads.length === 0) continue;
    const taking = brokers.filter(({ name }) => !(write.isWide && name === "kafka-fsync"));
    const [fresh, old] = write.isWide ? [[], reads] : [reads, []];
    await comparison.write(taking, write, fresh);
    // A bulk load leaves less than a segment undone, whose cost is lower than the noise of the zeros.
    if (isShown || old.length > 0)
      await comparison.finish(taking, write, isShown && !isBulk(write));
    for (const read of old) await comparison.readOld(taking, read);
  }
  const memory = (unit: string, field: "VmHWM" | "VmRSS"): KafkaRow => ({
    load: "memory",
    unit,
    values: Object.fromEntries(brokers.map((it) => [it.name, mebibytesOf(it, field)])),
  });
  return [
    ...chosen.flatMap((load) => comparison.rowsOf(load)),
    memory("MiB at the peak", "VmHWM"),
    memory("MiB at the end", "VmRSS"),
  ];
}

class Comparison {
  readonly #options: Options;
  readonly #tallies = new Map<Load, Map<Broker, Tally>>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** All rounds of a load that writes. In each, the `fresh` loads read its records before a node compresses them. */
  async write(brokers: readonly Broker[], write: Load, fresh: readonly Load[]): Promise<void> {
    for (let round = 0; round <= this.#options.rounds; round++)
      for (const broker of inTurn(brokers, round))
        await awake(broker, async () => {
          await this.#run(broker, write, round);
          const writtenMs = performance.now();
          for (const read of fresh) await this.#run(broker, read, round);
          // The other loads fill a segment too seldom to wait for its compression in each round.
          const used = await settle(broker, isBulk(write) ? writtenMs : undefined);
          // Round 0 also pays for the compilers, and for the new topics.
          if (round > 0)
            this.#charge(broker, write, used, (this.#options.rounds + 1) / this.#options.rounds);
        });
  }

  /** Makes a node do the work that it puts off until a load's records are old. Kafka has none: it never rewrites these topics. */
  async finish(brokers: readonly Broker[], write: Load, isCharged: boolean): Promise<void> {
    for (const node of brokers.filter(isAyder)) {
      if (isCharged) this.#charge(node, write, await awake(node, () => costOfAging(node)));
      else await awake(node, () => age(node));
      console.error(`${write.name}, ${node.name}: quiet, with ${filesOf(node).archives} archives`);
    }
  }

  /** All rounds of a load that reads what all rounds of another have written. */
  async readOld(brokers: readonly Broker[], read: Load): Promise<void> {
    for (let round = 0; round <= this.#options.rounds; round++)
      for (const broker of inTurn(brokers, round).filter(
        (it) => !this.#tallyOf(it, read).hasStopped,
      ))
        await awake(broker, async () => {
          // A broker may still be working for a reader of the previous load that has given up.
          if (round === 0) await settle(broker);
          await this.#run(broker, read, round);
          if (this.#tallyOf(broker, read).hasStopped) return;
          const used = await settle(broker);
          if (round > 0)
            this.#charge(broker, read, used, (this.#options.rounds + 1) / this.#options.rounds);
        });
  }

  rowsOf(load: Load): KafkaRow[] {
    const all = [...(this.#tallies.get(load) ?? [])];
    const stopped = all.filter(([, tally]) => tally.hasStopped).map(([{ name }]) => name);
    const ofEach = (figure: (tally: Tally) => number): KafkaRow["values"] =>
      Object.fromEntries(
        all.filter(([, it]) => !it.hasStopped).map(([{ name }, it]) => [name, figure(it)]),
      );
    return load.figures.map((figure) => {
      const row = {
        load: load.title,
        unit: FIGURES[figure],
        ...(stopped.length > 0 && { stopped }),
      };
      if (figure === "peak") return { ...row, values: ofEach(({ peak }) => peak) };
      const isCost = figure === "cpu" || figure === "written";
      // Background work comes in whole segments, so every round gets the mean. Noise can make it negative.
      const later = ({ background, records }: Tally): number =>
        isCost ? Math.max(0, costsOf(load, background, records)[figure]) : 0;
      const over = (pick: (rounds: number[]) => number) =>
        ofEach((tally) => pick(tally.runs.map((run) => run[figure])) + later(tally));
      return {
        ...row,
        values: over(median),
        lowest: over((rounds) => Math.min(...rounds)),
        highest: over((rounds) => Math.max(...rounds)),
        ...(isCost && { background: ofEach(later) }),
      };
    });
  }

  async #run(broker: Broker, load: Load, round: number): Promise<void> {
    const endMs = performance.now() + WARM_MS * this.#options.scale;
    const records = await this.#runOnce(broker, load, round);
    this.#tallyOf(broker, load).records += records;
    const mayRepeat = load.reads !== undefined || load.work.kind === "singles";
    while (round === 0 && mayRepeat && performance.now() < endMs)
      await this.#runOnce(broker, load, round);
  }

  /** Returns the number of records. */
  async #runOnce(broker: Broker, load: Load, round: number): Promise<number> {
    const { rounds, scale, limitSeconds } = this.#options;
    const work = round === 0 ? (load.warmUp ?? load.work) : load.work;
    const topic = `${load.reads ?? load.name}${load.isWide ? "" : `-${round}`}`;
    const topics = work.topics ?? 1;
    const ofRound = topics * Math.ceil(((work.records ?? 0) * scale) / topics);
    const run = await connectClient(broker.address, topic, {
      ...work,
      ...(isAyder(broker) && { topicCodec: "" }),
      records: load.isWide && load.reads !== undefined ? ofRound * (rounds + 1) : ofRound,
      seconds: (work.seconds ?? 0) * scale,
      limit: limitSeconds,
    });
    const before = usageOf(broker);
    const { records, seconds, batches, fetchedBytes, p50, p99, hasStopped } = await run();
    const costs = costsOf(load, plus(usageOf(broker), before, -1), records);
    const [rate, tally] = [records / seconds, this.#tallyOf(broker, load)];
    if (round > 0) tally.runs.push({ rate, ...costs, fetched: fetchedBytes / records, p50, p99 });
    tally.hasStopped ||= hasStopped;
    tally.peak = mebibytesOf(broker, "VmHWM");
    const facts = [
      hasStopped ? `stops after ${records} records` : `${Math.round(rate)} records/s`,
      ...(p99 > 0 ? [`p99 ${p99.toFixed(1)} ms`] : []),
      ...(batches > 0 ? [`${(records / batches).toFixed(2)} records per batch`] : []),
    ];
    console.error(`round ${round}: ${load.name}, ${broker.name}: ${facts.join(", ")}`);
    return records;
  }

  /** @param factor Extends the work of the measured rounds to all rounds. */
  #charge(broker: Broker, load: Load, used: Usage, factor = 1): void {
    const tally = this.#tallyOf(broker, load);
    tally.background = plus(tally.background, used, factor);
    tally.peak = mebibytesOf(broker, "VmHWM");
  }

  #tallyOf(broker: Broker, load: Load): Tally {
    return this.#tallies.getOrInsert(load, new Map()).getOrInsert(broker, {
      runs: [],
      records: 0,
      background: NO_USAGE,
      peak: 0,
      hasStopped: false,
    });
  }
}

/** Whether a load writes large batches at full speed. */
const isBulk = ({ work }: Load): boolean => work.kind === "write";

const costsOf = ({ work }: Load, used: Usage, records: number) => ({
  cpu: used.cpuMicroseconds / records,
  written: used.writtenBytes / records / work.bytes,
});

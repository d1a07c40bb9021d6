// Finds the causes of slow replies. Compares the times that the node reports with other events at the same moment,
// such as garbage collections.

/** The breakdown of a request's latency inside the node, in microseconds. The node reports it if a request contains `timing=1`. */
export interface Parts {
  readonly queue: number;
  readonly server: number;
  readonly syncWait: number;
}

const NO_PARTS: Parts = { queue: 0, server: 0, syncWait: 0 };

/** Parses the server-side timings in the last fields of a produce reply. @returns zeros if the reply has none. */
export function readParts(ending: string): Parts {
  const at = ending.lastIndexOf(',"queue_us":');
  if (at < 0) return NO_PARTS;
  const numberOf = (name: string): number =>
    Number.parseInt(ending.slice(ending.indexOf(name, at) + name.length), 10) || 0;
  return {
    queue: numberOf('"queue_us":'),
    server: numberOf('"server_us":'),
    syncWait: numberOf('"sync_wait_us":'),
  };
}

/** A reply with high latency in a benchmark. Times are milliseconds of `performance.now()`. */
export interface SlowReply {
  readonly intended: number;
  readonly sent: number;
  readonly now: number;
  readonly parts: Parts;
}

/** The pauses from one source, such as the garbage collector, sorted by their end times. */
export class Pauses {
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];
  sumMs = 0;
  worstMs = 0;

  get count(): number {
    return this.#ends.length;
  }

  /** Records a pause, such as a garbage collection. @param joinMs If the gap to the previous pause is shorter, both count as one. */
  add(start: number, end: number, joinMs = 0): void {
    const before = this.#ends.at(-1) ?? Number.NEGATIVE_INFINITY;
    if (start - before < joinMs) {
      this.sumMs += end - before;
      this.#ends[this.#ends.length - 1] = end;
    } else {
      this.sumMs += end - start;
      this.#starts.push(start);
      this.#ends.push(end);
    }
    const last = this.#ends.length - 1;
    this.worstMs = Math.max(this.worstMs, end - (this.#starts[last] as number));
  }

  /** Records a pause (such as a garbage collection) that ends now and lasted `lengthMs`. */
  ended(lengthMs: number): void {
    const now = performance.now();
    this.add(now - lengthMs, now);
  }

  /** The total length of the recorded pauses between the times `from` and `to`, in milliseconds. */
  within(from: number, to: number): number {
    let sum = 0;
    for (let i = this.#firstAfter(from); i < this.#ends.length; i++) {
      const end = this.#ends[i] as number;
      sum += Math.max(0, Math.min(end, to) - Math.max(this.#starts[i] as number, from));
      // The pauses are sorted by end time and none is longer than `worstMs`, so all further pauses begin after `to`.
      if (end - this.worstMs > to) break;
    }
    return sum;
  }

  /** For each second after `begin`, returns the length of the longest pause that ended in that second. */
  worstBySecond(begin: number, seconds: number): number[] {
    const worst = new Array<number>(seconds).fill(0);
    this.#ends.forEach((end, i) => {
      const at = Math.floor((end - begin) / 1000);
      if (at >= 0 && at < seconds)
        worst[at] = Math.max(worst[at] as number, end - (this.#starts[i] as number));
    });
    return worst;
  }

  summary(): { readonly count: number; readonly sumMs: number; readonly worstMs: number } {
    return { count: this.count, sumMs: this.sumMs, worstMs: this.worstMs };
  }

  #firstAfter(moment: number): number {
    let low = 0;
    let high = this.#ends.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#ends[middle] as number) < moment) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** All pauses observed during a benchmark, by source: the machine, the node and the load generator. */
export interface Seen {
  /** Periods in which the processors ran at a fraction of their speed. */
  readonly slowdowns: Pauses;
  /** Pauses of the node's garbage collector. */
  readonly collections: Pauses;
  /** Periods in which the node's main thread waited for a processor. */
  readonly waits: Pauses;
  /** Periods in which the load generator was late for its own timer. */
  readonly stalls: Pauses;
}

/** Descriptions of the causes of slow replies. */
export const CAUSES = {
  machine: "the machine: its processors ran at a fraction of their speed",
  collector: "garbage collection in the node",
  processor: "the node waited for a processor",
  sync: "the disk: a write and its sync",
  queue: "the disk: waiting for the previous write",
  generator: "a stall of the load generator",
  node: "the node's own work",
  outside: "outside of the node: sockets, or the event loop of the node or generator",
} as const;

/** The cause of a slow reply: a key of `CAUSES`. */
export type Cause = keyof typeof CAUSES;

/** Slow replies that arrived together. They have one cause, because the later writes had to wait for the earlier ones. */
export interface Episode {
  readonly cause: Cause;
  readonly fromMs: number;
  readonly writes: number;
  /** The highest latency in this group of slow replies, from the intended send time. */
  readonly worstMs: number;
  /** The highest latency in a group of slow replies, from the actual send time. The following fields break this latency down by component. */
  readonly serviceMs: number;
  readonly syncMs: number;
  readonly queueMs: number;
  readonly machineMs: number;
  readonly collectorMs: number;
  readonly processorMs: number;
  readonly generatorMs: number;
}

/** Groups slow replies whose ends are less than `gapMs` apart. @param replies Sorted by their ends. */
export function episodesOf(replies: readonly SlowReply[], seen: Seen, gapMs: number): Episode[] {
  const groups: SlowReply[][] = [];
  let before = Number.NEGATIVE_INFINITY;
  for (const reply of replies) {
    if (reply.now - before < gapMs) groups.at(-1)?.push(reply);
    else groups.push([reply]);
    before = reply.now;
  }
  return groups.map((group) => {
    const longest = group.reduce((a, b) => (b.now - b.sent > a.now - a.sent ? b : a));
    const { sent, now, parts } = longest;
    const found = {
      serviceMs: now - sent,
      syncMs: parts.syncWait / 1000,
      queueMs: parts.queue / 1000,
      machineMs: seen.slowdowns.within(sent, now),
      collectorMs: seen.collections.within(sent, now),
      processorMs: seen.waits.within(sent, now),
      generatorMs: seen.stalls.within(sent, now),
    };
    return {
      ...found,
      cause: causeOf(found, parts.server / 1000),
      fromMs: Math.min(...group.map(({ intended }) => intended)),
      writes: group.length,
      worstMs: Math.max(...group.map((reply) => reply.now - reply.intended)),
    };
  });
}

/**
 * Returns the component that caused at least half of a reply's latency. If several did, the first in the order of `CAUSES` is the
 * root cause.
 */
function causeOf(
  found: Omit<Episode, "cause" | "fromMs" | "writes" | "worstMs">,
  serverMs: number,
): Cause {
  const half = found.serviceMs / 2;
  if (found.machineMs >= half) return "machine";
  if (found.collectorMs >= half) return "collector";
  if (found.processorMs >= half) return "processor";
  if (found.syncMs >= half) return "sync";
  if (found.syncMs + found.queueMs >= half) return "queue";
  if (found.generatorMs >= half) return "generator";
  return serverMs >= half ? "node" : "outside";
}

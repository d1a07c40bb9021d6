// The memory that all query processes share: what the node's own process leaves of the machine or container. The node must
// end a query before the kernel does, because Kubernetes answers a lack of memory by killing the whole container.

import { readFileSync } from "node:fs";
import { limits } from "../../base/config/mod.ts";
import { reserveBytesOf } from "../../base/lib/runtime/process-memory.ts";

/** How fast a process is assumed to fill new memory: 2 GB a second. */
const GROWTH_BYTES_PER_MS = 2_000_000;
const CHECK_MS_MIN = 4;
/** What a query process takes before its first record. */
export const PROCESS_BYTES = 12 << 20;
/** Memory that must be free for one more query to begin beside others: a new process and its first records. */
const START_BYTES = 48 << 20;
/** What a process takes besides DuckDB's `memory_limit`, with the records that it is loading. */
const ENGINE_BYTES = 56 << 20;
/** With a lower `memory_limit`, ordinary statements fail instead of spilling. */
const ENGINE_LIMIT_BYTES_MIN = 32 << 20;
/** DuckDB does not count all of its memory, so its limit is only this share of what it may take. */
const COUNTED_SHARE = 0.85;
/** The least memory that is set aside for an SQL statement. */
export const STATEMENT_BYTES_MIN = ENGINE_BYTES + ENGINE_LIMIT_BYTES_MIN;
/** Memory that must be free for a statement to begin beside others. The node itself grows while it reads their records. */
export const STATEMENT_START_BYTES = STATEMENT_BYTES_MIN + (32 << 20);

/** DuckDB's `memory_limit` in a process that may take `grantedBytes`, and has `usedBytes` from earlier requests. */
export const engineLimitOf = (grantedBytes: number, usedBytes: number): number =>
  Math.max(
    ENGINE_LIMIT_BYTES_MIN,
    Math.floor(COUNTED_SHARE * (grantedBytes - Math.max(ENGINE_BYTES, usedBytes))),
  );

/** Bytes of private memory of a process, which the kernel cannot drop; 0 when the process has ended. */
export function privateBytes(pid: number): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "latin1");
    return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1] ?? 0);
  } catch {
    return 0;
  }
}

/** The shared memory of query processes at one moment. */
export class MemoryBudget {
  readonly #leftBytes: number;
  readonly #reserveBytes: number;

  /** @param nodeBytes The memory that the node's own process takes now. */
  constructor(limitBytes: number, nodeBytes: number) {
    this.#leftBytes = limitBytes - nodeBytes;
    this.#reserveBytes = reserveBytesOf(limitBytes);
  }

  /** Bytes that so many running queries may take together. Each adds half a reserve for its growth until the next measurement. */
  bytesFor(queries: number): number {
    return Math.max(0, this.#leftBytes - Math.ceil(((queries + 1) * this.#reserveBytes) / 2));
  }

  /**
   * Whether one more query may begin.
   * @param running The bytes of each running query.
   * @param starting The number of processes that start for other queries.
   * @param startBytes What each new query needs.
   */
  admits(running: readonly number[], starting = 0, startBytes = START_BYTES): boolean {
    const others = running.length + starting;
    return others === 0 || sum(running) + (starting + 1) * startBytes <= this.bytesFor(others + 1);
  }

  /**
   * The memory to set aside for an SQL statement that begins. DuckDB fills what it gets before it spills, so half of the free
   * memory stays for later queries and for the node.
   * @param running The bytes that each running query has or may take.
   */
  grantBeside(running: readonly number[]): number {
    const freeBytes = this.bytesFor(running.length + 1) - sum(running);
    return Math.max(STATEMENT_BYTES_MIN, Math.floor(freeBytes / 2));
  }

  /**
   * The index of the query to end; -1 if all fit. It is the newest query with more than an equal share, so small queries and
   * the work of old ones are spared.
   * @param running The bytes of each running query, oldest first.
   */
  victimOf(running: readonly number[]): number {
    const bytesMax = this.bytesFor(running.length);
    if (sum(running) <= bytesMax) return -1;
    return running.findLastIndex((bytes) => bytes > bytesMax / running.length);
  }

  /** Milliseconds until the next measurement: the time in which the queries and the node could fill the free memory. */
  checkIntervalMs(running: readonly number[]): number {
    const freeBytes = this.bytesFor(running.length) - sum(running);
    const fullMs = freeBytes / (GROWTH_BYTES_PER_MS * (running.length + 1));
    return Math.max(CHECK_MS_MIN, Math.min(limits.QUERY_CHECK_MS, Math.floor(fullMs)));
  }
}

/** Adds up the bytes of several processes. */
export const sum = (bytes: readonly number[]): number => bytes.reduce((all, one) => all + one, 0);

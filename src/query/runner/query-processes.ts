// Starts processes for queries when they are needed, keeps a few of them for the next queries, and
// kills those that take too much time or memory. A query waits while the running ones leave no
// memory for it.
//
// A process can be killed at any point of a statement, and the node goes on. `run` takes these
// steps:
//
// 1. The query waits for an idle or a new process. A free one goes to the tenant (scope) that runs
//    the fewest queries. The wait counts against the query's time limit. An SQL statement first
//    waits for DuckDB's library, and gets a share of the memory and of the disk when it begins.
// 2. `#converse` answers the process's requests for tables and records, and passes its reply on.
// 3. Meanwhile the timer `#check` measures the processes. It lowers the priority of a slow one, and
//    kills one that exceeds its own limit. If all together take too much, `giveWay` kills the idle
//    ones first, and then running ones.
// 4. The process returns to the pool, unless it was slowed down, has grown large, or has left files.
//
// A run keeps the first reason for which it was interrupted, and that chooses its refusal.

import { limits } from "../../base/config/mod.ts";
import { assert } from "../../base/lib/assert.ts";
import { type ByteWriter, encodeText } from "../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { SchemasSource } from "./decode-request.ts";
import { CLIENT_GONE, type Interruption, refusalOf, type Wait } from "./interruptions.ts";
import {
  engineLimitOf,
  MemoryBudget,
  PROCESS_BYTES,
  privateBytes,
  STATEMENT_BYTES_MIN,
  STATEMENT_START_BYTES,
  sum,
} from "./memory-budget.ts";
import type { Coverage, Instruction, Question } from "./messages.ts";
import { QueryProcess } from "./query-process.ts";
import type { TableSource } from "./sql-request.ts";
import { type SqlSite, SqlSupplies } from "./sql-supplies.ts";

type Asked<Kind extends Question["ask"]> = Extract<Question, { readonly ask: Kind }>;

/** The records that a query process asks the node for. */
export type WantedRecords = Asked<"records">;

/** The callbacks through which a running query gets records from the node and sends its reply. */
export interface QueryHost {
  /** Finds the offset ranges to load for the tables of an SQL statement. */
  tables(names: readonly string[]): Promise<Result<readonly TableSource[], Refusal>>;
  /** Finds the topic of the schema registry, if the client may read it. */
  schemas(): Result<SchemasSource, Refusal>;
  /** Writes the requested records into the node's answer to the query process. */
  records(
    wanted: WantedRecords,
    into: ByteWriter,
  ): Refusal | undefined | Promise<Refusal | undefined>;
  /** Sends a chunk of the query's reply. Resolves when the client is ready for more; with false if it has disconnected. */
  send(piece: Uint8Array, coverage: Coverage): Promise<boolean>;
}

/** A query, join or SQL statement to run in a child process. */
export interface Query {
  readonly request: Extract<Instruction, { readonly run: unknown }>["run"];
  /** The query or join and its decoding options (`StreamDetails`), as JSON text. */
  readonly details?: string;
  readonly host: QueryHost;
  /** The scope for which it counts. A free process goes to the scope that runs fewest. */
  readonly scope?: Scope;
  /** Milliseconds that the query may take, including the wait for a free query process. */
  readonly timeMsMax: number;
  /** Aborted when the client of the query disconnects. */
  readonly signal: AbortSignal;
}

/** The last chunk of the reply of a finished query. */
export interface Ending extends Coverage {
  readonly piece: Uint8Array;
}

/** A query that is running, or waits for a free query process. */
interface Run {
  readonly scope: Scope | undefined;
  readonly isSql: boolean;
  /** The memory and the disk space that are set aside for an SQL statement. */
  granted: { readonly memoryBytes: number; readonly spillBytes: number };
  process: QueryProcess | undefined;
  interruption: Interruption | undefined;
  /** Ends the query's wait for a free process. */
  wake: () => void;
  /** When it got its process, as `performance.now()`. */
  begunMs: number;
  /** From when the query counts as running, as `performance.now()`. */
  startMs: number;
  /** The memory limit that the refusal names. */
  bytesMax: number;
}

/** The pool of a node's query processes. */
export class QueryProcesses {
  readonly #program: readonly string[];
  readonly #libraryPath: string | undefined;
  readonly #logger: Logger;
  readonly #processesMax: number;
  readonly #memoryBytesMax: number;
  readonly #limitBytes: number;
  readonly #nodeBytes: () => number;
  readonly #sql: SqlSupplies;
  /** Idle query processes, each with the timer that stops it. */
  readonly #idle = new Map<QueryProcess, ReturnType<typeof setTimeout>>();
  readonly #running = new Set<Run>();
  readonly #waiting = new Set<Run>();
  readonly #starting = new Set<QueryProcess>();
  /** All processes that have not exited, also the killed ones. */
  readonly #existing = new Set<QueryProcess>();
  /** The timer of the next `#check`. */
  #watch: { readonly atMs: number; readonly timer: ReturnType<typeof setTimeout> } | undefined;
  #isStopped = false;
  /** The memory that the node is about to take for the requests that it has admitted. */
  promisedBytes = (): number => 0;
  /** The memory of all processes at the last measurement. */
  #lastBytes = 0;
  /** Number of queries since the node started. */
  #queries = 0;
  /** Number of queries that ended early, by reason. */
  readonly #interrupted: Record<Interruption, number> = {
    time_ms: 0,
    memory_bytes: 0,
    memory_shared: 0,
    disk_short: 0,
    client_gone: 0,
    node_stopping: 0,
    crash: 0,
  };

  /** @param options.program The command line that starts this program. Query processes are started with it. */
  constructor(options: {
    readonly program: readonly string[];
    /** The node's `LD_LIBRARY_PATH`: the same binary needs the same libraries. */
    readonly libraryPath?: string | undefined;
    readonly logger: Logger;
    readonly processesMax: number;
    /** Maximum bytes of memory that one query process may take. */
    readonly memoryBytesMax: number;
    /** Bytes of memory for the node and all its query processes together. */
    readonly limitBytes: number;
    readonly sqlSite: SqlSite;
    /** For tests: replaces the measurement of the node's own memory. */
    readonly nodeBytes?: () => number;
  }) {
    this.#program = options.program;
    this.#libraryPath = options.libraryPath;
    this.#logger = options.logger;
    this.#processesMax = options.processesMax;
    this.#memoryBytesMax = options.memoryBytesMax;
    this.#limitBytes = options.limitBytes;
    this.#sql = new SqlSupplies(options.sqlSite);
    this.#nodeBytes = options.nodeBytes ?? (() => privateBytes(process.pid));
  }

  /** Counters of queries and query processes, for metrics. */
  get counts() {
    return {
      processes: this.#size,
      queries: this.#queries,
      interrupted: this.#interrupted,
      memory: this.#measure,
    };
  }

  /** The memory of all query processes, measured at most a moment ago. */
  get recentBytes(): number {
    return this.#size === 0 ? 0 : this.#lastBytes;
  }

  /** The memory of killed processes, and of DuckDB's file. Nothing can free it now, so all other work must leave room for it. */
  get lingeringBytes(): number {
    return (
      this.#sql.pinnedBytes + sum([...this.#existing].map(({ lingeringBytes }) => lingeringBytes))
    );
  }

  /** Measures the memory of the node's own process and of all query processes, and how much these may take now. */
  readonly #measure = () => {
    const nodeBytes = this.#nodeBytes();
    const budget = new MemoryBudget(this.#limitBytes, nodeBytes);
    const bytes = sum(bytesOf(this.#alive)) + this.#spareBytes;
    return { nodeBytes, bytes, bytesMax: budget.bytesFor(Math.max(1, this.#running.size)) };
  };

  /** The running queries whose process has not ended, oldest first. */
  get #alive(): Run[] {
    return [...this.#running].filter((run) => run.process?.hasEnded === false);
  }

  /** Memory of the query processes that are idle or starting. */
  get #spareBytes(): number {
    return sum([...this.#idle.keys(), ...this.#starting].map(({ memoryBytes }) => memoryBytes));
  }

  #budget(): MemoryBudget {
    const otherBytes = this.#nodeBytes() + this.promisedBytes() + this.lingeringBytes;
    return new MemoryBudget(this.#limitBytes, otherBytes);
  }

  /** What one query could take without other queries and requests. */
  get #aloneBytes(): number {
    return new MemoryBudget(this.#limitBytes, this.#nodeBytes() + this.#sql.pinnedBytes).bytesFor(
      1,
    );
  }

  /** Whether there is memory for one more query. A query that would run alone always begins. */
  #hasRoom(starting = 0): boolean {
    if (this.#running.size + starting === 0) return true;
    const hasSql = this.#waiting.values().some(({ isSql }) => isSql);
    const startBytes = hasSql ? STATEMENT_START_BYTES : undefined;
    return this.#budget().admits(claimsOf(this.#alive), starting, startBytes);
  }

  /** Number of query processes: idle, running or starting. */
  get #size(): number {
    return this.#idle.size + this.#running.size + this.#starting.size;
  }

  /** Runs a query in a child process. Resolves with the last chunk of the reply; earlier chunks go to `host.send`. */
  async run(query: Query): Promise<Result<Ending, Refusal>> {
    const { timeMsMax, signal } = query;
    this.#queries += 1;
    const run: Run = {
      scope: query.scope,
      isSql: query.request.kind === "sql",
      granted: { memoryBytes: 0, spillBytes: 0 },
      process: undefined,
      interruption: undefined,
      wake: () => undefined,
      begunMs: 0,
      startMs: 0,
      bytesMax: this.#memoryBytesMax,
    };
    const arrivedMs = performance.now();
    let wait: Wait | undefined;
    const interruptAfter = (ms: number) =>
      setTimeout(() => {
        wait = waitOf(run, arrivedMs);
        this.#interrupt(run, "time_ms");
      }, ms);
    let late = interruptAfter(timeMsMax);
    const leave = (): void => this.#interrupt(run, "client_gone");
    signal.addEventListener("abort", leave);
    if (signal.aborted) leave();
    try {
      const library = run.isSql ? await this.#libraryFor(run) : succeed("");
      if (!library.ok) return library;
      await this.#takeProcess(run);
      const { process } = run;
      if (process !== undefined) {
        const first = await this.#instructionOf(query, run, process, library.value);
        if (!first.ok) return first;
        const outcome = await this.#converse(process, first.value, query, () => {
          clearTimeout(late);
          late = interruptAfter(limits.STREAM_STALL_MS);
        });
        if (run.isSql && !(await this.#sql.isClean(process))) process.kill();
        if (outcome !== undefined) return outcome;
        await this.#explainEnd(run, process);
      }
      const interruption = run.interruption ?? "crash";
      this.#interrupted[interruption] += 1;
      return fail(refusalOf(interruption, { ...run, timeMsMax, wait }));
    } catch (error) {
      // Kill the query process, which would otherwise keep waiting for the node's answer.
      run.process?.kill();
      throw error;
    } finally {
      clearTimeout(late);
      signal.removeEventListener("abort", leave);
      this.#releaseProcess(run);
    }
  }

  /** Kills all query processes. Running queries fail. */
  stop(): void {
    this.#isStopped = true;
    for (const run of [...this.#waiting, ...this.#running]) this.#interrupt(run, "node_stopping");
    this.#killIdle();
    for (const process of this.#starting) process.kill();
    this.#sql.removeAll();
  }

  /** Waits for the path of DuckDB's library. It is empty if the run is interrupted first. */
  #libraryFor(run: Run): Promise<Result<string, Refusal>> {
    return new Promise((resolve) => {
      run.wake = () => resolve(succeed(""));
      const memoryBytes = () => this.#budget().bytesFor(1) - sum(claimsOf(this.#alive));
      void this.#sql.library(() => memoryBytes() - STATEMENT_BYTES_MIN).then(resolve);
    });
  }

  /** The message that begins a query. */
  async #instructionOf(
    { request }: Query,
    { granted }: Run,
    process: QueryProcess,
    library: string,
  ): Promise<Result<Instruction, Refusal>> {
    if (request.kind !== "sql") return succeed({ run: request });
    const directory = await this.#sql.directoryOf(process);
    // The process may have exited before its directory existed.
    if (!this.#existing.has(process)) this.#sql.remove(process);
    if (!directory.ok) return directory;
    const engine = {
      library,
      spillDirectory: directory.value,
      spillBytesMax: granted.spillBytes,
      memoryBytesMax: engineLimitOf(granted.memoryBytes, process.memoryBytes),
    };
    return succeed({ run: request, engine });
  }

  #killIdle(): void {
    for (const [process, end] of this.#idle) {
      clearTimeout(end);
      process.kill();
    }
    this.#idle.clear();
  }

  /**
   * Answers the messages of a query process until its query has finished. Returns undefined if the process has exited.
   * @param onResult Called when the process has a complete result, and begins to send it.
   */
  async #converse(
    process: QueryProcess,
    first: Instruction,
    { request, details, host }: Query,
    onResult: () => void,
  ): Promise<Result<Ending, Refusal> | undefined> {
    // Only the JSON reply of a query or join is complete before it is sent. SQL and NDJSON replies are streamed.
    let isResultAhead = "isLines" in request && !request.isLines;
    if (details !== undefined) process.body.raw(encodeText(details));
    let instruction = first;
    for (;;) {
      const message = await process.ask(instruction);
      if (message === undefined) return undefined;
      const { head, body } = message;
      assert(head.ask !== "start", "A process must start only once");
      if (head.ask === "end") {
        if (head.failure !== undefined) {
          this.#logger.error("query_failed", { error: head.failure });
          return fail(refuse("internal_error"));
        }
        if (head.refusal !== undefined) return fail(head.refusal);
        return succeed({ ...head, piece: body.slice() });
      }
      if (head.ask === "send" && isResultAhead) {
        isResultAhead = false;
        onResult();
      }
      const answer = await answerOf(head, body, process, host);
      if (!answer.ok) {
        process.send({ drop: true });
        return answer;
      }
      instruction = { answer: answer.value };
    }
  }

  /** Finds out why a query process ended although the node did not kill it. */
  async #explainEnd(run: Run, process: QueryProcess): Promise<void> {
    if (run.interruption !== undefined) return;
    const ending = await process.ending();
    // The kernel's out-of-memory killer sends SIGKILL.
    run.interruption = ending.signal === "SIGKILL" ? "memory_bytes" : "crash";
    this.#logger.warn("query_process_ended", ending);
  }

  /** Assigns a child process to a query. Waits when no process is free, or no memory. */
  async #takeProcess(run: Run): Promise<void> {
    if (this.#isStopped) run.interruption ??= "node_stopping";
    const headroomBytes = this.#size === 0 ? this.#budget().bytesFor(1) : Infinity;
    // The start of a process alone could have the node killed.
    if (headroomBytes < PROCESS_BYTES) {
      run.bytesMax = headroomBytes;
      run.interruption ??= this.#aloneBytes < PROCESS_BYTES ? "memory_bytes" : "memory_shared";
    }
    if (run.interruption !== undefined) return;
    this.#waiting.add(run);
    this.#admit();
    if (!this.#waiting.has(run)) return;
    await new Promise<void>((resolve) => {
      run.wake = resolve;
    });
  }

  /** Finds a process for the query that has waited longest, if there is memory for it. */
  #admit(): void {
    if (this.#waiting.size === 0 || !this.#hasRoom()) return;
    for (const [process, end] of this.#idle) {
      clearTimeout(end);
      this.#idle.delete(process);
      if (!process.hasEnded) {
        this.#offer(process);
        return;
      }
    }
    this.#startProcess();
  }

  /**
   * Starts a query process if a query needs one and the limit allows it. The process belongs to no query until it has
   * started: on a busy machine that may take longer than the first query can wait.
   */
  #startProcess(): void {
    const isNeeded = this.#waiting.size > this.#starting.size;
    if (!isNeeded || this.#isStopped || this.#size >= this.#processesMax) return;
    if (!this.#hasRoom(this.#starting.size)) return;
    try {
      const process = new QueryProcess(this.#program, this.#libraryPath, () => {
        this.#existing.delete(process);
        this.#sql.remove(process);
      });
      this.#existing.add(process);
      this.#starting.add(process);
      process.hasStarted().then((hasStarted) => {
        this.#starting.delete(process);
        if (hasStarted) this.#offer(process);
        else this.#cannotStart("It ended at once");
      }, ignore);
    } catch (error) {
      this.#cannotStart(String(error));
    }
  }

  #cannotStart(error: string): void {
    if (this.#isStopped) return;
    this.#logger.error("query_process_not_started", { error });
    for (const run of this.#waiting) this.#interrupt(run, "crash");
  }

  /** Gives a free query process to the next waiting query, or keeps it in the idle pool for a while. */
  #offer(process: QueryProcess): void {
    const runningOf = ({ scope }: Run): number =>
      [...this.#running].filter((run) => run.scope === scope).length;
    const [next] = [...this.#waiting].sort((one, other) => runningOf(one) - runningOf(other));
    if (next !== undefined && this.#hasRoom()) {
      this.#waiting.delete(next);
      this.#begin(next, process);
      next.wake();
      this.#admit();
    } else if (this.#isStopped || this.#idle.size >= limits.QUERY_IDLE_MAX) {
      process.kill();
    } else {
      const end = setTimeout(() => {
        this.#idle.delete(process);
        process.kill();
      }, limits.QUERY_IDLE_MS);
      end.unref();
      this.#idle.set(process, end);
      this.#watchMemory();
    }
  }

  #begin(run: Run, process: QueryProcess): void {
    if (run.isSql) {
      const others = this.#alive;
      const spillBytes = sum(others.map(({ granted }) => granted.spillBytes));
      run.granted = {
        memoryBytes: Math.min(this.#memoryBytesMax, this.#budget().grantBeside(claimsOf(others))),
        spillBytes: this.#sql.spillBytesBeside(spillBytes),
      };
    }
    run.process = process;
    // Loading DuckDB must not make a process slow: it would be replaced, and the next statement would load it again.
    const loadMs = run.isSql && !this.#sql.knows(process) ? limits.QUERY_QUICK_MS : 0;
    run.begunMs = performance.now();
    run.startMs = run.begunMs + loadMs;
    this.#running.add(run);
    this.#watchMemory();
  }

  /** Returns the process of a finished query to the pool. Kills it if its priority was lowered or it uses much memory. */
  #releaseProcess(run: Run): void {
    const { process } = run;
    if (process === undefined) return;
    this.#running.delete(run);
    if (process.isSlow || process.memoryBytes > limits.QUERY_IDLE_BYTES_MAX) process.kill();
    if (process.hasEnded) this.#admit();
    else this.#offer(process);
  }

  #interrupt(run: Run, interruption: Interruption): void {
    run.interruption ??= interruption;
    run.process?.kill();
    this.#waiting.delete(run);
    run.wake();
  }

  /** Sets the time of the next `#check`, unless an earlier one is due. Idle processes are watched too: the node may need their memory. */
  #watchMemory(): void {
    if (this.#size === 0 || this.#isStopped) return;
    const running = bytesOf(this.#alive);
    const checkIntervalMs = this.#budget().checkIntervalMs(running);
    const atMs = performance.now() + checkIntervalMs;
    if (this.#watch !== undefined && this.#watch.atMs <= atMs) return;
    clearTimeout(this.#watch?.timer);
    this.#watch = { atMs, timer: setTimeout(() => this.#check(), checkIntervalMs).unref() };
  }

  /** Lowers the priority of long-running query processes, enforces the limits of memory and disk, and lets a waiting query begin. */
  #check(): void {
    this.#watch = undefined;
    const slowMs = performance.now() - limits.QUERY_QUICK_MS;
    for (const run of this.#running) {
      if (run.startMs < slowMs) run.process?.slowDown();
      if ((run.process?.memoryBytes ?? 0) > this.#memoryBytesMax)
        this.#interrupt(run, "memory_bytes");
      if (run.granted.spillBytes > 0 && this.#sql.isDiskShort) this.#interrupt(run, "disk_short");
    }
    this.giveWay();
    this.#admit();
    this.#watchMemory();
  }

  /** Kills processes until the rest fits into the shared memory: first the idle ones, then running ones. */
  giveWay(): void {
    if (this.#size === 0) return;
    const [budget, runs] = [this.#budget(), this.#alive];
    const running = bytesOf(runs);
    // An idle process is of use only with room for its next query.
    const bytesMax = budget.bytesFor(Math.max(1, runs.length));
    this.#lastBytes = sum(running) + this.#spareBytes;
    if (this.#lastBytes > bytesMax) this.#killIdle();
    for (let at = budget.victimOf(running); at >= 0; at = budget.victimOf(running)) {
      const [[run], [bytes = 0]] = [runs.splice(at, 1), running.splice(at, 1)];
      assert(run !== undefined, "The victim must be a running query");
      // Trying again is of no use to a query that would not fit alone.
      const aloneBytes = this.#aloneBytes;
      const isTooLarge = bytes > aloneBytes;
      run.bytesMax = isTooLarge ? aloneBytes : budget.bytesFor(runs.length + 1);
      this.#interrupt(run, isTooLarge ? "memory_bytes" : "memory_shared");
    }
  }
}

/** What a query has waited for, if it has hardly worked. */
function waitOf({ process, begunMs }: Run, arrivedMs: number): Wait | undefined {
  if (process === undefined) return "process";
  const nowMs = performance.now();
  const queuedMs = Math.min(nowMs, begunMs) - arrivedMs;
  const starvedMs = process.waitedShare * Math.max(0, nowMs - begunMs);
  if (queuedMs + starvedMs < limits.QUERY_WAITED_SHARE * (nowMs - arrivedMs)) return undefined;
  return queuedMs > starvedMs ? "process" : "processor";
}

const bytesOf = (runs: readonly Run[]): number[] =>
  runs.map((run) => run.process?.memoryBytes ?? 0);

/** The memory that each query has, or that is set aside for it. */
const claimsOf = (runs: readonly Run[]): number[] =>
  runs.map((run) => Math.max(run.granted.memoryBytes, run.process?.memoryBytes ?? 0));

const ignore = (): void => undefined;

async function answerOf(
  question: Exclude<Question, Asked<"end" | "start">>,
  body: Uint8Array,
  process: QueryProcess,
  host: QueryHost,
): Promise<Result<unknown, Refusal>> {
  switch (question.ask) {
    case "tables":
      return host.tables(question.names);
    case "schemas":
      return host.schemas();
    case "records": {
      const reading = host.records(question, process.body);
      const refusal = reading instanceof Promise ? await reading : reading;
      return refusal === undefined ? succeed(null) : fail(refusal);
    }
    case "send":
      return (await host.send(body.slice(), question)) ? succeed(null) : fail(CLIENT_GONE);
  }
}

// What the node gives its query processes for SQL: DuckDB's library, and to each a directory for data that does not fit into
// memory. Nothing of it exists before the first statement.

import { rmSync } from "node:fs";
import { mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";

const REMOVE = { recursive: true, force: true } as const;

/** What the machine offers for SQL. */
export interface SqlSite {
  /** The folder for all spill directories. It belongs to this node alone, and is removed. */
  readonly directory: string;
  /** The free bytes of its volume that the log can do without; negative if the log is short of space. */
  spareDiskBytes(): number;
  /**
   * Finds or unpacks DuckDB's library.
   * @param memoryBytes The memory that its file may take.
   * @throws Error that says what to do.
   */
  findLibrary(
    memoryBytes: number,
  ): Promise<{ readonly path: string; readonly pinnedBytes: number }>;
}

/** The library and the spill directories of a pool of query processes. */
export class SqlSupplies {
  readonly #site: SqlSite;
  #library: Promise<Result<string, Refusal>> | undefined;
  readonly #directories = new Map<object, string>();
  #directoryCount = 0;
  /** The memory that the library's file takes. */
  pinnedBytes = 0;

  /** Removes what a crash has left. */
  constructor(site: SqlSite) {
    this.#site = site;
    this.removeAll();
  }

  /** The path of the library. All statements share one attempt to find it; after a failure, the next one tries again. */
  library(memoryBytes: () => number): Promise<Result<string, Refusal>> {
    this.#library ??= this.#site.findLibrary(memoryBytes()).then(
      ({ path, pinnedBytes }) => {
        this.pinnedBytes = pinnedBytes;
        return succeed(path);
      },
      (error: Error) => {
        this.#library = undefined;
        return fail(refuse("sql_unavailable", error.message));
      },
    );
    return this.#library;
  }

  /** The bytes that one more statement may spill: half of what the others' limits leave, so that the log can grow meanwhile. */
  spillBytesBeside(grantedBytes: number): number {
    return Math.max(0, Math.floor((this.#site.spareDiskBytes() - grantedBytes) / 2));
  }

  /** Whether the log needs the space that statements may have spilled into. */
  get isDiskShort(): boolean {
    return this.#site.spareDiskBytes() < 0;
  }

  /** The spill directory of a process. It stays the same, because the process confines itself to it. */
  async directoryOf(process: object): Promise<Result<string, Refusal>> {
    const known = this.#directories.get(process);
    if (known !== undefined) return succeed(known);
    const directory = join(this.#site.directory, `${++this.#directoryCount}`);
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
    } catch (error) {
      const { code } = error as { readonly code?: string };
      const message = `Cannot create a spill directory in the data directory: ${code}`;
      return fail(refuse("sql_unavailable", message));
    }
    this.#directories.set(process, directory);
    return succeed(directory);
  }

  /** Whether a process has had a statement before. */
  knows(process: object): boolean {
    return this.#directories.has(process);
  }

  /** Whether a process has left nothing in its directory, which is a condition for its next request. */
  async isClean(process: object): Promise<boolean> {
    const directory = this.#directories.get(process);
    return directory === undefined || (await readdir(directory).catch(() => [""])).length === 0;
  }

  /** Removes the directory of a process that has exited. */
  remove(process: object): void {
    const directory = this.#directories.get(process);
    this.#directories.delete(process);
    // The next start removes what stays.
    if (directory !== undefined) rm(directory, REMOVE).catch(() => undefined);
  }

  /** Removes all directories, before the first process starts or after the last is killed. */
  removeAll(): void {
    try {
      rmSync(this.#site.directory, REMOVE);
    } catch {
      // Leftovers must not keep a node from starting or stopping.
    }
  }
}

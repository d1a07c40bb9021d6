// Watches files, and reloads them when they change while the node runs. A changed file is read once it is completely written.

/** Milliseconds until watched files that were rejected as invalid are read and reported again. */
const AGAIN_MS = 60_000;

/** The file system functions that the watcher of certificate and configuration files needs. */
export interface FileAccess {
  /** The text of a file; undefined when it cannot be read. */
  readonly readFile: (path: string) => string | undefined;
  /** Returns a version stamp that changes whenever the file changes. Does not read the file's content. */
  readonly stampOf: (path: string) => string;
}

/** Reads a file only once per reload, so that the content that was validated is also the content that is used. */
type Read = (path: string) => string | undefined;

/** Puts changed files into use. False: it rejects them, and the reload is tried again later. A promised false is final. */
type Take = (read: Read) => boolean | Promise<boolean>;

/** Watches files that must be reloaded together, such as a certificate and its key. */
export class WatchedFiles {
  readonly #paths: readonly string[];
  readonly #access: FileAccess;
  readonly #take: Take;
  #taken: string;
  #seen: string;
  /** The version of the files that the last reload has rejected. */
  #refused: string | undefined;
  #againMs = 0;

  constructor(paths: readonly string[], access: FileAccess, take: Take) {
    this.#paths = paths;
    this.#access = access;
    this.#take = take;
    this.#taken = this.#stamp();
    this.#seen = this.#taken;
  }

  /** Whether the last reload was rejected, and the files are still not those in use. */
  get isRefused(): boolean {
    return this.#refused !== undefined;
  }

  /**
   * Checks whether the watched files have changed. Reloads them once two checks in a row find the same version of the files.
   * @param isAsked The files are known to be completely written: reload them at once.
   * @returns whether the files differ from those in use.
   */
  check(nowMs: number, isAsked: boolean): boolean {
    const stamp = this.#stamp();
    if (stamp === this.#taken) {
      if (this.#refused !== stamp) this.#refused = undefined;
      return false;
    }
    const isComplete = isAsked || (stamp === this.#seen && nowMs >= this.#againMs);
    if (stamp !== this.#seen) this.#againMs = 0;
    this.#seen = stamp;
    if (!isComplete) return true;
    const texts = new Map(this.#paths.map((path) => [path, this.#access.readFile(path)]));
    const taken = this.#take((path) => texts.get(path));
    if (taken === false) this.#againMs = nowMs + AGAIN_MS;
    else this.#taken = stamp;
    const note = (isTaken: boolean): void => {
      this.#refused = isTaken ? undefined : stamp;
    };
    if (taken instanceof Promise) void taken.then(note);
    else note(taken);
    return true;
  }

  #stamp(): string {
    return this.#paths.map(this.#access.stampOf).join();
  }
}

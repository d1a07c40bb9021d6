// Prints the notes, the progress and the errors of an import under the name of their file.

import { FatalError } from "../../../base/lib/fatal.ts";
import { barOf, type Output } from "../terminal.ts";
import type { Listener } from "./source.ts";

/** Tells the user about the work on one file. */
export class Reporter implements Listener {
  readonly name: string;
  readonly #output: Output;
  readonly #said = new Set<string>();
  #stage = "";
  #percent = -1;

  constructor(name: string, output: Output) {
    this.name = name === "-" ? "standard input" : name;
    this.#output = output;
  }

  readonly note = (sentence: string): void => {
    if (this.#said.has(sentence)) return;
    this.#said.add(sentence);
    this.#output.progress("");
    this.#output.complain(`${this.name}: ${sentence}`);
  };

  readonly advance = (share: number): void => {
    const percent = Math.floor(share * 100);
    if (percent !== this.#percent)
      this.#output.progress(`${barOf(share)} ${percent}% ${this.#stage}`);
    this.#percent = percent;
  };

  /** An error that names the file, and says what the failure has left behind. */
  failure(cause: FatalError, outcome: string): FatalError {
    return new FatalError(cause.reason, `${this.name}: ${cause.message}\n${outcome}`, { cause });
  }

  /** Runs a stage of the work. Its errors become a `failure`. */
  async during<T>(stage: string, outcome: string, work: () => Promise<T>): Promise<T> {
    this.#stage = stage;
    try {
      return await work();
    } catch (cause) {
      throw cause instanceof FatalError ? this.failure(cause, outcome) : cause;
    } finally {
      this.#output.progress("");
    }
  }
}

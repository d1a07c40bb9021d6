// All work with the bucket for one open log.

import { Backup } from "./backup/backup.ts";
import type { BucketDependencies } from "./dependencies.ts";
import { PackExpiry } from "./packs/expiry.ts";
import { PackFinder } from "./packs/finder.ts";
import { PackReader } from "./packs/reader.ts";
import { Rounds } from "./packs/rounds.ts";
import { Reach } from "./reach.ts";

/** A kind of work with the bucket. */
export interface Work {
  /** Starts what is due. Called at every tick of the node. */
  tick(): void;
  /** The log is closed or replaced: nothing may touch it any more. */
  close(): void;
}

/** Runs the work with the bucket until its log is closed. */
export class BucketService implements Work {
  readonly #works: readonly Work[];
  readonly #reach: Reach;
  readonly #backup: Backup;

  constructor(given: BucketDependencies) {
    this.#reach = new Reach(given);
    const deps = { ...given, bucket: this.#reach.bucket };
    const rounds = new Rounds(deps);
    this.#backup = new Backup(deps, rounds);
    const finder = new PackFinder(deps);
    this.#works = [
      this.#backup,
      new PackReader(deps, finder),
      rounds,
      new PackExpiry(deps, finder),
    ];
  }

  tick(): void {
    for (const work of this.#works) work.tick();
    this.#reach.tick();
  }

  /** Returns a function to poll, which hurries the upload of the entries applied so far, and tells when waiting is of no more use. */
  flush(): () => boolean {
    return this.#backup.flush();
  }

  close(): void {
    for (const work of this.#works) work.close();
  }
}

// A model of a slow, capped or stalling disk for a real process. Needs `cc` and Linux 5.19.
// Only syncs take time: that of the bytes which `pwrite` has given their descriptor, and a latency. They never reach the real
// disk, so it adds no delay of its own. Reads are free, and io_uring is refused, as in a container.
//
// For a node of `makeCluster`, set `node.program = disk.wrap(program)` before its start.

import { closeSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "./real-disk.ts";

/** How a disk behaves. */
export interface DiskSpeed {
  readonly syncMs: number;
  /** The cap that all syncs share; 0 is none. */
  readonly bytesPerSecond: number;
  /** Whether no sync ends. */
  readonly isStalled: boolean;
}

/** The disk of one process at a time. It must outlive that process. */
export class SlowDisk implements Disposable {
  readonly #directory = temporaryDirectory();
  readonly #wrapperPath = join(this.#directory.path, "slow-disk");
  readonly #controlPath = join(this.#directory.path, "control");
  readonly #control = openSync(this.#controlPath, "w");
  #speed: DiskSpeed = { syncMs: 0, bytesPerSecond: 0, isStalled: false };

  /** @throws Error if the wrapper cannot be compiled. */
  constructor(speed: Partial<DiskSpeed> = {}) {
    const source = join(import.meta.dir, "slow-disk.c");
    const compiled = Bun.spawnSync(["cc", "-pthread", source, "-o", this.#wrapperPath]);
    if (!compiled.success) throw new Error(`Cannot compile ${source}: ${compiled.stderr}`);
    this.set(speed);
  }

  /** The command that runs `command` on this disk. Signals to its process reach the program itself. */
  wrap(command: readonly string[]): string[] {
    return [this.#wrapperPath, this.#controlPath, ...command];
  }

  /** Changes the disk, also while its process runs. */
  set(speed: Partial<DiskSpeed>): void {
    this.#speed = { ...this.#speed, ...speed };
    const { syncMs, bytesPerSecond, isStalled } = this.#speed;
    const fields = Float64Array.of(syncMs, bytesPerSecond, Number(isStalled));
    writeSync(this.#control, fields, 0, fields.byteLength, 0);
  }

  /** Lets no sync end for a time. */
  async stall(ms: number): Promise<void> {
    this.set({ isStalled: true });
    await Bun.sleep(ms);
    this.set({ isStalled: false });
  }

  [Symbol.dispose](): void {
    closeSync(this.#control);
    this.#directory.clean();
  }
}

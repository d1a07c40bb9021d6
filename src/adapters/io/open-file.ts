// A file that is held open by its descriptor. The io_uring and the worker-thread disk backend both return it as a `DiskFile`.

import { closeSync } from "node:fs";
import { assert } from "../../base/lib/assert.ts";
import type { DiskFile } from "../../engine/log/mod.ts";
import { openDescriptor } from "./descriptors.ts";
import { attempt } from "./file-errors.ts";
import { pathOf } from "./files.ts";

/** An open file descriptor, with the name of its file. */
export class OpenFile implements DiskFile {
  /** Number of log files that the current thread has open as an `OpenFile`. */
  static count = 0;
  readonly name: string;
  readonly #descriptor: number;
  readonly #onClose: ((file: DiskFile) => void) | undefined;
  #isOpen = true;

  /** Opens an existing file for reading and writing. Throws `FileError`. */
  constructor(directory: string, name: string, onClose?: (file: DiskFile) => void) {
    this.name = name;
    this.#onClose = onClose;
    this.#descriptor = attempt(`open ${name}`, () => openDescriptor(pathOf(directory, name), "r+"));
    OpenFile.count += 1;
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#onClose?.(this);
    OpenFile.count -= 1;
    attempt(`close ${this.name}`, () => closeSync(this.#descriptor));
  }

  /** Returns the descriptor of a `DiskFile`, which must be an `OpenFile` that is still open. */
  static descriptorOf(file: DiskFile): number {
    assert(file instanceof OpenFile, "The file %s belongs to another disk", file.name);
    // After the file is closed, its descriptor number may belong to another file.
    assert(file.#isOpen, "The file %s is closed", file.name);
    return file.#descriptor;
  }
}

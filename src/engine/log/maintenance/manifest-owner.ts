// The manifest of an open log. All changes to it go through this class, which writes them to the disk in order.

import { assert } from "../../../base/lib/assert.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { writeFailed } from "../format/damage.ts";
import {
  encodeManifest,
  listedAsOpen,
  type Manifest,
  type OpenSegment,
} from "../format/manifest.ts";
import { MANIFEST_FILE } from "../format/metadata.ts";
import type { DiskJobs } from "./disk-jobs.ts";
import type { DiskSpace } from "./space.ts";

/** A change of the manifest: returns the fields that change, given the newest manifest. */
export type ManifestEdit = (newest: Manifest) => Partial<Manifest>;

/** The only writer of one log's manifest. */
export class ManifestOwner {
  #current: Manifest;
  #nextSequence: number;
  /** The next unused file sequence number (`nextSequence`), according to the manifest on the disk. */
  savedSequence: number;
  /** Callbacks that wait for a manifest write which failed because the disk was full. The older manifest on disk is still correct. */
  readonly #unwritten: (() => void)[] = [];
  /** Number of writes of the manifest that have not completed. */
  #writes = 0;
  readonly #jobs: DiskJobs;
  readonly #space: DiskSpace;
  readonly #findOpen: (manifest: Manifest) => readonly OpenSegment[];

  /** @param findOpen Returns the unsealed segment files that the manifest must list as `open`. */
  constructor(
    recovered: { readonly manifest: Manifest; readonly nextSequence: number },
    jobs: DiskJobs,
    space: DiskSpace,
    findOpen: (manifest: Manifest) => readonly OpenSegment[],
  ) {
    this.#current = recovered.manifest;
    this.#nextSequence = recovered.nextSequence;
    this.savedSequence = recovered.manifest.nextSequence;
    this.#jobs = jobs;
    this.#space = space;
    this.#findOpen = findOpen;
  }

  /** The newest manifest, which may not be on the disk yet. */
  get current(): Manifest {
    return this.#current;
  }

  /** The sequence number that the log's next new file will get. */
  get nextSequence(): number {
    return this.#nextSequence;
  }

  /** Allocates a sequence number for a new log file. No file has had this number before. */
  allocate(): number {
    return this.#nextSequence++;
  }

  /** Changes the manifest, without writing it. The change reaches the disk with the next write. */
  note(edit: ManifestEdit): void {
    const before = this.#current;
    const after = { ...before, ...edit(before) };
    assert(
      (after.compacted?.index ?? 0) >= (before.compacted?.index ?? 0),
      "The compaction point must not move back",
    );
    this.#current = after;
  }

  /** Changes the manifest, and writes it. See `save`. */
  change(edit: ManifestEdit, then: () => void): void {
    this.note(edit);
    this.save(then);
  }

  /** Writes the manifest, and calls `then` when it is durable. On a full disk that may be much later, but the calls keep their order. */
  save(then: () => void): void {
    const nextSequence = this.#nextSequence;
    this.note((newest) => ({ nextSequence, ...listedAsOpen(this.#findOpen(newest)) }));
    const bytes = encodeManifest(this.#current);
    this.#writes += 1;
    this.#jobs.run({ kind: "replace_file", name: MANIFEST_FILE, bytes }, (error) => {
      this.#writes -= 1;
      this.#unwritten.push(then);
      if (error?.kind === "no_space") {
        this.#space.ranOut();
        return undefined;
      }
      if (error !== undefined) throw writeFailed("Cannot write the manifest", error);
      this.savedSequence = nextSequence;
      // This manifest also has the changes of the earlier writes that failed.
      for (const written of this.#unwritten.splice(0)) written();
      return undefined;
    });
  }

  /** Retries manifest writes that failed because the disk was full. */
  retry(): void {
    if (this.#unwritten.length > 0 && this.#writes === 0) this.save(() => undefined);
  }

  /** Records in the manifest that the log is corrupt, and stops the node. The next start is refused with a message that names `ayder inspect`. */
  condemn(message: string): undefined {
    // Other writes of the manifest may complete before the node stops: they must record the corruption, too.
    this.note(() => ({ damage: message }));
    const bytes = encodeManifest(this.#current);
    this.#jobs.run({ kind: "replace_file", name: MANIFEST_FILE, bytes }, () => {
      throw new FatalError("log_corrupt", message);
    });
    return undefined;
  }
}

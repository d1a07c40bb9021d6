// Planted bugs, to prove that the simulation finds them. The production code has no switches for them: the simulated disk
// or file system behaves incorrectly, or this file replaces parts of the node.

import { fileName } from "../../src/engine/log/format/files.ts";
import type { Manifest } from "../../src/engine/log/format/manifest.ts";
import { decodeChecked, MANIFEST_FILE, readWhole } from "../../src/engine/log/format/metadata.ts";
import { SEGMENT_DATA_START } from "../../src/engine/log/format/segment.ts";
import type { Prng } from "../support/prng.ts";
import { SimDirectory } from "../support/sim/directory.ts";
import type { SimDisk } from "../support/sim/disk.ts";
import type { SimFile } from "../support/sim/file.ts";
import { trustIndexes } from "./derived-damage.ts";
import type { Node } from "./node.ts";
import type { NodeFeature } from "./plan.ts";
import { endOfWholeWrites, mendChecksums } from "./planted-log.ts";
import type { Findable } from "./search.ts";

/** The bugs that can be planted in a simulated single node. */
export const PLANTED = {
  ack_before_sync: { violation: /The log ends at \d+, but \d+ was acknowledged/, hint: 15 },
  accept_torn_entry: {
    violation:
      /The slice from \d+ has more in it|The record at \d+ is broken|has write \d+ in part/,
    hint: 110,
  },
  forget_directory_sync: { violation: /Topic \w+ \(\d+\) is gone/, hint: 745 },
  reuse_slab_early: {
    violation: /A write must hold whole entries|A sealed entry must have a valid header/,
    hint: 63,
  },
  truncation_in_place: { violation: /The bytes at \d+ of \d+\.log are written twice/, hint: 976 },
  unlink_before_manifest: { violation: /Cannot find all of \S+ it has no bytes/, hint: 1 },
  archive_not_synced: { violation: /Cannot find all of \d+\.archive: it has \d+ bytes/, hint: 152 },
  archive_forgets_records: {
    violation: /The log has a gap|are missing from the log/,
    hint: 31,
  },
  reclaim_above_base: { violation: /The base must end between index/, hint: 1 },
  index_trusted: { violation: /The log has a gap|are missing from the log/, hint: 132 },
  write_past_reservation: { violation: /wrote \d+ bytes beyond its reservation/, hint: 1 },
} satisfies Record<string, Findable<NodeFeature>>;

export type BugName = keyof typeof PLANTED;

/** The names of all planted bugs. */
export const BUGS = Object.keys(PLANTED) as BugName[];

/** The simulated directory that implements a planted bug; undefined if the bug needs none. */
export function plantedDirectory(
  bug: BugName | undefined,
  prng: Prng,
  freeBytesLimit: number,
): SimDirectory | undefined {
  const sectorBytes = prng.fork("sector").chance(0.5) ? 512 : 4096;
  const crash = prng.fork("crash");
  switch (bug) {
    case "ack_before_sync":
      return new LateSyncs(crash, sectorBytes, freeBytesLimit);
    case "accept_torn_entry":
      return new MendedEntries(crash, sectorBytes, freeBytesLimit);
    case "truncation_in_place":
      return new HiddenTails(crash, sectorBytes, freeBytesLimit);
    case "unlink_before_manifest":
      return new EarlyUnlinks(crash, sectorBytes, freeBytesLimit);
    case "archive_not_synced":
      return new UnsyncedArchives(crash, sectorBytes, freeBytesLimit);
    case "forget_directory_sync": {
      const directory = new SimDirectory(crash, sectorBytes, freeBytesLimit);
      directory.planted.ignoresDirectorySyncs = true;
      return directory;
    }
    case "reuse_slab_early": {
      const directory = new SimDirectory(crash, sectorBytes, freeBytesLimit);
      directory.planted.ignoresBufferChanges = true;
      return directory;
    }
    default:
      return undefined;
  }
}

/** Plants a bug by replacing parts of a node that has just started. */
export function plantBug(bug: BugName | undefined, node: Node): void {
  if (bug === "archive_forgets_records") forgetRecords(node.disk);
  if (bug === "reclaim_above_base") overstateBase(node.disk);
  if (bug === "index_trusted") trustIndexes(node.replica);
  if (bug === "write_past_reservation") reserveTooLittle(node);
  if (bug !== "reuse_slab_early") return;
  const { unapplied } = node.replica.writes;
  const add = unapplied.add.bind(unapplied);
  unapplied.add = (entry) => {
    add(entry);
    // Planted bug: the node reuses the buffer of a disk write that is still in progress.
    Object.defineProperty(entry.slab, "pins", { get: () => 0, set: () => undefined });
  };
}

/** Planted bug: the node assumes that no change of a log entry has more than 1 KiB. */
function reserveTooLittle({ replica }: Node): void {
  const { batcher } = replica.writes;
  const open = batcher.open.bind(batcher);
  batcher.open = (bytes) => open(Math.min(bytes, 1024));
}

/** Planted bug: when the node reclaims disk space, it fails to copy some live records. */
function forgetRecords(disk: SimDisk): void {
  const run = disk.run.bind(disk);
  disk.run = (job, token) => {
    if (job.kind !== "measure_source") return run(job, token);
    const floors = job.floors.map((value, i) => (i % 2 === 1 ? value + 3 : value));
    return run({ ...job, floors }, token);
  };
}

/** Planted bug: the node assumes that its state snapshot covers more log entries than it does. */
function overstateBase(disk: SimDisk): void {
  const poll = disk.poll.bind(disk);
  disk.poll = () =>
    poll().map((completion) => {
      const base = completion.result?.base;
      if (base === undefined) return completion;
      return { ...completion, result: { base: { ...base, lastIndex: base.lastIndex + 1000 } } };
    });
}

/** Planted bug: files are deleted before the new manifest stops naming them. */
class EarlyUnlinks extends SimDirectory {
  override write(name: string, position: number, bytes: Uint8Array): void {
    super.write(name, position, bytes);
    if (name !== `${MANIFEST_FILE}.tmp`) return;
    const before = readWhole(this, MANIFEST_FILE);
    if (before === undefined) return;
    const { segments, archives } = decodeChecked(before) as Manifest;
    const { incoming } = decodeChecked(bytes) as Manifest;
    for (const { sequence } of [...segments, ...archives])
      for (const kind of ["log", "archive"] as const)
        if (incoming.includes(sequence) && this.size(fileName(sequence, kind)) !== undefined) {
          super.remove(fileName(sequence, kind));
          // Schedule a power failure for the next file operation, which reveals the planted bug.
          this.crashAfterPrimitives(2);
        }
    super.syncDirectory();
  }
}

/** Planted bug: archive files (live records copied out of old segments) are not synced before the manifest lists them. */
class UnsyncedArchives extends SimDirectory {
  override sync(name: string): void {
    if (!name.endsWith(".archive")) super.sync(name);
  }
}

/** Planted bug: an append is reported as durable before its sync, which happens with the next append. */
class LateSyncs extends SimDirectory {
  #owed: { readonly file: SimFile; readonly name: string } | undefined;
  #isAsked = false;

  override sync(name: string): void {
    this.#isAsked = true;
    try {
      super.sync(name);
    } finally {
      this.#isAsked = false;
    }
  }

  override syncFile(file: SimFile, name: string): void {
    if (this.#isAsked) super.syncFile(file, name);
    else this.#owed = { file, name };
  }

  override writeTo(file: SimFile, name: string, position: number, bytes: Uint8Array): void {
    const owed = this.#owed;
    this.#owed = undefined;
    if (owed !== undefined) super.syncFile(owed.file, owed.name);
    super.writeTo(file, name, position, bytes);
  }
}

/** Planted bug: recovery does not verify the checksums of partly written entries. */
class MendedEntries extends SimDirectory {
  override crash(): void {
    super.crash();
    for (const [file, bytes] of segments(this)) {
      if (!mendChecksums(bytes)) continue;
      file.write(0, bytes);
      file.sync();
    }
  }
}

/** Planted bug: recovery does not notice a torn write and continues after it in the same file. */
class HiddenTails extends SimDirectory {
  readonly #ends = new Map<string, number>();

  override restart(): void {
    super.restart();
    this.#ends.clear();
    for (const [, bytes, name] of segments(this)) this.#ends.set(name, endOfWholeWrites(bytes));
  }

  override read(name: string, position: number, into: Uint8Array): number {
    const count = super.read(name, position, into);
    const end = this.#ends.get(name);
    if (end !== undefined && position + count > end)
      into.fill(0, Math.max(0, end - position), count);
    return count;
  }

  override writeTo(file: SimFile, name: string, position: number, bytes: Uint8Array): void {
    this.#ends.delete(name);
    super.writeTo(file, name, position, bytes);
  }
}

/** The segment files of a simulated directory that are longer than their header, with their bytes and names. */
function segments(directory: SimDirectory): [file: SimFile, bytes: Uint8Array, name: string][] {
  return directory
    .list()
    .filter((name) => name.endsWith(".log"))
    .flatMap((name): [SimFile, Uint8Array, string][] => {
      const file = directory.file(name);
      const bytes = new Uint8Array(file.size);
      file.read(0, bytes, bytes.length);
      return bytes.length > SEGMENT_DATA_START ? [[file, bytes, name]] : [];
    });
}

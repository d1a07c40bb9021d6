// Merges deltas into a new base, and keeps a second copy of it. Once a segment is reclaimed or
// sorted, the log cannot rebuild a damaged base. The copy has the same bytes and the same sequence
// number, and is removed with its base. So it never holds a value that a purge has erased, as an
// earlier base would.
//
// A base is a full snapshot of the state, and a delta has the changes of one segment. `#due` starts
// the first of these tasks that is needed:
//
// 1. Replace a damaged base: from its copy, or from the log if that still has all entries.
//    Otherwise the node stops.
// 2. Remove the copy if disk space is short.
// 3. Merge, if the deltas are many or large, or other work waits for a newer base.
// 4. Verify the copy, or make one.
//
// A new base is verified before the manifest names it, and its sources are removed only after that.
// A merge never passes a missing delta, because the base would lack its changes.

import { assert } from "../../../base/lib/assert.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { FileError, type Files } from "../disk.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { writeFailed } from "../format/damage.ts";
import { fileName, SORTED_FORMAT } from "../format/files.ts";
import type { BaseFile } from "../format/manifest.ts";
import type { DiskJob } from "../jobs.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { Report } from "../recovery/files.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { DeadKeys } from "./dead-keys.ts";
import type { DerivedFiles } from "./derived-files.ts";
import type { DiskJobs } from "./disk-jobs.ts";
import type { FormatOwner } from "./format-owner.ts";
import type { ManifestOwner } from "./manifest-owner.ts";
import { type DiskSpace, NoSpace } from "./space.ts";
import { isSurvived, type Task, TaskRunner } from "./task-runner.ts";

/** The parts of a log that its bases need. */
export interface BasesOptions {
  readonly segments: SegmentSet;
  readonly files: Files;
  readonly jobs: DiskJobs;
  readonly manifest: ManifestOwner;
  readonly space: DiskSpace;
  readonly format: FormatOwner;
  readonly deadKeys: DeadKeys;
  readonly derived: DerivedFiles;
  readonly clusterId: string;
  readonly segmentBytes: number;
  readonly tuning: LogTuning;
  readonly report: Report;
  /** Whether other work waits for a newer base. */
  readonly isWanted: () => boolean;
  readonly onMerged: () => void;
}

/** The only writer of one open log's base and of its copy. It runs one task at a time. */
export class Bases {
  /** Whether a merge is under way, after which files can be reclaimed. */
  isMerging = false;
  readonly #options: BasesOptions;
  readonly #runner: TaskRunner;
  #copy: "absent" | "unchecked" | "whole";
  /** Whether a copy came back damaged. The next one is made after the next scrub of the base. */
  #hasFailed = false;
  /** The damage that was last found in a base. Its message names the file. */
  #damage: FileError | undefined;
  /** The last merge that ran out of space: its newest segment, and what was free. */
  #unfit: { readonly last: LiveSegment | undefined; readonly freeBytes: number } | undefined;

  constructor(options: BasesOptions) {
    this.#options = options;
    this.#runner = new TaskRunner(options.jobs, () => true);
    const { base } = options.manifest.current;
    const hasCopy = base !== null && options.files.size(copyOf(base)) !== undefined;
    this.#copy = hasCopy ? "unchecked" : "absent";
  }

  get #hasCopy(): boolean {
    return this.#copy !== "absent";
  }

  /** Starts the work that is due. @param mayMerge Whether no segment is getting its delta now. */
  maintain(mayMerge: boolean): void {
    if (this.#runner.isBusy || this.#options.manifest.current.damage !== null) return;
    const task = this.#due(mayMerge);
    if (task !== undefined) this.#runner.begin(this.#guarded(task));
  }

  /** Takes the result of the scrub of the base. The copy is verified next. */
  scrubbed(error?: FileError): void {
    if (error !== undefined) this.#failed(error);
    if (this.#hasCopy) this.#copy = "unchecked";
    this.#hasFailed = false;
    this.maintain(false);
  }

  #due(mayMerge: boolean): Task | undefined {
    const { base } = this.#options.manifest.current;
    const damage = this.#damage;
    this.#damage = undefined;
    if (base !== null && damage?.message.includes(nameOf(base))) return this.#replace(base, damage);
    if (base !== null && this.#hasCopy && this.#spareBytes < 0) return this.#dropCopy(base);
    const deltas = mayMerge ? this.#dueDeltas() : undefined;
    if (deltas !== undefined) return this.#merge(base, deltas);
    if (base === null) return undefined;
    if (this.#copy === "unchecked") return this.#checkCopy(base);
    return this.#copy === "absent" && this.#mayCopy(base) ? this.#addCopy(base) : undefined;
  }

  /** The usable space beyond twice the reserve. The copy goes when there is none, well before the node refuses records. */
  get #spareBytes(): number {
    const { space } = this.#options;
    return space.usable.minus(space.reserve.times(2)).count;
  }

  #mayCopy({ bytes }: BaseFile): boolean {
    const { format, segmentBytes } = this.#options;
    // An older program would leave the copy behind. The segment's room keeps the copy from coming and going.
    const hasRoom = this.#spareBytes >= 2 * bytes + segmentBytes;
    return format.saved >= SORTED_FORMAT && !this.#hasFailed && hasRoom;
  }

  /** The segments whose deltas should be merged now. */
  #dueDeltas(): readonly LiveSegment[] | undefined {
    const { deadKeys, isWanted, manifest, segmentBytes, segments, space, tuning } = this.#options;
    const { lastIndex = 0, bytes: baseBytes = 0 } = manifest.current.base ?? {};
    const later = segments
      .all()
      .filter(({ kind, chain }) => kind === "log" && chain.index > lastIndex);
    // A delta that is being rebuilt leaves a gap, and a base beyond it would lack its changes.
    const gap = later.findIndex((segment) => !this.#options.derived.hasDelta(segment));
    const unmerged = gap < 0 ? later : later.slice(0, gap);
    const bytes = deltaBytesOf(unmerged);
    const isFreeing = isWanted() || deadKeys.wantsBase;
    const isDue =
      (unmerged.length > 0 && isFreeing) ||
      unmerged.length > tuning.mergeDeltasMax ||
      (bytes > tuning.mergeBytesMin && bytes > baseBytes / 4);
    if (!isDue) return undefined;
    // The result is no larger than its sources, and much smaller after deletions, so a segment's room is worth a try.
    // The same merge is tried again only with more room.
    const unfit = this.#unfit?.last === unmerged.at(-1) ? this.#unfit : undefined;
    const needs = new DiskBytes(Math.min(bytes + baseBytes, unfit?.freeBytes ?? segmentBytes));
    if (isFreeing ? space.claim(needs) : space.has(needs)) return unmerged;
    return deadKeys.wantsBase && unfit === undefined && space.claimAll() ? unmerged : undefined;
  }

  *#guarded(task: Task): Task {
    try {
      yield* task;
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      this.#failed(error);
    }
  }

  #failed(error: FileError): void {
    const { manifest, space } = this.#options;
    const { base } = manifest.current;
    if (error.kind === "no_space") space.ranOut();
    else if (error.kind !== "damaged") throw writeFailed("Cannot maintain the log's files", error);
    else if (base !== null && error.message.includes(nameOf(base))) this.#damage = error;
    else manifest.condemn(error.message);
  }

  *#merge(old: BaseFile | null, deltas: readonly LiveSegment[]): Task {
    const { clusterId, derived, jobs, manifest, onMerged, space } = this.#options;
    const freeBytes = space.free.count;
    const sequence = manifest.allocate();
    const deltaSequences = deltas.map((segment) => segment.sequence);
    const { clean } = manifest.current;
    const baseSequence = old?.sequence;
    this.isMerging = true;
    try {
      const result = yield {
        kind: "merge_base",
        sequence,
        clusterId,
        baseSequence,
        deltaSequences,
        deltaEnds: deltas.map(({ chain }) => chain.index),
        clean,
      };
      assert(result?.base !== undefined, "A merge must return a base");
      const base = { sequence, lastIndex: result.base.lastIndex, bytes: result.base.bytes };
      if (yield* this.#install(base, old, deltas)) onMerged();
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      if (error.kind === "no_space") this.#unfit = { last: deltas.at(-1), freeBytes };
      jobs.removeFiles([fileName(sequence, "base")]);
      const { message } = error;
      const blamed = deltas.find((one) => message.includes(fileName(one.sequence, "delta")));
      if (blamed === undefined) throw error;
      derived.suspect(blamed);
    } finally {
      this.isMerging = false;
    }
  }

  /** Puts a synced base in the place of its sources. Returns false, and removes it, if it or its copy came back damaged. */
  *#install(base: BaseFile, old: BaseFile | null, deltas: readonly LiveSegment[]): Task<boolean> {
    const { jobs, manifest, space } = this.#options;
    const grant = space.grant(new DiskBytes(deltaBytesOf(deltas) + (old?.bytes ?? 0)));
    grant.use(new DiskBytes(base.bytes));
    // The copy comes before the manifest, which lets the segments go.
    let copy = this.#mayCopy(base)
      ? yield* this.#duplicate(nameOf(base), copyOf(base), base)
      : "absent";
    // An intact copy also proves the base from which it was read.
    if (copy === "absent" && !(yield* this.#isIntact(nameOf(base)))) copy = "failed";
    // After a failure the new base itself may be the damaged one, so its sources stay.
    let names = [nameOf(base)];
    if (copy !== "failed") {
      yield (then) => manifest.change(() => ({ base }), then);
      this.#copy = copy;
      names = deltas.map(({ sequence }) => fileName(sequence, "delta"));
      if (old !== null) names.push(nameOf(old), copyOf(old));
    }
    jobs.run({ kind: "remove_files", names }, () => void grant.end());
    return copy !== "failed";
  }

  /** Makes a new base from the copy of a damaged one or from the log, or stops the node. */
  *#replace(old: BaseFile, { message }: FileError): Task {
    const { manifest, report } = this.#options;
    const base = { ...old, sequence: manifest.allocate() };
    const made = this.#hasCopy ? yield* this.#duplicate(copyOf(old), nameOf(base), old) : "failed";
    if (made === "whole" && (yield* this.#install(base, old, [])))
      return report("base_rebuilt", { what: message });
    if (manifest.current.compacted === null) return yield* this.#startOver(old, message);
    // A start needs no room to use the copy. A note of damage would stop it.
    if (made !== "failed")
      throw new FatalError("log_corrupt", `${message}. The next start rebuilds it`);
    manifest.condemn(message);
  }

  /** Gives up a base while the log still has all entries. The deltas are derived again, and the next merge makes a new one. */
  *#startOver(old: BaseFile, what: string): Task {
    const { derived, jobs, manifest, report, segments } = this.#options;
    report("base_rebuilt", { what });
    for (const segment of segments.all()) if (segment.isDerived) derived.suspect(segment);
    this.#copy = "absent";
    yield (then) => manifest.change(() => ({ base: null }), then);
    jobs.removeFiles([nameOf(old), copyOf(old)]);
  }

  #verify(name: string): DiskJob {
    return { kind: "verify_base", name, clusterId: this.#options.clusterId };
  }

  *#addCopy(base: BaseFile): Task {
    yield this.#verify(nameOf(base));
    if ((yield* this.#duplicate(nameOf(base), copyOf(base), base)) === "whole")
      this.#copy = "whole";
  }

  *#checkCopy(base: BaseFile): Task {
    if (yield* this.#isIntact(copyOf(base))) this.#copy = "whole";
    else yield* this.#dropCopy(base);
  }

  *#isIntact(name: string): Task<boolean> {
    try {
      yield this.#verify(name);
      return true;
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      this.#options.report("base_rebuilt", { what: error.message });
      return false;
    }
  }

  *#dropCopy(base: BaseFile): Task {
    // The copy must not go if it is the only intact one.
    yield this.#verify(nameOf(base));
    this.#copy = "absent";
    yield { kind: "remove_files", names: [copyOf(base)] };
    this.#options.space.grant(DiskBytes.NONE).end();
  }

  /** Copies a file, and verifies the result. Leaves no file if there is no room (`absent`) or either is damaged (`failed`). */
  *#duplicate(
    from: string,
    name: string,
    { bytes }: BaseFile,
  ): Task<"whole" | "absent" | "failed"> {
    const { jobs, space, tuning } = this.#options;
    const grant = space.grant(DiskBytes.NONE);
    const rest = new Uint8Array(0);
    try {
      grant.take(new DiskBytes(bytes));
      for (let position = 0; position < bytes; position += tuning.reclaimPieceBytes) {
        const content = {
          name: from,
          position,
          bytes: Math.min(tuning.reclaimPieceBytes, bytes - position),
        };
        yield { kind: "write_archive", name, position, rest, content };
        grant.use(new DiskBytes(position + content.bytes));
      }
      yield { kind: "sync_file", name };
      yield this.#verify(name);
      return "whole";
    } catch (error) {
      if (!(error instanceof FileError) || !isSurvived(error)) throw error;
      jobs.removeFiles([name]);
      this.#hasFailed ||= error.kind !== "no_space";
      if (error.kind !== "no_space") return "failed";
      if (!(error instanceof NoSpace)) space.ranOut();
      return "absent";
    } finally {
      grant.end();
    }
  }
}

const nameOf = ({ sequence }: BaseFile): string => fileName(sequence, "base");
const copyOf = ({ sequence }: BaseFile): string => fileName(sequence, "copy");
const deltaBytesOf = (segments: readonly LiveSegment[]): number =>
  segments.reduce((sum, { deltaBytes }) => sum + deltaBytes, 0);

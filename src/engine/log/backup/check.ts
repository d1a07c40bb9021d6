// Verifies the files of a running node's backup on the thread for jobs, each just before it is sent. The checksums of the
// stream cover only the transfer, so without this the node would not learn of damage that its own backup contains.
// If the receiver does not verify the records, each file is verified again after it is sent: it may have been damaged meanwhile.

import { type FileError, isUnreadable } from "../disk.ts";
import { fileName } from "../format/files.ts";
import type { DiskJob } from "../jobs.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";
import type { SegmentLog } from "../segment-log.ts";
import { type BackupHead, ownParts } from "./format.ts";

/** Finds the damage in the files of one backup, and reports it to the log, which repairs what it can. */
export class BackupCheck {
  /** The first damage that keeps the backup from being restored. */
  damage: FileError | undefined;
  readonly #log: SegmentLog;
  readonly #head: BackupHead;
  readonly #verifiesTwice: boolean;
  /** The file that is being sent. */
  #current = "";
  /** The files that are yet to be verified, by name. */
  readonly #unchecked = new Map<string, { readonly job: DiskJob; readonly live?: LiveSegment }>();

  /** Must be called in the turn in which `head` was taken from the log. */
  constructor(log: SegmentLog, head: BackupHead, verifiesTwice: boolean) {
    this.#verifiesTwice = verifiesTwice;
    this.#log = log;
    this.#head = head;
    const names = new Set(ownParts(head).map(({ name }) => name));
    for (const live of log.segments.all())
      if (names.has(nameOf(live)))
        this.#unchecked.set(nameOf(live), { job: jobOf(live, head), live });
    const name = fileName(head.offer.base?.sequence ?? 0, "base");
    if (names.has(name))
      this.#unchecked.set(name, { job: { kind: "verify_base", name, clusterId: head.clusterId } });
    // The backup reads a file that the log removes meanwhile through its open descriptor, but a job needs the name.
    log.jobs.pin(this.#unchecked);
  }

  /** Must be called when the backup ends. */
  close(): void {
    this.#log.jobs.release(this.#unchecked);
  }

  /** Whether the log already knows of damage in a file that the backup has yet to send. */
  get hasKnownDamage(): boolean {
    return this.#unchecked.values().some(({ live }) => live?.isDamaged);
  }

  /**
   * Must be called before each piece, and before the end. Never rejects. Returns undefined if there is nothing to wait for.
   * @param name The file of the piece.
   */
  verify(name = ""): Promise<unknown> | undefined {
    const sent = this.#current;
    if (name === sent) return undefined;
    this.#current = name;
    const [again, first] = [this.#run(sent, true), this.#run(name, !this.#verifiesTwice)];
    return again && first ? Promise.all([again, first]) : (again ?? first);
  }

  #run(name: string, isLast: boolean): Promise<void> | undefined {
    const { job, live } = this.#unchecked.get(name) ?? {};
    if (isLast) this.#unchecked.delete(name);
    if (job === undefined || this.#log.jobs.isEnding) return undefined;
    const verified = new Promise<void>((resolve) =>
      this.#log.jobs.run(job, (error) => {
        if (isUnreadable(error)) {
          this.#log.readFailed(name, error);
          this.#found(error, live);
        }
        resolve();
        return undefined;
      }),
    );
    this.#log.jobs.release();
    return verified;
  }

  #found(error: FileError, live: LiveSegment | undefined): void {
    const { tables } = this.#head;
    const index = live && fileName(live.sequence, "index");
    // A backup that has the index of a damaged file is restored without the damaged records.
    if (!tables.some(({ name }) => name === index)) this.damage ??= error;
  }
}

function jobOf(live: LiveSegment, { clusterId, applied, open }: BackupHead): DiskJob {
  const { sequence, salt, position: validBytes, previous: chain } = live;
  const file = { sequence, clusterId, validBytes };
  if (live.kind === "archive") return { kind: "verify_archive", ...file };
  const isOpen = open.some((part) => part.sequence === sequence);
  const lastIndex = isOpen ? Math.min(live.chain.index, applied.index) : live.chain.index;
  return { kind: "verify_segment", ...file, salt, chain, lastIndex, isOpen };
}

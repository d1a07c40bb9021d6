// Verifies the files of a running node's backup on the thread for jobs, each just before it is sent. The checksums of the
// stream cover only the transfer, so without this the node would not learn of damage that its own backup contains.
// A file counts as intact only if the bytes that are sent have the checksum of those that were verified.

import { damaged, type FileError, isUnreadable } from "../disk.ts";
import { fileName } from "../format/files.ts";
import type { Prefix, VerifyJob } from "../jobs.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";
import type { SegmentLog } from "../segment-log.ts";
import { PrefixSum } from "../verify-file.ts";
import { type BackupHead, ownParts } from "./format.ts";

/** What was verified of a file, and what has been sent of that. */
interface Sending {
  readonly name: string;
  readonly live: LiveSegment | undefined;
  readonly verified: Prefix;
  readonly sent: PrefixSum;
}

/** Finds the damage in the files of one backup, and reports it to the log, which repairs what it can. */
export class BackupCheck {
  /** The first damage that keeps the backup from being restored. */
  damage: FileError | undefined;
  /** Whether that damage is in the file that has the name, which the next backup is likely to read too. */
  isLasting = false;
  readonly #log: SegmentLog;
  readonly #head: BackupHead;
  /** The file that is being sent, if it was intact. */
  #current: Sending | undefined;
  /** The files that are yet to be verified, by name. */
  readonly #unchecked = new Map<string, { readonly job: VerifyJob; readonly live?: LiveSegment }>();

  /** Must be called in the turn in which `head` was taken from the log. */
  constructor(log: SegmentLog, head: BackupHead) {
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
   * Must be called before each piece. Never rejects. Returns undefined if there is nothing to wait for.
   * @param name The file of the piece.
   */
  verify(name = ""): Promise<void> | undefined {
    const { job, live } = this.#unchecked.get(name) ?? {};
    this.#unchecked.delete(name);
    if (job === undefined || this.#log.jobs.isEnding) return undefined;
    const ended = new Promise<void>((resolve) =>
      this.#log.jobs.run({ ...job, isCopied: true }, (error, result) => {
        const verified = result?.verified;
        this.#current = verified && { name, live, verified, sent: new PrefixSum(verified.bytes) };
        if (error !== undefined) {
          this.#log.readFailed(name, error);
          this.#found(error, live);
          this.isLasting ||= this.damage === error && isUnreadable(error);
        }
        resolve();
        return undefined;
      }),
    );
    this.#log.jobs.release();
    return ended;
  }

  /** Must be called with each piece that is sent. */
  readonly compare = (position: number, piece: Uint8Array): void => {
    if (this.#current === undefined) return;
    const { name, live, verified, sent } = this.#current;
    sent.add(position, piece);
    if (sent.bytes < verified.bytes) return;
    this.#current = undefined;
    if (sent.checksum !== verified.checksum)
      this.#found(damaged(`Cannot read ${name}: it has changed since it was verified`), live);
  };

  #found(error: FileError, live: LiveSegment | undefined): void {
    const { tables } = this.#head;
    const index = live && fileName(live.sequence, "index");
    // A backup that has the index of a damaged file is restored without the damaged records.
    if (!tables.some(({ name }) => name === index)) this.damage ??= error;
  }
}

function jobOf(live: LiveSegment, { clusterId, applied, open }: BackupHead): VerifyJob {
  const { sequence, salt, position: validBytes, previous: chain } = live;
  const file = { sequence, clusterId, validBytes };
  if (live.kind === "archive") return { kind: "verify_archive", ...file };
  const isOpen = open.some((part) => part.sequence === sequence);
  const lastIndex = isOpen ? Math.min(live.chain.index, applied.index) : live.chain.index;
  return { kind: "verify_segment", ...file, salt, chain, lastIndex, isOpen };
}

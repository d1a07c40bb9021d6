// Re-syncs a node with a snapshot (whole log files) when it lacks too much of the log to get it entry by entry: the leader's
// side. The receiver (`file-receiver.ts`) asks for everything piece by piece. An interrupted transfer therefore continues
// where it stopped, and a transfer overloads neither the receiver's disk nor the leader.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import type { Logger } from "../../../base/lib/runtime/logger.ts";
import {
  type DiskFile,
  FileError,
  filesOf,
  fragmentChecksum,
  type PlainDisk,
  plainName,
  type SegmentLog,
  type SnapshotManifest,
  sentFilesOf,
} from "../../log/mod.ts";
import type { ControlMessage } from "../peers/peer-codec.ts";
import type { ReplicaTuning } from "../tuning.ts";

/** Size of the pieces in which snapshot files are transferred. Sender and receiver must use the same value. */
export const PIECE_BYTES = 256 << 10;

/** The list of a snapshot's files as JSON, and its id. Two snapshots up to the same index can consist of different files. */
export function listOf(offer: SnapshotManifest): { readonly id: number; readonly text: string } {
  const text = JSON.stringify(offer);
  return { id: fragmentChecksum(encodeText(text)), text };
}

/** Dependencies of both the sender and the receiver of a snapshot's files. */
export interface TransferOptions {
  readonly tuning: ReplicaTuning;
  readonly log: SegmentLog;
  readonly disk: PlainDisk;
  readonly logger: Logger;
  readonly nowMs: () => number;
  readonly sendControl: (to: string, message: ControlMessage) => void;
  readonly committedIndex: () => number;
}

/** Identifies a piece of a file in a snapshot transfer. */
export interface FragmentHead {
  /** Identifies the snapshot transfer: the last log index that the snapshot's files contain. */
  readonly transfer: number;
  readonly file: number;
  readonly checksum: number;
  readonly position: number;
}

/** Dependencies of the leader's side of a snapshot transfer. */
interface SendOptions extends TransferOptions {
  /** Sends a peer a piece of a snapshot file. Returns false if the send queue is full. */
  readonly sendFragment: (to: string, piece: FragmentHead, bytes: Uint8Array) => boolean;
  /** Sends a list of files behind the pieces that were sent before, so that none of them is taken for a piece of its files. */
  readonly sendList: (to: string, message: ControlMessage) => void;
}

type SnapshotFile = ReturnType<typeof filesOf>[number];

/** The state of a snapshot transfer to one follower. */
interface Sending {
  readonly offer: SnapshotManifest;
  readonly list: ReturnType<typeof listOf>;
  readonly offered: readonly SnapshotFile[];
  /** The files whose removal waits for the transfer. */
  readonly pin: { has(name: string): boolean };
  /** Whether a file of the snapshot cannot be opened any more, so that another snapshot must follow. */
  isOutdated: boolean;
  /** Time of the follower's last request in this snapshot transfer. */
  lastMs: number;
  /** When the snapshot was last offered to the follower. */
  offeredMs: number;
  /** Whether the follower may have missed the leader's offer of a snapshot, because its connection has closed since. */
  isUnheard: boolean;
  /** Number of snapshot file pieces that are being read, or were read and are not sent yet. */
  reads: number;
  /** Snapshot file pieces that the transport has not accepted yet. `send` tries again and returns whether it succeeded. */
  unsent: { readonly send: () => boolean; readonly done: () => void }[];
  isOver: boolean;
}

/** The leader's side of snapshot transfers: sends the snapshot's files to followers. */
export class FileSender {
  readonly #options: SendOptions;
  readonly #sending = new Map<string, Sending>();
  readonly #failedMs = new Map<string, number>();
  /** By follower: when the leader last decided against sending a snapshot, because it was much larger than the log entries the follower lacks. */
  readonly #tooMuchMs = new Map<string, number>();
  /** Sequence numbers, with which file names begin, of the files that a follower was last unable to use. */
  #rejected: readonly number[] = [];
  readonly #pieces: Uint8Array[] = [];

  constructor(options: SendOptions) {
    this.#options = options;
  }

  /**
   * Offers a follower a snapshot that reaches beyond `nextIndex`; undefined when there is nothing to offer now.
   * @param entryBytes Size of the log entries that the follower lacks; `Infinity` when the log no longer has them.
   */
  offer(to: string, nextIndex: number, entryBytes: number): SnapshotManifest | undefined {
    const now = this.#options.nowMs();
    const failedMs = this.#failedMs.get(to) ?? Number.NEGATIVE_INFINITY;
    const { filesAgainMs, offerAgainMs } = this.#options.tuning;
    // After a failed snapshot transfer, send log entries for a while. Retry sooner if those entries are compacted.
    if (now - failedMs < (Number.isFinite(entryBytes) ? filesAgainMs : offerAgainMs))
      return undefined;
    const isRemembered =
      now - (this.#tooMuchMs.get(to) ?? Number.NEGATIVE_INFINITY) <
      this.#options.tuning.filesCheckMs;
    if (isRemembered && Number.isFinite(entryBytes)) return undefined;
    const offer = this.#options.log.offer();
    if (offer === undefined || offer.index < nextIndex) return undefined;
    // Offer no snapshot with uncommitted entries: a damaged segment is sealed early, and may end with such entries.
    if (offer.index > this.#options.committedIndex()) return undefined;
    // The follower may be in the middle of receiving this snapshot, so repeat the same offer. The log may consist of other
    // files by now, but the offered files are pinned.
    const known = this.#sending.get(to);
    // A late answer to earlier entries also leads here. While the log has the entries after it, the snapshot need not be the newest.
    const isUseful = Number.isFinite(entryBytes) && (known?.offer.index ?? 0) >= nextIndex;
    if (
      known !== undefined &&
      (known.offer.index === offer.index || (isUseful && !known.isOutdated))
    ) {
      known.lastMs = now;
      known.offeredMs = now;
      return known.offer;
    }
    // A rejected file that is damaged would be rejected again, so wait for its verification, and then for its repair.
    if (this.#options.log.hasSuspectFiles) return undefined;
    const segments = this.#options.log.segments.all();
    if (segments.some((file) => file.isDamaged && this.#rejected.includes(file.sequence)))
      return undefined;
    // Send no snapshot that is much larger than the entries the follower lacks: entries arrive during each transfer, so transfers would never end.
    if (
      filesOf(offer).reduce((sum, { bytes }) => sum + bytes, 0) >
      this.#options.tuning.filesPerEntriesMax * entryBytes
    ) {
      this.#tooMuchMs.set(to, now);
      return undefined;
    }
    this.end(to);
    const stored = this.#asStored(offer);
    this.#begin(to, stored);
    return stored;
  }

  /** A file that is compressed later still travels plain. */
  #asStored(offer: SnapshotManifest): SnapshotManifest {
    const { files } = this.#options.disk;
    const stored = filesOf(offer).map(({ name, kind }) => {
      const sizeOf = (table: string): number => files.size(name.replace(kind, table)) ?? 0;
      return [files.compressedBytes(name) ?? 0, sizeOf("index") + sizeOf("delta")] as const;
    });
    return { ...offer, stored };
  }

  #begin(to: string, offer: SnapshotManifest): void {
    const { log, logger, nowMs } = this.#options;
    const kinds = new Map(filesOf(offer).map(({ name, kind }) => [name, kind]));
    // On a short disk, freeing space goes first: a follower that misses a file gets a new offer, and keeps what it has. The
    // base stays in any case, because it is fetched last and replaced often.
    const has = (name: string): boolean =>
      log.space.isShort ? kinds.get(name) === "base" : kinds.has(name);
    const pin = { has };
    log.jobs.pin(pin);
    this.#sending.set(to, {
      offer,
      list: listOf(offer),
      offered: sentFilesOf(offer),
      pin,
      lastMs: nowMs(),
      offeredMs: nowMs(),
      isUnheard: false,
      isOutdated: false,
      isOver: false,
      reads: 0,
      unsent: [],
    });
    logger.info("offering_files", { node: to, index: offer.index });
  }

  /** Handles a follower's request for the list of files in the offered snapshot, from `position` of its text on. */
  list(to: string, index: number, position: number): void {
    const { nowMs, sendList, tuning } = this.#options;
    const sending = this.#sending.get(to);
    if (sending?.offer.index !== index) return;
    sending.lastMs = nowMs();
    const { id: list, text: whole } = sending.list;
    const text = whole.slice(position, position + tuning.listPieceBytes);
    sendList(to, { kind: "listPiece", index, list, position, length: whole.length, text });
  }

  /** Handles a follower's request for a piece of a snapshot file. */
  piece(to: string, asked: Extract<ControlMessage, { kind: "wantPiece" }>): void {
    const { index: transfer, list, file, position } = asked;
    const { log } = this.#options;
    const sending = this.#sending.get(to);
    if (sending?.offer.index !== transfer) return;
    // The follower means a file of an earlier snapshot up to the same index.
    if (list !== sending.list.id) {
      this.list(to, transfer, 0);
      return;
    }
    sending.lastMs = this.#options.nowMs();
    const offered = sending.offered[file];
    if (offered === undefined || position >= offered.bytes) return;
    // Ignore excess requests for file pieces: the follower has retried while the first replies are still being sent.
    if (sending.reads >= this.#options.tuning.piecesUnderWayMax) return;
    const name = plainName(offered.name);
    const open = this.#open(offered.name);
    if (open === undefined) {
      sending.isOutdated = true;
      return;
    }
    const length = Math.min(PIECE_BYTES, offered.bytes - position);
    const memory = this.#pieces.pop() ?? this.#options.disk.allocate(PIECE_BYTES);
    const done = (): void => {
      this.#pieces.push(memory);
      sending.reads -= 1;
      open.close();
    };
    sending.reads += 1;
    this.#options.disk.read(open, position, memory, length).then(
      (count) => {
        if (count !== length) log.scrubFiles([name]);
        const bytes = memory.subarray(0, count);
        const head = { transfer, file, checksum: fragmentChecksum(bytes), position };
        const send = (): boolean =>
          count !== length || sending.isOver || this.#options.sendFragment(to, head, bytes);
        sending.unsent.push({ send, done });
        this.#flush(sending);
      },
      // If reading the snapshot file fails, send nothing: the follower times out, and then is offered a snapshot again.
      (error: unknown) => {
        log.readFailed(name, error);
        if (offered.kind === "base") log.scrubFiles([name]);
        done();
      },
    );
  }

  /** Sends the snapshot file pieces that the transport did not accept before. */
  flush(): void {
    for (const sending of this.#sending.values()) this.#flush(sending);
  }

  #flush(sending: Sending): void {
    while (sending.unsent[0]?.send() === true) sending.unsent.shift()?.done();
  }

  /** Returns undefined if the file is gone, or the process has no descriptor left. */
  #open(name: string): DiskFile | undefined {
    try {
      return this.#options.disk.open(name);
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      if (error.kind === "not_found") this.#options.log.scrubFiles([plainName(name)]);
      return undefined;
    }
  }

  /** Called when a follower connects. Until it requests files, assume that it has missed an earlier snapshot offer. */
  met(to: string): void {
    const sending = this.#sending.get(to);
    if (sending === undefined) return;
    sending.isUnheard = true;
    for (const { done } of sending.unsent.splice(0)) done();
  }

  /**
   * Returns the snapshot transfers in which the follower has requested nothing: it may have missed the offer or have
   * restarted since. The caller must repeat the offer. A follower that already has the offer ignores the repetition.
   */
  unanswered(): readonly { readonly to: string; readonly index: number }[] {
    const now = this.#options.nowMs();
    const silent = [...this.#sending].filter(
      ([, { lastMs, offeredMs, isUnheard }]) =>
        isUnheard || now - Math.max(lastMs, offeredMs) >= this.#options.tuning.offerAgainMs,
    );
    for (const [, sending] of silent) {
      sending.offeredMs = now;
      sending.isUnheard = false;
    }
    return silent.map(([to, { offer }]) => ({ to, index: offer.index }));
  }

  /** Ends snapshot transfers whose followers have asked for nothing for too long, or for a file that is gone. Returns those followers. */
  expired(): readonly string[] {
    const before = this.#options.nowMs() - this.#options.tuning.filesGiveUpMs;
    const late = [...this.#sending].filter(
      ([, { lastMs, isOutdated }]) => isOutdated || lastMs < before,
    );
    for (const [to] of late) this.end(to, true);
    return late.map(([to]) => to);
  }

  /** Handles a follower's report that a transfer has ended. After a failure, verifies the files that may be the cause. */
  ended(
    to: string,
    { isInstalled, rejected }: Extract<ControlMessage, { kind: "filesEnded" }>,
  ): void {
    if (!isInstalled) {
      const names = rejected === undefined ? [] : [plainName(rejected)];
      this.#rejected = names.map((name) => Number.parseInt(name, 10));
      this.#options.log.scrubFiles(names);
    }
    this.end(to, !isInstalled);
  }

  /** Whether this node is sending a snapshot. */
  get isBusy(): boolean {
    return this.#sending.size > 0;
  }

  /** Ends the snapshot transfer to one follower. */
  end(to: string, hasFailed = false): void {
    if (hasFailed) this.#failedMs.set(to, this.#options.nowMs());
    const sending = this.#sending.get(to);
    if (sending === undefined) return;
    this.#sending.delete(to);
    sending.isOver = true;
    this.#flush(sending);
    this.#options.log.jobs.release(sending.pin);
  }

  /** Ends the snapshot transfers to all followers. */
  close(): void {
    for (const to of [...this.#sending.keys()]) this.end(to);
  }
}

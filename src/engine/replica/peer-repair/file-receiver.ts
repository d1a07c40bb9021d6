// The follower's side of a snapshot transfer. It asks for the list of files and then for the files, a few pieces at a time,
// and verifies each file when it is complete. Verified files outlast a failed transfer: the next one fetches only the others.
// It asks for no file that the disk has no room for.

import {
  DiskBytes,
  type FileError,
  fragmentChecksum,
  type IncomingFiles,
  type SnapshotManifest,
} from "../../log/mod.ts";
import { type ListFragment, parseSnapshotManifest } from "../peers/peer-codec.ts";
import { type FragmentHead, listOf, PIECE_BYTES, type TransferOptions } from "./file-transfer.ts";
import type { Shortage } from "./shortage.ts";

/** Dependencies of the follower's side of a snapshot transfer. */
interface ReceiveOptions extends TransferOptions {
  readonly shortage: Shortage;
  /** The id of a peer's data directory. */
  readonly incarnationOf: (nodeId: string) => string;
  /** Called when all files of the snapshot are received and verified. */
  readonly complete: (incoming: IncomingFiles) => void;
}

/** The state of a snapshot transfer to this node. */
interface Receiving {
  readonly from: string;
  readonly index: number;
  /** The part of a list of files that has arrived. */
  listing: { readonly list: number; text: string } | undefined;
  /** Undefined until the whole list has arrived. */
  fetching: Fetching | undefined;
  /** Whether the snapshot's sender has reconnected. It may have restarted, and offer different files up to the same index. */
  isUnsure: boolean;
  /** When the transfer last made progress. */
  lastMs: number;
  /** When the list was last requested. */
  askedMs: number;
}

/** The progress in the files of one list. */
interface Fetching {
  readonly list: number;
  readonly incoming: IncomingFiles;
  /** File number and byte position of the next piece to request. */
  file: number;
  position: number;
  /** Pieces that were requested and have not arrived, by file and position. */
  readonly awaited: Map<string, { readonly file: number; readonly position: number }>;
  /** When a piece last arrived or was requested, and after how long a silence the awaited ones are requested again. */
  activeMs: number;
  againMs: number;
  /** By file that has begun: the number of its pieces that are not written yet. */
  readonly unwritten: Map<number, number>;
  /** Number of pieces that are being written, and of files that are being verified. */
  writing: number;
  verifying: number;
  bytes: number;
  /** Whether the disk was found to have room for all files as they arrive. */
  hasRoom: boolean;
}

/** Whether only this node's disk has work left. Then nothing that the sender does or omits ends the transfer. */
const hasArrived = ({ fetching }: Receiving): boolean =>
  fetching !== undefined &&
  fetching.file >= fetching.incoming.files.length &&
  fetching.awaited.size === 0;

/** Receives the files of a snapshot from a peer. */
export class FileReceiver {
  readonly #options: ReceiveOptions;
  #receiving: Receiving | undefined;
  /** The files of the newest transfer, also after it has failed. */
  #incoming: IncomingFiles | undefined;

  constructor(options: ReceiveOptions) {
    this.#options = options;
  }

  /** Whether this node is receiving a snapshot. */
  get isBusy(): boolean {
    return this.#receiving !== undefined;
  }

  /** Handles the leader's offer of a snapshot that ends at the log index `index`. */
  offered(from: string, index: number): void {
    const known = this.#receiving;
    if (known?.from === from && known.index === index) {
      if (known.isUnsure) this.#askList(known);
      return;
    }
    if (known !== undefined && hasArrived(known)) return;
    const now = this.#options.nowMs();
    const empty = { listing: undefined, fetching: undefined, isUnsure: false };
    this.#receiving = { from, index, ...empty, lastMs: now, askedMs: now };
    this.#askList(this.#receiving);
  }

  /** Called when a peer connects. If it was sending this node a snapshot, asks for the file list again: it may have restarted with other files. */
  met(from: string): void {
    const receiving = this.#receiving;
    if (receiving?.from !== from) return;
    receiving.isUnsure = true;
    if (receiving.fetching !== undefined)
      receiving.fetching.againMs = this.#options.tuning.pieceAgainMs;
    this.#askList(receiving);
  }

  #askList(receiving: Receiving): void {
    const { from, index, listing } = receiving;
    receiving.askedMs = this.#options.nowMs();
    const position = listing?.text.length ?? 0;
    this.#options.sendControl(from, { kind: "wantFiles", index, position });
  }

  /** Handles a piece of the list of the snapshot's files. */
  takeList(from: string, { index, list, position, length, text }: ListFragment): void {
    const receiving = this.#receiving;
    if (receiving?.from !== from || receiving.index !== index || hasArrived(receiving)) return;
    receiving.isUnsure = false;
    if (receiving.fetching?.list === list) return;
    const isOther = receiving.listing?.list !== list;
    if (isOther) receiving.listing = { list, text: "" };
    receiving.fetching = undefined;
    const { listing } = receiving;
    if (listing?.text.length !== position) {
      if (isOther) this.#askList(receiving);
      return;
    }
    listing.text += text;
    receiving.lastMs = this.#options.nowMs();
    if (listing.text.length < length) {
      this.#askList(receiving);
      return;
    }
    const offer = parseSnapshotManifest(listing.text);
    if (offer?.index === index && listOf(offer).id === list) this.#listed(receiving, offer, list);
    else this.#fail(receiving, "its list of files is not valid");
  }

  /** Handles the whole list of the snapshot's files. */
  #listed(receiving: Receiving, offer: SnapshotManifest, list: number): void {
    const { incarnationOf, log, logger, nowMs } = this.#options;
    const { from } = receiving;
    const origin = { source: `${from} ${incarnationOf(from)}`, earlier: this.#incoming };
    const incoming = log.receive(offer, origin, () => {
      if (this.#receiving?.fetching?.incoming === incoming) this.#ask(receiving);
    });
    this.#incoming = incoming;
    receiving.lastMs = nowMs();
    receiving.listing = undefined;
    receiving.fetching = {
      list,
      incoming,
      file: 0,
      position: 0,
      awaited: new Map(),
      activeMs: nowMs(),
      againMs: this.#options.tuning.pieceAgainMs,
      unwritten: new Map(),
      writing: 0,
      verifying: 0,
      bytes: 0,
      hasRoom: false,
    };
    if (this.#options.shortage.awaitsSnapshot) return;
    logger.info("receiving_files", {
      node: from,
      index: offer.index,
      files: incoming.files.length,
      kept: incoming.files.filter((_, file) => incoming.isVerified(file)).length,
    });
  }

  /** Requests the next pieces, or completes the transfer. */
  #ask(receiving: Receiving): void {
    const { from, index, fetching } = receiving;
    if (fetching === undefined) return;
    const { complete, logger, nowMs, sendControl, tuning } = this.#options;
    const { incoming, awaited, list } = fetching;
    while (awaited.size + fetching.writing < tuning.piecesUnderWayMax) {
      while (incoming.isVerified(fetching.file)) fetching.file += 1;
      const { file, position } = fetching;
      const offered = incoming.files[file];
      if (offered === undefined) break;
      if (position === 0 && !this.#mayBegin(receiving, fetching)) return;
      if (position === 0) fetching.unwritten.set(file, Math.ceil(offered.bytes / PIECE_BYTES));
      awaited.set(`${file} ${position}`, { file, position });
      fetching.activeMs = nowMs();
      sendControl(from, { kind: "wantPiece", index, list, file, position });
      fetching.position += PIECE_BYTES;
      if (fetching.position >= offered.bytes) {
        fetching.file += 1;
        fetching.position = 0;
      }
    }
    if (awaited.size + fetching.writing + fetching.verifying > 0) return;
    logger.info("received_files", { node: from, index, bytes: fetching.bytes });
    complete(incoming);
  }

  /** Whether files may be requested. Ends the transfer if they do not fit. */
  #mayBegin(receiving: Receiving, fetching: Fetching): boolean {
    if (fetching.hasRoom) return true;
    const { free, needed } = this.#needsOf(fetching);
    fetching.hasRoom = !free.isBelow(needed);
    if (!fetching.hasRoom) this.#refuse(receiving, fetching, needed.minus(free));
    return fetching.hasRoom;
  }

  /** The room that the transfer may use, and what the files need that have yet to come. */
  #needsOf({ incoming }: Fetching): { readonly free: DiskBytes; readonly needed: DiskBytes } {
    const { disk, log } = this.#options;
    const margin = log.space.margin(incoming.files.length + log.segments.all().length);
    const free = new DiskBytes(disk.files.freeBytes()).minus(log.space.owed).minus(margin);
    const sizes = incoming.files.map(({ bytes }, file) => {
      const [, tableBytes = 0] = incoming.offer.stored?.[file] ?? [];
      return new DiskBytes(incoming.isVerified(file) ? 0 : bytes + tableBytes);
    });
    return { free, needed: DiskBytes.sum(sizes) };
  }

  /** Ends a transfer for lack of room. The leader sends entries if it has them, and otherwise repeats its offer. */
  #refuse({ from, index }: Receiving, { incoming }: Fetching, lacking: DiskBytes): void {
    incoming.discard(true);
    this.#options.shortage.refused(incoming.offer, lacking);
    this.#options.sendControl(from, { kind: "filesEnded", index, isInstalled: false });
    this.#receiving = undefined;
  }

  #diskFailed(receiving: Receiving, fetching: Fetching, error: FileError): void {
    if (error.kind === "no_space") {
      // A quota can refuse writes although the file system has room.
      this.#refuse(receiving, fetching, this.#needsOf(fetching).needed);
      return;
    }
    this.#discard();
    this.#fail(receiving, error.message);
  }

  /** Handles a received piece of a snapshot file. */
  take(from: string, head: FragmentHead, bytes: Uint8Array): void {
    const receiving = this.#receiving;
    if (receiving?.from !== from || receiving.index !== head.transfer) return;
    const { fetching } = receiving;
    const { file, position } = head;
    // Ignore a file piece with a wrong checksum. The piece is requested again later.
    if (fetching === undefined || fragmentChecksum(bytes) !== head.checksum) return;
    fetching.activeMs = this.#options.nowMs();
    if (!fetching.awaited.delete(`${file} ${position}`)) return;
    fetching.writing += 1;
    fetching.bytes += bytes.length;
    receiving.lastMs = this.#options.nowMs();
    fetching.incoming.write(file, position, bytes.slice(), (error) => {
      fetching.writing -= 1;
      if (this.#receiving?.fetching !== fetching) return;
      if (error !== undefined) {
        this.#diskFailed(receiving, fetching, error);
        return;
      }
      const left = (fetching.unwritten.get(file) ?? 0) - 1;
      fetching.unwritten.set(file, left);
      if (left === 0) this.#verify(receiving, fetching, file);
      this.#ask(receiving);
    });
  }

  #verify(receiving: Receiving, fetching: Fetching, file: number): void {
    const { incoming } = fetching;
    fetching.unwritten.delete(file);
    fetching.verifying += 1;
    const verified = (error: FileError | undefined): void => {
      fetching.verifying -= 1;
      if (this.#receiving?.fetching !== fetching) return;
      receiving.lastMs = this.#options.nowMs();
      if (error === undefined) {
        this.#options.shortage.progressed();
        this.#ask(receiving);
      } else if (error.kind === "damaged")
        this.#fail(receiving, error.message, incoming.files[file]?.name);
      else this.#diskFailed(receiving, fetching, error);
    };
    incoming.verifyFile(file, verified);
  }

  /** Declines the received snapshot: this node has got the same log entries, or more, in another way. */
  decline(): void {
    const receiving = this.#receiving;
    if (receiving === undefined) return;
    const { from, index } = receiving;
    this.#options.logger.info("files_declined", { node: from, index });
    this.#options.sendControl(from, { kind: "filesEnded", index, isInstalled: true });
    this.#receiving = undefined;
    this.#discard();
  }

  #discard(): void {
    this.#incoming?.discard();
    this.#incoming = undefined;
  }

  /** @param rejected The sender's name of a file that has failed its verification. */
  #fail({ from, index }: Receiving, message: string, rejected?: string): void {
    this.#options.logger.warn("files_failed", {
      node: from,
      index,
      rejected,
      message: `Cannot receive a snapshot from the leader: ${message}`,
    });
    this.#options.sendControl(from, { kind: "filesEnded", index, isInstalled: false, rejected });
    this.#receiving = undefined;
  }

  /** Requests missing pieces again, aborts a transfer that makes no progress, and removes kept files that are of no use. */
  tick(): void {
    const { committedIndex, log, nowMs, sendControl, tuning } = this.#options;
    const receiving = this.#receiving;
    if (receiving === undefined) {
      // Entries can arrive in place of another offer, and they need the space more.
      const isInTheWay = log.isFull && !this.#options.shortage.awaitsSnapshot;
      if (isInTheWay || committedIndex() >= (this.#incoming?.offer.index ?? 0)) this.#discard();
      return;
    }
    if (hasArrived(receiving)) return;
    const now = nowMs();
    if (now - receiving.lastMs >= tuning.filesGiveUpMs) {
      this.#fail(receiving, "no data arrived in time");
      return;
    }
    const { from, index, fetching } = receiving;
    if (fetching === undefined) {
      if (now - receiving.askedMs >= tuning.pieceAgainMs) this.#askList(receiving);
      return;
    }
    // The leader gives up a follower that asks for nothing, and frees the entries after the files. The last pieces may
    // take longer than that to arrive, so ask for one that does not exist.
    if (now - receiving.askedMs >= tuning.filesGiveUpMs / 2) {
      receiving.askedMs = now;
      const position = Number.MAX_SAFE_INTEGER;
      sendControl(from, { kind: "wantPiece", index, list: fetching.list, file: 0, position });
    }
    // On a slow link the pieces are only late, and their duplicates would delay all later ones. So wait longer each time.
    if (now - fetching.activeMs < fetching.againMs) return;
    fetching.activeMs = now;
    fetching.againMs = Math.min(2 * fetching.againMs, tuning.filesGiveUpMs / 2);
    for (const { file, position } of fetching.awaited.values())
      sendControl(from, { kind: "wantPiece", index, list: fetching.list, file, position });
  }
}

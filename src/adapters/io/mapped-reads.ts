// Reads sealed files through read-only mappings, where that cannot block or fail: the range is within the file, and in the page
// cache. Every other read is left to the disk backend, which reports errors. docs/design/decisions.md names the risk that remains.

import { statfsSync } from "node:fs";
import type { DiskFile, DiskJob } from "../../engine/log/mod.ts";
import { Mapper } from "./ffi-mmap.ts";
import { OpenFile } from "./open-file.ts";

/** Windows begin at multiples of this, and overlap by the largest read, so that each read lies within one. */
const STEP_BYTES = 2 << 20;
const READ_BYTES_MAX = 5 << 18;
const WINDOW_BYTES = STEP_BYTES + READ_BYTES_MAX;
/** At most 26 MiB are mapped, and so resident. They are page cache, which the kernel can take back. */
const WINDOWS_MAX = 8;
/** About a millisecond of copying in one pass of the event loop. */
const PASS_BYTES_MAX = 2 << 20;

/** ext4, XFS, Btrfs, F2FS, tmpfs and overlayfs (statfs(2)). On NFS or FUSE, even the size of a file can wait for a server. */
const LOCAL_FILE_SYSTEMS = [
  0xef_53, 0x58_46_53_42, 0x91_23_68_3e, 0xf2_f5_20_10, 0x01_02_19_94, 0x79_4c_76_30,
];

/** A mapped range of a file. */
interface Window {
  readonly file: DiskFile;
  readonly position: number;
  readonly address: number;
}

/** The mappings of one data directory. */
export class MappedReads {
  /** Bytes that were copied from mappings. */
  bytes = 0;
  /** The segment that takes appends. */
  activeName = "";
  readonly #mapper: Mapper;
  /** The least recently read comes first. */
  #windows: Window[] = [];
  /** The files that jobs are cutting on other threads. */
  #cuts: { readonly token: number; readonly name: string }[] = [];
  #passBytes = 0;

  private constructor(mapper: Mapper) {
    this.#mapper = mapper;
  }

  /** Undefined where mapped reads are not safe, or libc cannot be called. */
  static open(directory: string): MappedReads | undefined {
    try {
      const mapper = new Mapper();
      const isLocal = LOCAL_FILE_SYSTEMS.includes(statfsSync(directory).type >>> 0);
      return isLocal && mapper.knowsResidence() ? new MappedReads(mapper) : undefined;
    } catch {
      return undefined;
    }
  }

  /** Copies a whole range of a file into `into`, or returns false and copies nothing. */
  copy(file: DiskFile, position: number, into: Uint8Array, length: number): boolean {
    const lengthMax = Math.min(into.length, READ_BYTES_MAX, PASS_BYTES_MAX - this.#passBytes);
    if (!(position >= 0 && length > 0 && length <= lengthMax)) return false;
    if (file.name === this.activeName || this.#cuts.some(({ name }) => name === file.name))
      return false;
    if (position + length > this.#mapper.sizeOf(OpenFile.descriptorOf(file))) return false;
    const window = this.#windowAt(file, position - (position % STEP_BYTES));
    if (window === undefined) return false;
    const address = window.address + position - window.position;
    if (!this.#mapper.isResident(address, length)) return false;
    this.#mapper.copy(address, into, length);
    if (this.#passBytes === 0) setImmediate(this.#nextPass);
    this.#passBytes += length;
    this.bytes += length;
    return true;
  }

  /** Call it before a job is handed to its thread. */
  jobBegins(job: DiskJob, token: number): void {
    if (job.kind !== "trim_file") return;
    this.#cuts.push({ token, name: job.name });
    this.#unmap(({ file }) => file.name === job.name);
  }

  jobEnded(token: number): void {
    this.#cuts = this.#cuts.filter((cut) => cut.token !== token);
  }

  /** No mapping outlives its descriptor, or it would keep the space of a deleted file. */
  readonly closing = (closed: DiskFile): void => this.#unmap(({ file }) => file === closed);

  readonly #nextPass = (): void => {
    this.#passBytes = 0;
  };

  #windowAt(file: DiskFile, position: number): Window | undefined {
    const at = this.#windows.findIndex((one) => one.file === file && one.position === position);
    const window = at < 0 ? this.#map(file, position) : this.#windows.splice(at, 1)[0];
    if (window !== undefined) this.#windows.push(window);
    return window;
  }

  #map(file: DiskFile, position: number): Window | undefined {
    const [oldest] = this.#windows;
    if (this.#windows.length === WINDOWS_MAX) this.#unmap((one) => one === oldest);
    const address = this.#mapper.map(OpenFile.descriptorOf(file), position, WINDOW_BYTES);
    return address === undefined ? undefined : { file, position, address };
  }

  #unmap(isMeant: (window: Window) => boolean): void {
    for (const { address } of this.#windows.filter(isMeant))
      this.#mapper.unmap(address, WINDOW_BYTES);
    this.#windows = this.#windows.filter((one) => !isMeant(one));
  }
}

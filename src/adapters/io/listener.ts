// The port on which this process listens: counts its connections, and can stop the kernel from accepting more. Bun offers
// neither. Connections are counted by the open descriptors of the process, without those of the log's files.

import { closeSync, readdirSync, readFileSync, statSync } from "node:fs";
import { spareDescriptors, withDescriptor } from "./descriptors.ts";
import { type Libc, loadLibc } from "./ffi-libc.ts";
import { OpenFile } from "./open-file.ts";

const DESCRIPTORS = "/proc/self/fd";
const CONTINUE = "HTTP/1.1 100 Continue\r\n\r\n";
/** Maximum number of client connections whose file descriptors `sendContinue` caches. */
const REMEMBERED_MAX = 1024;
/** Limits of the file descriptors held in reserve for the log: a maximum number, and a maximum share of all descriptors. */
const SPARES_MAX = 128;
const SPARES_SHARE = 1 / 16;

/** The port on which this process listens, with one socket or with several that share it. */
export class Listener {
  /** The process's limit of open file descriptors of all kinds. */
  readonly descriptorsMax: number;
  /** Number of times that connections used up all file descriptors, so that the node had to release those that it holds in reserve. */
  shortages = 0;
  readonly #libc: Libc;
  readonly #port: number;
  /** The listening sockets that currently get new connections. */
  #sockets: readonly number[];
  #isAccepting = true;
  /** Number of open descriptors that are neither connections nor files of the log. */
  readonly #others: number;
  /** Cache of the file descriptors of connections that `sendContinue` has looked up, by the client's address and port. */
  readonly #found = new Map<string, number>();

  private constructor(libc: Libc, port: number, sockets: readonly number[]) {
    this.#libc = libc;
    this.#port = port;
    this.#sockets = sockets;
    this.descriptorsMax = readDescriptorsMax();
    this.#holdSpares();
    this.#others = countDescriptors() - OpenFile.count - spareDescriptors.count;
    spareDescriptors.onShortage = () => this.#freeSpares();
  }

  #holdSpares(): void {
    spareDescriptors.fill(Math.min(SPARES_MAX, this.descriptorsMax * SPARES_SHARE));
  }

  /**
   * Stops accepting connections and closes the file descriptors held in reserve, so that log files can use them. Also
   * closes the connections in the listen backlog, which would otherwise take the freed descriptors.
   */
  #freeSpares(): void {
    const libc = this.#libc;
    const spares = spareDescriptors.take();
    const placeholder = spares.pop();
    if (placeholder === undefined) return;
    this.shortages += 1;
    // HTTP threads keep calling accept(2) and would take the freed descriptors. So move each listening socket to another
    // descriptor for now, and put /dev/null in its place.
    const moved: { readonly socket: number; readonly spare: number }[] = [];
    for (const socket of this.setAccepting(false) ? this.#sockets : []) {
      const spare = spares.at(-1);
      if (spare === undefined || libc.duplicate(socket, spare) < 0) break;
      spares.pop();
      libc.duplicate(placeholder, socket);
      moved.push({ socket, spare });
    }
    for (const spare of [placeholder, ...spares]) closeSync(spare);
    for (const { socket, spare } of moved) {
      for (let next = libc.accept(spare); next >= 0; next = libc.accept(spare)) closeSync(next);
      libc.duplicate(spare, socket);
      closeSync(spare);
    }
  }

  /**
   * Finds the sockets that listen on `port`, to which no client may be connected yet. Undefined where there is no `/proc` or
   * libc cannot be called.
   * @param load For tests: returns libc, or throws where it cannot be called.
   */
  static find(port: number, load: () => Libc = loadLibc): Listener | undefined {
    try {
      const libc = load();
      const sockets = socketsAt(libc, port);
      return sockets.length === 0 ? undefined : new Listener(libc, port, sockets);
    } catch {
      return undefined;
    }
  }

  /** Whether the listening sockets accept new connections. */
  get isAccepting(): boolean {
    return this.#isAccepting;
  }

  /**
   * Number of open connections. Other descriptors that the process opens from time to time can make it wrong by a few dozen.
   * If no descriptor is free, stops accepting connections and releases those held in reserve.
   */
  connections(): number {
    const open = countDescriptors();
    const connections = open - OpenFile.count - spareDescriptors.count - this.#others;
    if (open >= this.descriptorsMax) this.#freeSpares();
    return Math.max(0, connections);
  }

  /**
   * Accepts new connections, or pauses accepting. During a pause, the kernel drops their first packet, and the clients try
   * again after one second, then two, then four. Returns whether the kernel supports this.
   */
  setAccepting(isAccepting: boolean): boolean {
    if (isAccepting) this.#holdSpares();
    for (const socket of this.#sockets)
      if (this.#libc.dropIncoming(socket, !isAccepting) !== 0) return false;
    this.#isAccepting = isAccepting;
    return true;
  }

  /**
   * Sends `100 Continue` to the client at an address and port, so that it sends its request body. Does nothing if clients
   * on several machines are connected from the same port. Scans all file descriptors to find the connection, but only for the first
   * request of a connection.
   */
  sendContinue(address: string, port: number): void {
    const client = `${address} ${port}`;
    const known = this.#found.get(client);
    const isThere = known !== undefined && this.#libc.peerPort(known) === port;
    const descriptor = isThere ? known : this.#connectionFrom(port);
    if (descriptor === undefined) return;
    if (this.#found.size >= REMEMBERED_MAX) this.#found.clear();
    this.#found.set(client, descriptor);
    this.#libc.sendNow(descriptor, CONTINUE);
  }

  /** Descriptor of the connection whose client uses `port`; undefined if there is none, or more than one. */
  #connectionFrom(port: number): number | undefined {
    const found = listDescriptors()
      .map(Number)
      .filter((descriptor) => this.#libc.peerPort(descriptor) === port);
    return found.length === 1 ? found[0] : undefined;
  }

  /**
   * Lets this process listen on the port with more sockets, which must set `SO_REUSEPORT`. Until then a second socket is an
   * error, so two nodes cannot share a port by mistake. Returns whether the kernel supports this.
   */
  share(): boolean {
    return this.#sockets.every((socket) => this.#libc.sharePort(socket) === 0);
  }

  /**
   * Sends all new connections to the sockets that were opened since the last call. The older sockets keep the connections that
   * they have, and must be closed before the next call.
   * @returns whether the kernel supports this. When it does not, the new sockets must be closed again.
   */
  preferNew(): boolean {
    const former = this.#sockets;
    const next = socketsAt(this.#libc, this.#port).filter((socket) => !former.includes(socket));
    const [first] = next;
    if (first === undefined) return false;
    if (this.#libc.preferNewest(first, former.length, next.length) !== 0) return false;
    this.#sockets = next;
    if (!this.#isAccepting) this.setAccepting(false);
    return true;
  }
}

const listDescriptors = (): string[] => withDescriptor(() => readdirSync(DESCRIPTORS));

/** The sockets of this process that listen at a port. */
const socketsAt = (libc: Libc, port: number): readonly number[] =>
  listDescriptors()
    .map(Number)
    .filter((descriptor) => libc.listeningPort(descriptor) === port);

/** Counts the open file descriptors. Since Linux 6.2, that is the size of `/proc/self/fd`; on older kernels the directory is listed. */
function countDescriptors(): number {
  const { size } = statSync(DESCRIPTORS);
  return size > 0 ? size : listDescriptors().length;
}

function readDescriptorsMax(): number {
  const soft = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
  return soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
}

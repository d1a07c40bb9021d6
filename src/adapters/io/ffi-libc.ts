// Functions of libc that Bun does not offer: locks, memory files, socket pairs, socket options. Works on glibc and musl.
// Only the `ffi-` files of this module import bun:ffi.

import { type ConvertFns, dlopen, type FFIFunction, type Pointer, ptr, read } from "bun:ffi";

/** File names under which libc is loaded. musl's loader also accepts glibc's name; musl's own name is the fallback. */
const LIBRARY_NAMES = [
  "libc.so.6",
  `libc.musl-${process.arch === "arm64" ? "aarch64" : "x86_64"}.so.1`,
];

const SYMBOLS = {
  accept: { args: ["i32", "ptr", "ptr"], returns: "i32" },
  dup3: { args: ["i32", "i32", "i32"], returns: "i32" },
  fallocate: { args: ["i32", "i32", "i64", "i64"], returns: "i32" },
  flock: { args: ["i32", "i32"], returns: "i32" },
  memfd_create: { args: ["ptr", "u32"], returns: "i32" },
  getpeername: { args: ["i32", "ptr", "ptr"], returns: "i32" },
  getsockname: { args: ["i32", "ptr", "ptr"], returns: "i32" },
  getsockopt: { args: ["i32", "i32", "i32", "ptr", "ptr"], returns: "i32" },
  setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" },
  socketpair: { args: ["i32", "i32", "i32", "ptr"], returns: "i32" },
  socket: { args: ["i32", "i32", "i32"], returns: "i32" },
  sendto: { args: ["i32", "ptr", "u64", "i32", "ptr", "u32"], returns: "i64" },
  close: { args: ["i32"], returns: "i32" },
  poll: { args: ["ptr", "u64", "i32"], returns: "i32" },
  write: { args: ["i32", "ptr", "u64"], returns: "i64" },
  clock_gettime: { args: ["i32", "ptr"], returns: "i32" },
  syscall: { args: ["i64", "i64", "ptr", "i64"], returns: "i32" },
  _exit: { args: ["i32"], returns: "void" },
  __errno_location: { args: [], returns: "ptr" },
} as const;

/** System call number of sched_setattr(2), for which older versions of libc have no wrapper. */
const SCHED_SETATTR = process.arch === "arm64" ? 274 : 314;

// The following constants for Linux system calls have the same values on x64 and arm64.
const LOCK_EX_NB = 2 | 4;
const MFD_CLOEXEC = 1;
const O_CLOEXEC = 0o200_0000;
const AF_UNIX = 1;
const AF_INET = 2;
const AF_INET6 = 10;
const SOCK_STREAM_CLOEXEC_NONBLOCK = 1 | 0o200_0000 | 0o4000;
const SOCK_DATAGRAM_CLOEXEC_NONBLOCK = 2 | 0o200_0000 | 0o4000;
/** Flags for send(2): do not block, and do not raise SIGPIPE. */
const MSG_DONTWAIT_NOSIGNAL = 0x40 | 0x40_00;
const POLLOUT = 4;
const CLOCK_MONOTONIC = 1;
const CLOCK_BOOTTIME = 7;
const SOL_SOCKET = 1;
const SO_REUSEPORT = 15;
const IPPROTO_IP = 0;
const IP_MINTTL = 21;
const IPPROTO_IPV6 = 41;
const IPV6_MINHOPCOUNT = 73;
const TTL_MAX = 255;
const SO_ATTACH_FILTER = 26;
const SO_DETACH_FILTER = 27;
const SO_ACCEPTCONN = 30;
const SO_ATTACH_REUSEPORT_CBPF = 51;
/** Operations of classic BPF programs (linux/filter.h). Each works on the accumulator, or on the number in the instruction. */
const BPF = { load: 0x20, modulo: 0x94, add: 0x04, returnNumber: 0x06, returnResult: 0x16 };
/** The special offset from which a BPF program loads a random number. */
const RANDOM = 0xff_ff_f0_00 + 56;
/** A socket filter returns how many bytes of a packet to keep, so 0 drops the packet. */
const DROP_ALL = 0;

/** The functions of libc that this module needs. Each call returns a descriptor or 0, or the negated error number. */
export interface Libc {
  /** Takes an exclusive lock on an open file, without waiting. The kernel releases the lock when the process ends. */
  lockExclusive(descriptor: number): number;
  /** Gives a file disk space up to a size, which reads as zeros. */
  allocate(descriptor: number, bytes: number): number;
  /** Creates a file that exists in memory only. */
  createMemoryFile(name: string): number;
  /** Creates two connected, non-blocking sockets, and writes their descriptors into `pair`. */
  connectPair(pair: Int32Array): number;
  /** Sends a short text to a unix socket that receives datagrams. A path with a leading `@` is an abstract address. */
  sendDatagram(path: string, text: string): number;
  /** The port on which a socket listens for connections; 0 if the descriptor is not a listening socket. */
  listeningPort(descriptor: number): number;
  /** Accepts a connection that waits at a non-blocking listening socket. */
  accept(descriptor: number): number;
  /** Atomically makes the open descriptor `target` refer to the same file or socket as `source`. */
  duplicate(source: number, target: number): number;
  /** The remote port of a connected socket; 0 if the descriptor is not a network connection. */
  peerPort(descriptor: number): number;
  /** Sends a text of at most 1,000 bytes over a connection, if the kernel takes it at once. */
  sendNow(descriptor: number, text: string): number;
  /**
   * Makes the kernel drop new connection attempts on a listening socket, or accept them again. The client's kernel repeats a
   * dropped attempt by itself. Open connections are not affected, since each has a socket of its own.
   */
  dropIncoming(descriptor: number, isDropped: boolean): number;
  /** Sets `SO_REUSEPORT` on a socket: other sockets of the same user may listen on its port, if they also set the option. */
  sharePort(descriptor: number): number;
  /**
   * Of the sockets that share a port, skips the oldest `former` and directs new connections to the next `count`. Once the
   * oldest sockets are closed, all remaining sockets get connections.
   */
  preferNewest(descriptor: number, former: number, count: number): number;
  /** Writes a line of at most 4,000 bytes if the descriptor accepts it within `withinMs` milliseconds; otherwise drops it. */
  writeSoon(descriptor: number, line: string, withinMs: number): void;
  /** Milliseconds for which the machine was suspended since it booted, accurate to about a millisecond. */
  suspendedMs(): number;
  /** Sets how the kernel schedules a thread. @param attributes A `struct sched_attr` in a buffer that cannot move. */
  schedule(thread: number, attributes: DataView): number;
  /** Ends the process with all its threads at once, whatever they are doing. */
  exitNow(status: number): void;
}

/** The port in a `struct sockaddr`; 0 when it is no internet address. */
function portIn(address: DataView): number {
  const family = address.getUint16(0, true);
  return family === AF_INET || family === AF_INET6 ? address.getUint16(2) : 0;
}

/** The milliseconds in a `struct timespec`, which consists of seconds and nanoseconds. Since the boot, both fit 32 bits. */
const msAt = (times: DataView, at: number): number =>
  times.getUint32(at, true) * 1000 + times.getUint32(at + 8, true) / 1e6;

/** A classic BPF program: a list of instructions, each an operation code and its operand. */
type BpfProgram = readonly (readonly [number, number])[];

/** Encodes a BPF program as a `struct sock_fprog` (number and address of the instructions), followed by one `struct sock_filter` per instruction. */
function encodeProgram(program: BpfProgram): DataView {
  const pinned = new DataView(new ArrayBuffer(1024));
  pinned.setUint16(0, program.length, true);
  pinned.setBigUint64(8, BigInt(ptr(pinned, 512)), true);
  for (const [i, [operation, value]] of program.entries()) {
    pinned.setUint16(512 + 8 * i, operation, true);
    pinned.setUint32(516 + 8 * i, value, true);
  }
  return pinned;
}

let loaded: Libc | undefined;

/**
 * Returns libc, which is loaded once per thread.
 * @throws Error when this process cannot call C at all.
 */
export function loadLibc(): Libc {
  loaded ??= load();
  return loaded;
}

const DROP_PROGRAM: BpfProgram = [[BPF.returnNumber, DROP_ALL]];

/**
 * Drops connection attempts where only privileged processes may filter TCP sockets, by demanding a time to live that no packet
 * has. A connection whose handshake is under way at that moment inherits the demand, and times out.
 */
function dropByTimeToLive(
  setsockopt: (socket: number, level: number, name: number, value: Pointer, bytes: 4) => number,
  descriptor: number,
  isDropped: boolean,
): number {
  const pinned = new DataView(new ArrayBuffer(1024));
  pinned.setInt32(0, isDropped ? TTL_MAX : 0, true);
  setsockopt(descriptor, IPPROTO_IPV6, IPV6_MINHOPCOUNT, ptr(pinned), 4);
  return setsockopt(descriptor, IPPROTO_IP, IP_MINTTL, ptr(pinned), 4);
}

function load(): Libc {
  const symbols = openLibc(SYMBOLS);
  const { flock, memfd_create, socketpair, getsockopt, getsockname, setsockopt } = symbols;
  const { accept, dup3, getpeername, syscall } = symbols;
  const { poll, write, socket, sendto, close, clock_gettime, _exit, __errno_location } = symbols;
  const times = new DataView(new ArrayBuffer(1024));
  // `errno` is read right after the failed libc call, before another call can overwrite it.
  const outcome = (result: number): number =>
    result >= 0 ? result : -read.i32(__errno_location() as Pointer);
  /** Attaches a BPF program to a socket. The socket option `option` selects what the program is used for. */
  const attach = (descriptor: number, option: number, program: BpfProgram): number => {
    const pinned = encodeProgram(program);
    return outcome(setsockopt(descriptor, SOL_SOCKET, option, ptr(pinned), 16));
  };
  return {
    lockExclusive: (descriptor) => outcome(flock(descriptor, LOCK_EX_NB)),
    allocate: (descriptor, bytes) => outcome(symbols.fallocate(descriptor, 0, 0, bytes)),
    createMemoryFile: (name) => {
      const bytes = new Uint8Array(new ArrayBuffer(1024));
      new TextEncoder().encodeInto(name, bytes.subarray(0, 200));
      return outcome(memfd_create(ptr(bytes), MFD_CLOEXEC));
    },
    connectPair: (pair) => {
      // An array passed to C needs its own ArrayBuffer: a small array lives in the garbage collector's heap and may move.
      const pinned = new Int32Array(new ArrayBuffer(1024));
      const result = outcome(socketpair(AF_UNIX, SOCK_STREAM_CLOEXEC_NONBLOCK, 0, ptr(pinned)));
      pair.set(pinned.subarray(0, 2));
      return result;
    },
    sendDatagram: (path, text) => {
      // The buffer holds a `struct sockaddr_un` (family, then path), then the text to send. An abstract address begins with a zero byte.
      const pinned = new Uint8Array(new ArrayBuffer(1024));
      pinned[0] = AF_UNIX;
      const place = new TextEncoder().encodeInto(path, pinned.subarray(2, 110));
      if (path.startsWith("@")) pinned[2] = 0;
      const message = new TextEncoder().encodeInto(text, pinned.subarray(512));
      const descriptor = outcome(socket(AF_UNIX, SOCK_DATAGRAM_CLOEXEC_NONBLOCK, 0));
      if (descriptor < 0) return descriptor;
      const [at, bytes] = [ptr(pinned, 512), 2 + place.written];
      const sent = sendto(descriptor, at, message.written, 0, ptr(pinned), bytes);
      const result = outcome(Number(sent));
      close(descriptor);
      return Math.min(result, 0);
    },
    accept: (descriptor) => outcome(accept(descriptor, null, null)),
    duplicate: (source, target) => outcome(dup3(source, target, O_CLOEXEC)),
    peerPort: (descriptor) => {
      const pinned = new DataView(new ArrayBuffer(1024));
      pinned.setUint32(512, 512, true);
      return getpeername(descriptor, ptr(pinned), ptr(pinned, 512)) === 0 ? portIn(pinned) : 0;
    },
    sendNow: (descriptor, text) => {
      const pinned = new Uint8Array(new ArrayBuffer(1024));
      const { written } = new TextEncoder().encodeInto(text, pinned);
      const sent = sendto(descriptor, ptr(pinned), written, MSG_DONTWAIT_NOSIGNAL, null, 0);
      return Math.min(outcome(Number(sent)), 0);
    },
    listeningPort: (descriptor) => {
      const pinned = new DataView(new ArrayBuffer(1024));
      const [value, length] = [ptr(pinned), ptr(pinned, 512)];
      pinned.setUint32(512, 4, true);
      const asked = getsockopt(descriptor, SOL_SOCKET, SO_ACCEPTCONN, value, length);
      if (asked !== 0 || pinned.getInt32(0, true) !== 1) return 0;
      pinned.setUint32(512, 512, true);
      return getsockname(descriptor, value, length) === 0 ? portIn(pinned) : 0;
    },
    dropIncoming: (descriptor, isDropped) =>
      attach(descriptor, isDropped ? SO_ATTACH_FILTER : SO_DETACH_FILTER, DROP_PROGRAM) &&
      outcome(dropByTimeToLive(setsockopt, descriptor, isDropped)),
    sharePort: (descriptor) => {
      const pinned = new Int32Array(new ArrayBuffer(1024));
      pinned[0] = 1;
      return outcome(setsockopt(descriptor, SOL_SOCKET, SO_REUSEPORT, ptr(pinned), 4));
    },
    preferNewest: (descriptor, former, count) =>
      attach(descriptor, SO_ATTACH_REUSEPORT_CBPF, [
        [BPF.load, RANDOM],
        [BPF.modulo, count],
        [BPF.add, former],
        [BPF.returnResult, 0],
      ]),
    writeSoon: (descriptor, line, withinMs) => {
      // The buffer holds a `struct pollfd`, then the line to write. A writable pipe accepts 4,096 bytes without blocking (pipe(7)).
      const pinned = new DataView(new ArrayBuffer(8192));
      pinned.setInt32(0, descriptor, true);
      pinned.setInt16(4, POLLOUT, true);
      const text = new Uint8Array(pinned.buffer, 8, 4000);
      const { written } = new TextEncoder().encodeInto(line, text);
      if (poll(ptr(pinned), 1, withinMs) === 1) write(descriptor, ptr(pinned, 8), written);
    },
    suspendedMs: () => {
      clock_gettime(CLOCK_MONOTONIC, ptr(times));
      clock_gettime(CLOCK_BOOTTIME, ptr(times, 16));
      return msAt(times, 16) - msAt(times, 0);
    },
    schedule: (thread, attributes) => outcome(syscall(SCHED_SETATTR, thread, ptr(attributes), 0)),
    exitNow: (status) => _exit(status),
  };
}

/** Opens functions of libc. Throws if this process cannot call C. */
export function openLibc<Symbols extends Record<string, FFIFunction>>(
  symbols: Symbols,
): ConvertFns<Symbols> {
  // Elsewhere the loader would look for these names in the working directory.
  if (process.platform !== "linux") throw new Error("Cannot load libc: this is not Linux");
  const reasons: string[] = [];
  for (const name of LIBRARY_NAMES) {
    try {
      return dlopen(name, symbols).symbols;
    } catch (error) {
      reasons.push(error instanceof Error ? error.message : String(error));
    }
  }
  throw new Error(`Cannot load libc: ${reasons.join("; ")}`);
}

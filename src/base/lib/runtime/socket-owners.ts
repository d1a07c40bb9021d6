// Finds out whether a system account, such as that of a web server, is at the other end of a connection on loopback.
//
// Linux names the owner of one socket through sock_diag(7). `/proc/net/tcp` would list all sockets for each new connection.
// Bun tells only the address and port of a request's client, and a later connection can have the same ones. So a cached
// answer comes with the descriptor and the cookie of our own end, and counts only while that descriptor has that cookie. The
// kernel never uses a cookie twice.
//
// This file is not an adapter, because HTTP threads need it, and they are not wired.

import { dlopen, ptr } from "bun:ffi";
import { readFileSync } from "node:fs";
import { plainAddress } from "../text/loopback.ts";

/** One end of a connection on loopback. */
export interface End {
  readonly address: string;
  readonly port: number;
}

interface Connection {
  readonly address: string;
  readonly ownPort: number;
  readonly descriptor: number;
  readonly cookie: number;
  readonly account: number | undefined;
}

const SYMBOLS = {
  socket: { args: ["i32", "i32", "i32"], returns: "i32" },
  send: { args: ["i32", "ptr", "u64", "i32"], returns: "i32" },
  recv: { args: ["i32", "ptr", "u64", "i32"], returns: "i32" },
  getsockopt: { args: ["i32", "i32", "i32", "ptr", "ptr"], returns: "i32" },
} as const;

const AF_INET = 2;
const AF_INET6 = 10;
const AF_NETLINK = 16;
const SOCK_DATAGRAM_CLOEXEC_NONBLOCK = 2 | 0o200_0000 | 0o4000;
const NETLINK_SOCK_DIAG = 4;
const SOCK_DIAG_BY_FAMILY = 20;
const NLM_F_REQUEST = 1;
const IPPROTO_TCP = 6;
const TCP_LISTEN = 10;
const SOL_SOCKET = 1;
const SO_COOKIE = 57;
/** Offsets in a `struct nlmsghdr` that is followed by a `struct inet_diag_req_v2`. */
const ASK = { type: 4, flags: 6, family: 16, ports: 24, addresses: 28, cookie: 64, end: 72 };
/** The same for a `struct inet_diag_msg`. */
const ANSWER = { type: 4, state: 17, cookie: 60, uid: 80, inode: 84, end: 88 };
const BUFFER_BYTES = 1024;
/** How far from the last connection's descriptor the next one is looked for. */
const DESCRIPTOR_DISTANCE_MAX = 1 << 17;

const NOBODY = 65_534;
/** The accounts that systemd makes for `DynamicUser=`. */
const DYNAMIC_UID = { min: 61_184, max: 65_519 };
const PERSON_UID_MIN_DEFAULT = 1000;

/** The owners of the sockets that are connected to this thread. */
class SocketOwners {
  readonly #libc = dlopen("libc.so.6", SYMBOLS).symbols;
  readonly #link = this.#libc.socket(AF_NETLINK, SOCK_DATAGRAM_CLOEXEC_NONBLOCK, NETLINK_SOCK_DIAG);
  readonly #view = new DataView(new ArrayBuffer(BUFFER_BYTES));
  readonly #bytes = new Uint8Array(this.#view.buffer);
  readonly #at = ptr(this.#view);
  readonly #lengthAt = ptr(this.#view, 8);
  /** By the client's port. A descriptor has one entry at most, which bounds the cache. */
  readonly #known = new Map<number, Connection>();
  readonly #portByDescriptor = new Map<number, number>();
  #lastDescriptor = 0;
  readonly #personUidMin = Number(
    /^UID_MIN\s+(\d+)/m.exec(textOf("/etc/login.defs"))?.[1] ?? PERSON_UID_MIN_DEFAULT,
  );
  /** A user namespace shows every account outside of it as `nobody`. */
  readonly #seesAllAccounts = /^\s*(0\s+0\s+4294967295\s*)?$/.test(textOf("/proc/self/uid_map"));

  systemAccountOf(client: End, ownHost: string, ownPort: number): number | undefined {
    const known = this.#known.get(client.port);
    const isSame =
      known?.address === client.address &&
      known.ownPort === ownPort &&
      known.cookie === this.#cookieOf(known.descriptor);
    if (isSame) return known.account;
    const own = { address: ownHost, port: ownPort };
    const isIpv6 = plainAddress(client.address).includes(":");
    const uid = this.#find(client, own, isIpv6)?.uid;
    const account = uid !== undefined && this.#isSystemAccount(uid) ? uid : undefined;
    const cookie = this.#find(own, client, isIpv6)?.cookie;
    const descriptor = cookie === undefined ? undefined : this.#descriptorOf(cookie);
    if (cookie === undefined || descriptor === undefined) return account;
    const formerPort = this.#portByDescriptor.get(descriptor) ?? 0;
    if (this.#known.get(formerPort)?.descriptor === descriptor) this.#known.delete(formerPort);
    this.#portByDescriptor.set(descriptor, client.port);
    this.#known.set(client.port, { address: client.address, ownPort, descriptor, cookie, account });
    return account;
  }

  #isSystemAccount(uid: number): boolean {
    if (uid === 0 || uid === process.geteuid?.()) return false;
    if (uid === NOBODY) return this.#seesAllAccounts;
    return uid < this.#personUidMin || (uid >= DYNAMIC_UID.min && uid <= DYNAMIC_UID.max);
  }

  /** The socket at `local` that is connected to `remote`; undefined if no process has it open. */
  #find(local: End, remote: End, isIpv6: boolean): { uid: number; cookie: number } | undefined {
    const [view, bytes] = [this.#view, this.#bytes];
    bytes.fill(0, 0, ASK.cookie).fill(0xff, ASK.cookie, ASK.end);
    view.setUint32(0, ASK.end, true);
    view.setUint16(ASK.type, SOCK_DIAG_BY_FAMILY, true);
    view.setUint16(ASK.flags, NLM_F_REQUEST, true);
    bytes.set([isIpv6 ? AF_INET6 : AF_INET, IPPROTO_TCP], ASK.family);
    for (const [i, { address, port }] of [local, remote].entries()) {
      view.setUint16(ASK.ports + 2 * i, port);
      // The only loopback address of IPv6 is ::1.
      if (isIpv6) bytes[ASK.addresses + 16 * i + 15] = 1;
      else bytes.set(ipv4Of(address), ASK.addresses + 16 * i);
    }
    // The kernel answers within `send`.
    if (this.#libc.send(this.#link, this.#at, ASK.end, 0) < 0) return undefined;
    const isFound =
      this.#libc.recv(this.#link, this.#at, BUFFER_BYTES, 0) >= ANSWER.end &&
      view.getUint16(ANSWER.type, true) === SOCK_DIAG_BY_FAMILY &&
      bytes[ANSWER.state] !== TCP_LISTEN &&
      view.getUint32(ANSWER.inode, true) !== 0;
    if (!isFound) return undefined;
    return { uid: view.getUint32(ANSWER.uid, true), cookie: this.#cookieAt(ANSWER.cookie) };
  }

  /** A new connection gets the lowest free descriptor, which is mostly next to that of the last one. */
  #descriptorOf(cookie: number): number | undefined {
    for (let step = 0; step < 2 * DESCRIPTOR_DISTANCE_MAX; step++) {
      const descriptor = this.#lastDescriptor + (step % 2 === 0 ? -step : step + 1) / 2;
      if (descriptor < 0 || this.#cookieOf(descriptor) !== cookie) continue;
      this.#lastDescriptor = descriptor;
      return descriptor;
    }
    return undefined;
  }

  /** 0 if the descriptor is no socket. */
  #cookieOf(descriptor: number): number {
    this.#view.setUint32(8, 8, true);
    const failed = this.#libc.getsockopt(
      descriptor,
      SOL_SOCKET,
      SO_COOKIE,
      this.#at,
      this.#lengthAt,
    );
    return failed === 0 ? this.#cookieAt(0) : 0;
  }

  /** Cookies count up from 1, so they fit a number. */
  #cookieAt(offset: number): number {
    return this.#view.getUint32(offset, true) + this.#view.getUint32(offset + 4, true) * 2 ** 32;
  }
}

/** The bytes of an IPv4 address, or of `localhost`. */
const ipv4Of = (host: string): readonly number[] =>
  (/^\d/.test(plainAddress(host)) ? plainAddress(host) : "127.0.0.1").split(".").map(Number);

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

/** Created at the first use, once in each thread. */
let owners: SocketOwners | "unavailable" | undefined;

/**
 * The user id of the system account that owns a client's socket. Undefined for root, this process's account and people's,
 * and if the owner cannot be found: the client has closed its socket, or the system does not tell.
 * @param client A client whose connection this thread serves.
 * @param ownHost The loopback address on which this process listens, or `localhost`.
 */
export function systemAccountOf(client: End, ownHost: string, ownPort: number): number | undefined {
  try {
    owners ??= process.platform === "linux" ? new SocketOwners() : "unavailable";
  } catch {
    owners = "unavailable";
  }
  return owners === "unavailable" ? undefined : owners.systemAccountOf(client, ownHost, ownPort);
}

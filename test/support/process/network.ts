// Networks for the nodes of a cluster: either each node has its own loopback address, or each is in its own network
// namespace. With namespaces, tests can drop all packets between two nodes, in one or both directions, without any error.

import { existsSync } from "node:fs";
import { isAvailable } from "../available.ts";

/** The network between the nodes of one test cluster. */
export interface ClusterNetwork extends Disposable {
  /** IP addresses of the test cluster's nodes. */
  readonly hosts: readonly string[];
  /** Returns the command prefix that runs a node's program inside that node's network. */
  readonly wrapper: (node: number) => readonly string[];
  /** Drops all packets from one node to another. Only possible if `canCut`. */
  readonly cut: (from: number, to: number) => void;
  /** Heals all network partitions. */
  readonly heal: () => void;
}

/** No interface has this Ethernet address, so packets to it are dropped silently. */
const NOWHERE = "02:ff:ff:ff:ff:fe";
/** Lengths of the parts of a network interface's name: process id and random characters. A name has 15 characters at most. */
const PID_CHARS = 5;
const RANDOM_CHARS = 3;
const QUIET = { stdout: "ignore", stderr: "ignore" } as const;
/** Last byte of the host machine's IP address in the network of a test cluster. */
const OWN_HOST = 254;

const anyByte = (): number => 1 + Math.floor(Math.random() * 253);

/** Creates a test network in which each node has its own loopback address in 127.0.0.0/8. */
export function loopbackNetwork(nodes: number): ClusterNetwork {
  const [second, third] = [anyByte(), anyByte()];
  return {
    hosts: Array.from({ length: nodes }, (_, node) => `127.${second}.${third}.${node + 1}`),
    wrapper: () => [],
    cut: () => {
      throw new Error("Cannot cut a connection on loopback");
    },
    heal: () => undefined,
    [Symbol.dispose]: () => undefined,
  };
}

/** Runs a batch of commands, one per line, with the Linux tool `ip`. */
function ip(args: readonly string[], lines: readonly string[]): void {
  const child = Bun.spawnSync(["ip", ...args, "-batch", "-"], {
    stdin: Buffer.from(`${lines.join("\n")}\n`),
    stdout: "ignore",
    stderr: "pipe",
  });
  if (child.exitCode === 0) return;
  throw new Error(`Cannot run ip ${args.join(" ")}: ${child.stderr.toString()}${lines.join("; ")}`);
}

const nameOf = (pid: number): string => `ay${pid.toString(36).padStart(PID_CHARS, "0")}`;

/** Finds an IP address block that no other test cluster on this machine uses. */
function freeBlock(): string {
  const shown = Bun.spawnSync(["ip", "-4", "route"]).stdout.toString();
  for (;;) {
    // RFC 2544 reserves the addresses 198.18.0.0/15 for benchmarks, so no real network uses them.
    const block = `198.${anyByte() % 2 === 0 ? 18 : 19}.${anyByte()}`;
    if (!shown.includes(`${block}.`)) return block;
  }
}

/** Deletes the network namespaces and bridges of test runs that ended without cleaning up. */
function sweep(): void {
  const list = (...what: string[]): string[] =>
    Bun.spawnSync(["ip", ...what], { stdout: "pipe", stderr: "ignore" })
      .stdout.toString()
      .match(/\bay[0-9a-z]{8}(n\d+)?\b/g) ?? [];
  const isLeft = (name: string): boolean =>
    !existsSync(`/proc/${Number.parseInt(name.slice(2, 2 + PID_CHARS), 36)}`);
  for (const name of new Set(list("netns", "list").filter(isLeft)))
    Bun.spawnSync(["ip", "netns", "delete", name], QUIET);
  for (const name of new Set(list("-o", "link", "show", "type", "bridge").filter(isLeft)))
    Bun.spawnSync(["ip", "link", "delete", name], QUIET);
}

/**
 * Puts each node into its own network namespace. All nodes and this machine are on one bridge.
 * This machine gets routes, but no interface address, not even a link-local one. Chromium aborts its requests with
 * `ERR_NETWORK_CHANGED` whenever an address appears or disappears, and browser tests run at the same time.
 */
export function namespaceNetwork(nodes: number): ClusterNetwork {
  sweep();
  const chance = Math.floor(Math.random() * 36 ** RANDOM_CHARS);
  const name = nameOf(process.pid) + chance.toString(36).padStart(RANDOM_CHARS, "0");
  const block = freeBlock();
  const host = (place: number): string => `${block}.${place}`;
  const macOf = (node: number): string =>
    `02:00:00:00:00:${(node + 1).toString(16).padStart(2, "0")}`;
  const space = (node: number): string => `${name}n${node}`;
  const all = Array.from({ length: nodes }, (_, node) => node);
  const neighbour = (to: number, mac: string): string =>
    `neigh replace ${host(to + 1)} lladdr ${mac} dev eth0 nud permanent`;

  const remove = (): void => {
    process.off("exit", remove);
    for (const node of all) Bun.spawnSync(["ip", "netns", "delete", space(node)], QUIET);
    Bun.spawnSync(["ip", "link", "delete", name], QUIET);
  };
  // A test run that exits early must not leave network namespaces behind.
  process.on("exit", remove);
  try {
    ip(
      [],
      [
        `link add ${name} type bridge`,
        `link set ${name} addrgenmode none`,
        `link set ${name} up`,
        `route add local ${host(OWN_HOST)} dev ${name}`,
        `route add ${host(0)}/24 dev ${name} src ${host(OWN_HOST)}`,
        ...all.flatMap((node) => [
          `netns add ${space(node)}`,
          `link add ${name}v${node} type veth peer name eth0 address ${macOf(node)} netns ${space(node)}`,
          `link set ${name}v${node} addrgenmode none`,
          `link set ${name}v${node} master ${name} up`,
        ]),
      ],
    );
    for (const node of all) {
      ip(
        ["-n", space(node)],
        [
          "link set lo up",
          `addr add ${host(node + 1)}/24 dev eth0`,
          "link set eth0 up",
          // Static ARP entries avoid ARP requests. A network partition replaces one of these entries.
          ...all.filter((to) => to !== node).map((to) => neighbour(to, macOf(to))),
        ],
      );
    }
  } catch (error) {
    remove();
    throw error;
  }

  const cuts = new Map<string, readonly [from: number, to: number]>();
  return {
    hosts: all.map((node) => host(node + 1)),
    wrapper: (node) => ["ip", "netns", "exec", space(node)],
    cut: (from, to) => {
      ip(["-n", space(from)], [neighbour(to, NOWHERE)]);
      cuts.set(`${from} ${to}`, [from, to]);
    },
    heal: () => {
      for (const [from, to] of cuts.values()) ip(["-n", space(from)], [neighbour(to, macOf(to))]);
      cuts.clear();
    },
    [Symbol.dispose]: remove,
  };
}

/** Whether this machine supports network namespaces: needs root, iproute2 and kernel support. */
export const canCut: boolean = isAvailable(
  "network namespaces",
  ((): boolean => {
    if (process.getuid?.() !== 0 || Bun.which("ip") === null) return false;
    try {
      namespaceNetwork(1)[Symbol.dispose]();
      return true;
    } catch {
      return false;
    }
  })(),
);

/** Finds unused ports outside the range that the kernel uses for outgoing connections. */
export function freePorts(host: string, count: number): readonly number[] {
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = 10_000 + Math.floor(Math.random() * 22_000);
    try {
      Bun.listen({ hostname: host, port, socket: { data: () => undefined } }).stop(true);
      ports.add(port);
    } catch {
      // The port is in use: try another port.
    }
  }
  return [...ports];
}

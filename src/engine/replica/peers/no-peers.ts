// The transport of a single node, which has no peers.

import type { ClusterOptions } from "../options.ts";
import type { PeerLink, Transport } from "../ports.ts";

const NO_LINK: PeerLink = {
  isConnected: false,
  isDenied: false,
  hello: undefined,
  unsentBytes: 0,
  bytesSent: 0,
  bytesReceived: 0,
};

/** Cluster settings of a single node. */
export const ALONE: ClusterOptions = {
  writeConcern: "majority",
  tickMs: 50,
  electionTicks: 10,
  quickTicks: 10,
  heartbeatTicks: 1,
  httpUrl: "",
  addresses: [],
  catchUpBytes: Number.POSITIVE_INFINITY,
};

/** Returns a transport that connects to no node. */
export const noPeers = (): Transport => ({
  hasNoPeers: true,
  onWake: () => undefined,
  introduce: () => undefined,
  setPeers: () => undefined,
  link: () => NO_LINK,
  send: () => false,
  poll: () => [],
  close: () => Promise.resolve(),
});

// Gets the modules of Node that a delivery needs. An import would keep the client from loading in a browser.

/** The part of Node's `net.Socket` that a delivery uses. */
export interface Socket {
  on(event: string, listener: (value: never) => void): unknown;
  write(data: Uint8Array | string, done?: () => void): unknown;
  destroy(): unknown;
}

/** The part of Node's `net.BlockList` that the guard of addresses uses. */
export interface BlockList {
  addSubnet(address: string, prefixBits: number, family: "ipv6"): void;
  check(address: string, family: "ipv6"): boolean;
}

interface Builtins {
  net: {
    connect(port: number, host: string): Socket;
    isIP(text: string): number;
    BlockList: new () => BlockList;
  };
  tls: { connect(options: object): Socket };
  "dns/promises": { lookup(name: string, options: object): Promise<{ address: string }[]> };
}

/** A module of Node. Throws `TypeError` in a runtime that lacks it. */
export function builtin<Name extends keyof Builtins>(name: Name): Builtins[Name] {
  const { process } = globalThis as { process?: { getBuiltinModule?(id: string): unknown } };
  const module = process?.getBuiltinModule?.(`node:${name}`);
  if (module === undefined) throw new TypeError("Sending webhooks needs Node 20.16 or Bun");
  return module as Builtins[Name];
}

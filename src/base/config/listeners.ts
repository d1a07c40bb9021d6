// Kafka's listeners: that of `RF_KAFKA_ADDR`, and the named ones of `RF_LISTENERS`.

import * as v from "valibot";
import { HOST_LENGTH_MAX, UNNAMED_LISTENER } from "../model/cluster.ts";
import type { ClusterConfig } from "./cluster.ts";
import { type Address, parseAddress } from "./fields.ts";
import type { Findings } from "./findings.ts";
import type { Settings } from "./schema.ts";
import type { ConfigInput } from "./sources.ts";
import { Tables } from "./tables.ts";
import { boundHost } from "./wildcard.ts";

const PORT_DEFAULT = 9092;
const LISTENERS_MAX = 16;

/** Where a listener listens, and how its clients reach it. */
export interface ListenerConfig {
  /** `UNNAMED_LISTENER` for that of `RF_KAFKA_ADDR`. */
  readonly name: string;
  readonly host: string;
  /** 0 selects a free port. */
  readonly port: number;
  readonly advertisedHost: string;
  /** Undefined: the port on which it listens. */
  readonly advertisedPort: number | undefined;
  readonly isTls: boolean;
}

/** The other settings from which the defaults of listeners follow. */
export interface ListenerDefaults extends Pick<ConfigInput, "hasIpv6"> {
  readonly httpHost: string;
  readonly httpPort: number;
  readonly hasKnownToken: boolean;
  readonly cluster: ClusterConfig | undefined;
}

/** Whether a host stands for every address of the machine, so that no client can dial it. */
const isWildcard = (host: string): boolean => host === "0.0.0.0" || host === "::";
/** The same in any spelling, such as `::0`. */
const ZEROS = /^[0:.]+$/;

const address = (rule: string, isValid: (address: Address) => boolean) =>
  v.pipe(
    v.union([v.string(), v.number()], rule),
    v.transform((text) => parseAddress(String(text))),
    v.check((parsed) => parsed !== undefined && isValid(parsed), rule),
  );

const ListenerSchema = v.strictObject(
  {
    addr: address("must be port, host:port or [v6]:port", ({ port }) => port !== undefined),
    advertise: v.optional(
      address(
        "must be host, host:port, port or [v6]:port, and not port 0",
        ({ port }) => port !== 0,
      ),
    ),
    tls: v.optional(v.boolean("must be true or false")),
  },
  ({ expected }) =>
    expected === "never"
      ? "is not a setting of a listener, and other settings must stand before the first table"
      : "is required",
);

/**
 * All listeners, that of `RF_KAFKA_ADDR` first. Adds what is wrong with them to `found`.
 * @param ownName The name that a listener on every address advertises by default.
 */
export function listenersOf(
  settings: Settings,
  node: ListenerDefaults,
  ownName: () => string,
  found: Findings,
): readonly ListenerConfig[] {
  const hasCertificate = settings.RF_TLS_CERT !== undefined;
  const listenerOf = (
    name: string,
    { addr, advertise, tls }: v.InferOutput<typeof ListenerSchema>,
  ): ListenerConfig => {
    const host = boundHost(addr?.host ?? node.httpHost, node, node.hasKnownToken);
    return {
      name,
      host,
      port: addr?.port ?? PORT_DEFAULT,
      advertisedHost: advertise?.host ?? (isWildcard(host) ? ownName() : host),
      advertisedPort: advertise?.port,
      isTls: tls ?? hasCertificate,
    };
  };
  const { RF_KAFKA_ADDR: addr, RF_KAFKA_ADVERTISE: advertise } = settings;
  const all = addr === undefined ? [] : [listenerOf(UNNAMED_LISTENER, { addr, advertise })];
  const value = all[0]?.advertisedHost ?? "";
  if (isWildcard(value))
    found.problems.push({
      variable: "RF_KAFKA_ADVERTISE",
      value,
      range: "a host that clients can dial",
    });

  const tables = new Tables("RF_LISTENERS", found);
  const http = { host: node.httpHost, port: node.httpPort };
  for (const [name, table] of tables.parse(settings.RF_LISTENERS, ListenerSchema, LISTENERS_MAX)) {
    const listener = listenerOf(name, table);
    const { advertisedHost, isTls, port } = listener;
    const wrong = (why: string): [] => tables.wrong(`listeners.${name}.${why}`);
    if (ZEROS.test(advertisedHost) || advertisedHost.length > HOST_LENGTH_MAX)
      wrong("advertise must name a host that clients can dial");
    if (isTls && !hasCertificate) wrong("tls needs RF_TLS_CERT and RF_TLS_KEY");
    if (isOnePort(listener, http)) wrong(`addr repeats the port ${port} of HTTP`);
    const other = all.find((one) => isOnePort(listener, one))?.name;
    if (other !== undefined)
      wrong(`addr repeats the port ${port} of ${other ? `listeners.${other}` : "RF_KAFKA_ADDR"}`);
    all.push(listener);
  }
  return all;
}

type ListenAddress = Pick<ListenerConfig, "host" | "port">;

/** One number can serve two listeners on different addresses of the machine. */
const isOnePort = (left: ListenAddress, right: ListenAddress): boolean =>
  left.port !== 0 &&
  left.port === right.port &&
  (left.host === right.host || ZEROS.test(left.host) || ZEROS.test(right.host));

/** `host:port`, with brackets around an IPv6 address. */
export const shownAddress = ({ host, port }: ListenAddress): string =>
  `${host.includes(":") ? `[${host}]` : host}:${port}`;

// `ayder check-config`: prints every problem in the settings of a node, and every warning that the node would log.

import {
  type ConfigInput,
  type ConfigNotice,
  insecureReason,
  type ListenerConfig,
  loadConfig,
  reachNotice,
  shownAddress,
} from "../../base/config/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { UNNAMED_LISTENER } from "../../base/model/cluster.ts";
import { problemLines } from "../program/mod.ts";
import { reportFailure } from "./failure.ts";
import type { Given } from "./parse.ts";
import type { Output } from "./terminal.ts";

/** Checks the settings of a node. Returns the exit status with which a node would fail at start, or 0. */
export async function checkConfig(
  { values }: Given<"check-config">,
  input: ConfigInput,
  output: Output,
): Promise<number> {
  const loaded = loadConfig({ ...input, nowMs: Date.now() });
  const notices = loaded.ok
    ? loaded.value.notices.concat((await reachNotice(loaded.value.config.cluster)) ?? [])
    : loaded.error.notices;
  const failed = (error: FatalError, details: object): number => {
    const status = reportFailure(error, values.json, output, { ...details, notices });
    for (const notice of notices) output.complain(lineOf(notice));
    return status;
  };
  if (!loaded.ok) {
    const { problems } = loaded.error;
    return failed(new FatalError("invalid_configuration", problemLines(problems)), { problems });
  }
  const { cluster, kafka } = loaded.value.config;
  const insecure = cluster && insecureReason(cluster);
  if (insecure !== undefined) return failed(new FatalError("insecure_cluster", insecure), {});
  const all = kafka?.listeners ?? [];
  const listeners = all.some(({ name }) => name !== UNNAMED_LISTENER)
    ? all.map(detailsOf)
    : undefined;
  if (values.json) {
    output.print(JSON.stringify({ ok: true, notices, listeners }));
    return EXIT_CODES.ok;
  }
  output.print("The configuration is valid");
  for (const { name, addr, advertise, tls } of listeners ?? [])
    output.print(
      `Listener ${name ?? "of RF_KAFKA_ADDR"}: ${addr}, advertised as ${advertise}, ${tls ? "with" : "without"} TLS`,
    );
  for (const notice of notices) output.print(lineOf(notice));
  return EXIT_CODES.ok;
}

/** A listener's settings with their defaults filled in. */
const detailsOf = (listener: ListenerConfig) => ({
  name: listener.name === UNNAMED_LISTENER ? null : listener.name,
  addr: shownAddress(listener),
  advertise: shownAddress({
    host: listener.advertisedHost,
    port: listener.advertisedPort ?? listener.port,
  }),
  tls: listener.isTls,
});

function lineOf({ level, event, fields }: ConfigNotice): string {
  const { message, ...details } = fields;
  const said =
    message ?? [event, ...Object.entries(details).map((fact) => fact.join(" "))].join(", ");
  return `${level === "warn" ? "Warning" : "Notice"}: ${said}`;
}

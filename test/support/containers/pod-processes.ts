// Runs the pods of a rendered chart as processes, with their variables and mounted Secrets. Only places are replaced: each
// host name by a loopback address, each port by a free one, and each mount by a directory.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { StatefulSet } from "kubernetes-types/apps/v1";
import type { Secret } from "kubernetes-types/core/v1";
import { testDirectory } from "../disk/test-directory.ts";
import { freePorts } from "../process/network.ts";
import { type NodeProcess, runCommand, spawnNode } from "../process/node.ts";
import { find, type Part } from "./helm.ts";
import { podsOf } from "./shipped.ts";

/** A pod on this machine. */
export interface Pod {
  readonly host: string;
  /** The directory of its persistent volume. */
  readonly volume: string;
  /** The port that stands for the container's port with this name. */
  readonly port: (name: string) => number;
  /** Its variables. */
  readonly env: Readonly<Record<string, string>>;
  /** Runs its last init container, which must have the node's variables. */
  readonly init: () => ReturnType<typeof runCommand>;
  /** @param changed Replaces some variables. */
  readonly start: (changed?: Readonly<Record<string, string>>) => NodeProcess;
}

/** The value of a key of a Secret. @throws Error if it has none. */
export function secretIn(parts: readonly Part[], name: string | undefined, key: string): string {
  return atob(find<Secret>(parts, "Secret", name).data?.[key] ?? `no key ${key}!`);
}

/** Prepares the pods of the release. @param hosts The address of each. */
export function preparePods(parts: readonly Part[], hosts: readonly string[]): Pod[] {
  const set = find<StatefulSet>(parts, "StatefulSet");
  const { containers = [], initContainers = [], volumes = [] } = set.spec?.template.spec ?? {};
  const { ports = [], volumeMounts = [], args = [] } = containers[0] ?? {};
  const free = freePorts(hosts[0] ?? "", ports.length);
  const pods = podsOf(set, ({ name, key }) => secretIn(parts, name, key));
  return pods.map(({ env: given }, i) => {
    const [root, host] = [testDirectory(), hosts[i] ?? ""];
    const places = new Map<string, string>();
    for (const [j, pod] of pods.entries()) places.set(`${pod.host}.shop.svc`, hosts[j] ?? "");
    for (const [j, { containerPort }] of ports.entries())
      places.set(`${containerPort}`, `${free[j]}`);
    for (const { name, mountPath } of volumeMounts) {
      const directory = join(root, name);
      places.set(mountPath, directory);
      mkdirSync(directory);
      const { secret, projected } = volumes.find((volume) => volume.name === name) ?? {};
      if (secret !== undefined)
        for (const key of Object.keys(find<Secret>(parts, "Secret", secret.secretName).data ?? {}))
          writeFileSync(join(directory, key), secretIn(parts, secret.secretName, key));
      for (const source of projected?.sources ?? [])
        for (const { key, path } of source.secret?.items ?? [])
          writeFileSync(join(directory, path), secretIn(parts, source.secret?.name, key));
    }
    const anyPlace = new RegExp(`(?<!\\w)(${[...places.keys()].join("|")})\\b`, "g");
    const env = Object.fromEntries(
      Object.entries(given).map(([name, value]) => [
        name,
        name.startsWith("RF_BUCKET")
          ? value
          : value.replace(anyPlace, (place) => places.get(place) ?? place).replace("[::]", host),
      ]),
    );
    const port = (name: string): number => free[ports.findIndex((it) => it.name === name)] ?? 0;
    const dataDir = env["RF_DATA_DIR"] ?? "";
    const start: Pod["start"] = (changed) =>
      spawnNode({ dataDir, port: port("http"), env: { ...env, ...changed }, args });
    const words = (initContainers.at(-1)?.args ?? []).map((word) =>
      word.replace("$(RF_DATA_DIR)", dataDir),
    );
    const init = () => runCommand(words, { env });
    return { host, volume: join(root, "data"), port, env, init, start };
  });
}

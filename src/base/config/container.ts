// Reads the memory limit and the processor quota of this process from its control groups, in version 1 or 2. Bun's own
// figures miss the quota of version 1, and take its soft limit, which is only a reservation, for the size of the memory.

import { dirname, join } from "node:path";
import type { ConfigInput } from "./sources.ts";

const ROOT = "/sys/fs/cgroup";
const INHERITED_LIMIT = /^hierarchical_memory_limit (\d+)$/m;

/** The limits of a container or service. Infinity: there is no limit. */
export interface ContainerLimits {
  /** Undefined: the control groups are not readable at their usual place. */
  readonly memoryBytes: number | undefined;
  /** The processor quota, rounded down to whole processors, and at least 1. */
  readonly processors: number;
}

/** Returns the lowest limits of the control groups of this process and of their parents. */
export function containerLimits(readFile: ConfigInput["readFile"]): ContainerLimits {
  const groups = readFile("/proc/self/cgroup") ?? "";
  const read = (controller: string, name: string): string[] =>
    directoriesOf(groups, controller).map((directory) => readFile(join(directory, name)) ?? "");
  const memory = [
    ...read("", "memory.max"),
    ...read("", "memory.high"),
    ...read("memory", "memory.limit_in_bytes"),
    // Includes the limits of parents above the mount point, such as a task of ECS.
    ...read("memory", "memory.stat").map((text) => INHERITED_LIMIT.exec(text)?.[1] ?? ""),
  ].filter((text) => text !== "");
  const periods = read("cpu", "cpu.cfs_period_us");
  const quotas = [
    ...read("", "cpu.max").map((text) => text.split(" ")),
    ...read("cpu", "cpu.cfs_quota_us").map((quota, i) => [quota, periods[i]]),
  ].map(([quota, period]) => limitOf(Number(quota) / Number(period)));
  return {
    memoryBytes: memory.length === 0 ? undefined : Math.min(...memory.map(Number).map(limitOf)),
    processors: Math.max(1, Math.floor(Math.min(...quotas))),
  };
}

/** The kernel writes "max" or -1 for no limit. */
const limitOf = (value: number): number => (value > 0 ? value : Number.POSITIVE_INFINITY);

/**
 * The directory of a control group and its parents, up to the mount point. Docker mounts the container's group there, so the
 * deeper directories may not exist.
 * @param groups Lines of the form `id:controllers:path` (cgroups(7)).
 * @param controller A controller of version 1, or the empty text for version 2.
 */
function directoriesOf(groups: string, controller: string): string[] {
  const own = [...groups.matchAll(/^\d+:([^:\n]*):(\/.*)$/gm)].find(([, controllers = ""]) =>
    controllers.split(",").includes(controller),
  );
  if (own === undefined) return [];
  const directories = [join(ROOT, controller)];
  for (let path = join(own[2] ?? "/"); path !== "/"; path = dirname(path))
    directories.push(join(ROOT, controller, path));
  return directories;
}

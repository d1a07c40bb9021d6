// Runs containers of an image without an engine. Each has its own mounts, processes and network, and a bridge connects them
// to each other and to nothing else. There is neither a seccomp profile nor a cgroup.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { waitUntil } from "../process/node.ts";
import { type Image, run } from "./image.ts";
import type { ContainerSpec } from "./shipped.ts";

const START_MS_MAX = 60_000;

/** A running container. */
export interface Container {
  /** Runs a command in it, like `docker exec -i`. `text` is all that it printed. */
  readonly exec: (
    command: readonly string[],
    input?: string,
  ) => Promise<{ status: number; text: string }>;
  /** Sends the image's stop signal, and returns the exit status. */
  readonly stop: () => Promise<number>;
}

/** Starts containers, and waits until the image's health check passes in each. Disposing of `stack` removes them. */
export async function startContainers(
  image: Image,
  specs: readonly ContainerSpec[],
  work: string,
  stack: AsyncDisposableStack,
): Promise<Container[]> {
  const addNetwork = async (name: string): Promise<string> => {
    const network = `ayder-${process.pid}-${name}`;
    await run("ip", "netns", "add", network);
    stack.defer(async () => void (await run("ip", "netns", "delete", network)));
    return network;
  };
  const ip = (network: string, words: string) => run("ip", "-n", network, ...words.split(" "));
  const hub = await addNetwork("hub");
  await ip(hub, "link add hub up type bridge");
  const hosts = join(work, "hosts");
  const names = specs.map(({ host }, i) => `10.0.0.${i + 1} ${host}\n`);
  writeFileSync(hosts, `127.0.0.1 localhost\n${names.join("")}`);

  const starting = specs.map(async (spec, i) => {
    const network = await addNetwork(String(i));
    await ip(hub, `link add port${i} up master hub type veth peer name eth0 netns ${network}`);
    await ip(network, `address add 10.0.0.${i + 1}/24 dev eth0`);
    for (const device of ["lo", "eth0"]) await ip(network, `link set ${device} up`);
    return await start(image, spec, { network, hosts, folder: join(work, spec.host) }, stack);
  });
  // The caller must not remove the networks while a container still starts.
  await Promise.allSettled(starting);
  return await Promise.all(starting);
}

/** What a container has on this machine. */
interface Place {
  readonly network: string;
  readonly hosts: string;
  readonly folder: string;
}

async function start(
  image: Image,
  spec: ContainerSpec,
  place: Place,
  stack: AsyncDisposableStack,
): Promise<Container> {
  const { Entrypoint, Healthcheck, StopSignal } = image.config;
  const root = join(place.folder, "root");
  mkdirSync(root, { recursive: true });
  const confine = confinement(image, spec, root);
  const enter = ["nsenter", `--net=/run/netns/${place.network}`];
  const unshare = ["unshare", "--mount", "--pid", "--ipc", "--kill-child"];
  const script = `${mountScript(image, spec, place, root)}\necho mounted\nexec "$@"`;
  const log = join(place.folder, "log");
  const child = Bun.spawn(
    [...enter, ...unshare, "sh", "-ec", script, "sh", ...confine, ...Entrypoint],
    { stdin: "ignore", stdout: "pipe", stderr: Bun.file(log) },
  );
  stack.defer(async () => {
    child.kill("SIGKILL");
    await child.exited;
  });
  // A command that entered earlier would find the namespaces of the test.
  await child.stdout.getReader().read();

  const spaces = `/proc/${child.pid}/ns`;
  const exec: Container["exec"] = async (command, input = "") => {
    const inside = [...enter, `--mount=${spaces}/mnt`, `--pid=${spaces}/pid_for_children`];
    const { exitCode, stdout, stderr } = await $`echo -n ${input} | ${inside} ${confine} ${command}`
      .nothrow()
      .quiet();
    return { status: exitCode, text: `${stdout}${stderr}` };
  };
  const isHealthy = async (): Promise<boolean> => {
    if (child.exitCode !== null) throw new Error(`${spec.host} ended: ${readFileSync(log)}`);
    return (await exec(Healthcheck.Test.slice(1))).status === 0;
  };
  await waitUntil(`${spec.host} is healthy`, isHealthy, START_MS_MAX);
  const stop = async (): Promise<number> => {
    await exec(["sh", "-c", `kill -${StopSignal.replace("SIG", "")} 1`]);
    return await child.exited;
  };
  return { exec, stop };
}

/** The shell commands that mount the container's file system at `root`. */
function mountScript(image: Image, spec: ContainerSpec, place: Place, root: string): string {
  const volumes = spec.mounts.map(({ path, kind, group }, i) => {
    const volume = join(place.folder, `volume-${i}`);
    // These are Docker's options.
    if (kind === "tmpfs") return `mount -t tmpfs -o noexec,nosuid,nodev tmpfs .${path}`;
    const create =
      kind === "image"
        ? `cp -a .${path} '${volume}'`
        : `install -d -g ${group} -m 2775 '${volume}'`;
    return `${create}; mount --bind '${volume}' .${path}`;
  });
  return `mount --bind '${image.root}' '${root}'; cd '${root}'
    ${spec.isReadOnly ? `mount -o remount,bind,ro '${root}'` : ""}
    mount -t proc proc proc
    mount --bind '${place.hosts}' etc/hosts
    mount -t tmpfs -o mode=755 tmpfs dev
    cp -a /dev/null /dev/zero /dev/urandom dev
    mkdir dev/shm; mount -t tmpfs -o noexec,size=64k tmpfs dev/shm
    ${volumes.join("\n")}`;
}

/** The words before a command that give it the container's environment, root, user and privileges. */
function confinement(image: Image, spec: ContainerSpec, root: string): string[] {
  const { Env, User } = image.config;
  const { uid, gid } = spec.user ?? { uid: User || "root", gid: User || "root" };
  return [
    ...["env", "-i", ...Env, ...Object.entries(spec.env).map((pair) => pair.join("="))],
    ...[Bun.which("chroot") ?? "chroot", root],
    ...["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"],
    ...spec.droppedCapabilities.map((name) => `--bounding-set=-${name.toLowerCase()}`),
    ...(spec.canGainPrivileges ? [] : ["--no-new-privs"]),
  ];
}

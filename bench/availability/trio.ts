// Three nodes of one system on loopback, each on its own modelled disk.

import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type DiskSpeed, SlowDisk } from "../../test/support/disk/slow-disk.ts";
import { freePorts } from "../../test/support/process/network.ts";
import { killAtExit, scratchDirectory } from "../load/servers.ts";
import { ask, type Place, type System } from "./systems.ts";

/** The latency of a sync while a disk has no fault. */
export const USUAL_SYNC_MS = 5;
const HOST = "127.0.0.1";
const WAIT_MS_MAX = 60_000;
const POLL_MS = 100;

/** One node, whether its process runs or not. */
export class Member {
  readonly url: string;
  readonly kafkaAddress: string;
  readonly disk = new SlowDisk({ syncMs: USUAL_SYNC_MS });
  readonly #system: System;
  readonly #launch: ReturnType<System["launch"]>;
  readonly #logPath: string;
  #process: Bun.Subprocess | undefined;

  constructor(system: System, place: Place, all: readonly Place[]) {
    this.url = place.url;
    this.kafkaAddress = place.kafkaAddress;
    this.#system = system;
    this.#launch = system.launch(place, all);
    this.#logPath = `${place.dataDir}.log`;
  }

  /** Starts the node, and waits until it serves. */
  async start(): Promise<void> {
    const { program, readyPath } = this.#system;
    const child = Bun.spawn(this.disk.wrap([program, ...this.#launch.args]), {
      env: { PATH: process.env["PATH"], ...this.#launch.env },
      stdio: ["ignore", "ignore", Bun.file(this.#logPath)],
      // Linux then schedules it as a service of its own.
      detached: true,
    });
    killAtExit(child);
    this.#process = child;
    await poll(`${this.url} to be ready`, async () => {
      if (child.exitCode !== null || child.signalCode !== null)
        throw new Error(
          `${program} has ended: ${readFileSync(this.#logPath, "utf8").slice(-2000)}`,
        );
      const reply = await ask(this.url + readyPath).catch(() => undefined);
      return reply?.ok ? true : undefined;
    });
  }

  signal(signal: "SIGSTOP" | "SIGCONT" | "SIGKILL"): void {
    this.#process?.kill(signal);
  }

  async stop(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    this.#process?.kill(signal);
    await this.#process?.exited;
  }
}

/** A cluster of three. */
export class Trio implements AsyncDisposable {
  readonly members: readonly Member[];
  readonly system: System;
  readonly #directory = scratchDirectory("availability");

  constructor(system: System) {
    const ports = [...freePorts(HOST, 9)];
    const places = ["node1", "node2", "node3"].map((name) => ({
      name,
      dataDir: join(this.#directory, name),
      url: `http://${HOST}:${ports.pop()}`,
      peerAddress: `${HOST}:${ports.pop()}`,
      kafkaAddress: `${HOST}:${ports.pop()}`,
    }));
    this.system = system;
    this.members = places.map((place) => new Member(system, place, places));
  }

  async start(): Promise<void> {
    await Promise.all(this.members.map((member) => member.start()));
    const { leader } = await this.roles();
    await this.system.prepare?.(leader.url);
  }

  setDisks(speed: Partial<DiskSpeed>): void {
    for (const { disk } of this.members) disk.set(speed);
  }

  /** Waits for a leader of the newest term. */
  roles(): Promise<{ readonly leader: Member; readonly follower: Member; readonly term: number }> {
    return poll("a leader", async () => {
      const states = await Promise.all(
        this.members.map(({ url }) => this.system.state(url).catch(() => undefined)),
      );
      const term = Math.max(...states.map((state) => state?.term ?? 0));
      const leader = this.members.find((_, i) => states[i]?.isLeader && states[i].term === term);
      const follower = this.members.find((member) => member !== leader);
      return leader && follower && { leader, follower, term };
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const member of this.members) {
      await member.stop("SIGKILL");
      member.disk[Symbol.dispose]();
    }
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

async function poll<T>(what: string, look: () => Promise<T | undefined>): Promise<T> {
  const deadlineMs = performance.now() + WAIT_MS_MAX;
  while (performance.now() < deadlineMs) {
    const found = await look();
    if (found !== undefined) return found;
    await Bun.sleep(POLL_MS);
  }
  throw new Error(`Waited ${WAIT_MS_MAX} ms for ${what}`);
}

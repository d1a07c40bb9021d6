// What the suites of `ayder-worker` ask of a worker and of its queue.

import { expect } from "bun:test";
import { freePorts } from "../process/network.ts";
import type { Scene } from "./scene.ts";

/** Neither a lease nor a deadline ends by itself within a case. */
export const PATIENT = "--lease 600 --stop-timeout 600";

/** Starts a worker whose health check tells when it has begun to stop. */
export function startWatched(scene: Scene, options: string, env: Record<string, string> = {}) {
  const address = `127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
  const health = async () => (await fetch(`http://${address}/any`, { keepalive: false })).status;
  const stopping = () => scene.until("the worker stops", async () => (await health()) === 503);
  return { ...scene.start(`${options} --health ${address}`, env), health, stopping };
}

/** Expects that exactly these tasks can be leased at once, and that none has lost an attempt. */
export async function expectGivenBack({ ayder, set }: Scene, ...tags: string[]): Promise<void> {
  const { messages } = await ayder.cluster.json<{ messages: { value: string; attempt: number }[] }>(
    {
      path: "/broker/lease",
      body: { topic: `${set}.normal`, group: "tasks", limit: 100 },
    },
  );
  expect(messages.map(({ value, attempt }) => [JSON.parse(value).tag, attempt]).sort()).toEqual(
    tags.map((tag) => [tag, 1]),
  );
}

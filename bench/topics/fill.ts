// Requests for very many topics of one partition each, and the lanes that send them.

import { type Ask, type Lanes, openWire } from "../load/wire.ts";

const TOKEN = { authorization: "Bearer dev" };
const CONNECTIONS = 64;
const DAY_MS = 86_400_000;

/** A record of 64 bytes. */
export const VALUE = "x".repeat(64);

/** A name as long as those of real conversations, in no order. */
export const nameOf = (number: number): string =>
  `chat-${Bun.hash.xxHash64(`${number}`).toString(16).padStart(16, "0")}`;

/** Writes a record. It creates a missing topic, with one partition and an expiry. */
export const writeTo = (port: number, number: number, expireMs = DAY_MS, more = ""): Ask => ({
  port,
  path: `/broker/topics/${nameOf(number)}/produce?partitions=1&expire_after_ms=${expireMs}${more}`,
  headers: TOKEN,
  body: VALUE,
});

/** Writes a record to a topic that exists. */
export const appendTo = (port: number, number: number): Ask => ({
  ...writeTo(port, number),
  path: `/broker/topics/${nameOf(number)}/produce`,
});

/** Divides one request for each of `count` things among the connections. With fewer things, several connections share one. */
export const lanesOf = (role: Lanes["role"], count: number, askOf: (n: number) => Ask): Lanes[] =>
  Array.from({ length: CONNECTIONS }, (_, lane) => {
    const length = Math.max(1, Math.ceil((count - lane) / CONNECTIONS));
    const asks = Array.from({ length }, (_, i) => askOf((lane + i * CONNECTIONS) % count));
    return { role, connections: 1, asks };
  });

/** Sends one request for each of `count` things, `times` times over. */
export async function sendAll(count: number, askOf: (n: number) => Ask, times = 1): Promise<void> {
  await using wire = await openWire({ lanes: lanesOf("pass", count, askOf), pids: [] });
  // A run completes the circles that it has begun.
  for (let time = 0; time < times; time++) await wire.run(3600, 1);
}
